"""The speaker's child processes: how one is started, supervised and talked to.

docs/internals/processes.md#child-processes has the design.
This file imports nothing, because a forked child keeps every module that was loaded before the fork.
"""
