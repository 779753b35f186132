"""`vipring doctor`: looks up what the slower checks of `vipring.health` need, opens connections, and saves bundles."""
