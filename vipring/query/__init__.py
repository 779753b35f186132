"""The commands `vipring explain`, `members` and `peers`, which each cover one topic of `status` in detail."""
