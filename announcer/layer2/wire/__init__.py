"""Encodes and parses frames: ARP, NDP, MLD, ICMP echo, and the members' signatures."""
