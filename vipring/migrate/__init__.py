"""`vipring migrate`: from MetalLB 0.13 and later to vipring, and back (docs/migration.md).

`planner.py` makes steps of a cluster's objects. `shell.py` reads those objects and takes the steps, `script.py` writes them as commands.
"""
