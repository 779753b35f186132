"""Simulates whole rings in virtual time, with the production node code, injected faults and invariant checks."""

from gossip.simulator.happening import Happening
from gossip.simulator.network import Bursts, Latency, Network
from gossip.simulator.simulation import Simulation

__all__ = ["Bursts", "Happening", "Latency", "Network", "Simulation"]
