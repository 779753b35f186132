"""`vipring explain`, `members` and `peers`: one subject each, in more detail than `status` has."""
