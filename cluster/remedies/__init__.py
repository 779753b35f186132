"""The one remedy for each reason why a Service has no address, or why its address is not announced.

Events, /status, the commands, the web page and docs/reference/trouble.md all take their text from here.
"""
