"""The layer 2 announcer.

It controls the ARP and NDP responders, and turns their reports into status, logs and Events.
"""
