"""`vipring plan` predicts allocations and announcements; `vipring convert` turns a ConfigMap into resources.

See docs/plan.md.
"""

from _vipring_aliases import getattr_of

__getattr__ = getattr_of(__name__)
