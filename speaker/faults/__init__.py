"""Finds the faults of this node, and gives up the addresses that another node can serve better.

    detectors -> ledger.py (hold-downs) -> yielding.py (who is better off) -> publishing.py -> the ring's metadata

keeper.py drives that. Each detector has a file, and judges only its own node. A node that has given an address up
ranks last for it, and is not excluded (docs/internals/failover.md#faulty-nodes).
"""
