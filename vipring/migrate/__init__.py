"""`vipring migrate`: from MetalLB 0.13 and later to vipring, and back (docs/reference/migration.md).

`planner.py` derives the steps from a cluster's objects. `shell.py` reads those objects and executes the steps, and
`script.py` renders the steps as kubectl commands.
"""
