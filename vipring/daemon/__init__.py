"""Entry points, flags, logging and HTTP server of the daemons: speaker, controller and reporter.

This file imports nothing, because the speaker forks its child processes before it loads any large module.
"""
