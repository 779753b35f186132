"""`vipring drill` and `vipring ui` on one lab. test_power_off.py must come last, because it leaves a node dead."""
