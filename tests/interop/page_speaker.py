"""The BGP sessions of a speaker, as a program. Its argument is the resources of docs/reference/bgp.md."""

import sys
from functools import partial
from random import Random

import anyio
import yaml

from speaker.bgp.bfd import BfdMonitor
from speaker.bgp.peer import PeerSession, key_of
from speaker.bgp.routes import Routes
from tests.resources import config as config_of


async def speak(text):
    """The sessions of a speaker with this configuration, which announces the pool's first address."""
    config = config_of(*yaml.safe_load_all(text))
    routes = Routes()
    routes.set_address(config.pools[0].networks[0][0], config.pools[0])
    routers = {
        key_of(peer): PeerSession(peer, "node", rng=Random(1), on_news=lambda news: None)
        for peer in config.peers
    }
    for router in routers.values():
        router.change(routes.all_for(router.config))
        router.start()
    watch = BfdMonitor(lambda name: routers[name].path_down())
    watch.follow(routers)
    await watch.run(anyio.CancelScope())


if __name__ == "__main__":
    anyio.run(partial(speak, sys.argv[1]))
