"""A generic client of the Kubernetes API: logins, requests, list and watch, and Events.

It knows none of vipring's rules.
"""
