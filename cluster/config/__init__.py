"""Parses and validates the operator's configuration.

`model` defines the result, `configmap` and `resources` parse the two formats, and `sources` selects the active one.
"""
