"""The journal of what this node announced and observed, for `vipring timeline`.

docs/internals/commands.md#journals has the design.
"""
