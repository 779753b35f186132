"""`vipring drill` and `vipring ui` on one lab.

The files run in the order of their names: the drill kills speakers before the page is served, and the power cut
leaves a node dead.
"""
