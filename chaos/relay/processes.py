"""The processes of a site's speakers, as the machine sees them."""

import os
from contextlib import suppress
from pathlib import Path

from chaos.errors import ChaosError
from chaos.relay.site import Site


def speaker_processes(site: Site, node: str, *, relay: bool | None = None) -> list[int]:
    """The pids of a node's speaker and its children. Those in /status are valid only in its container.

    Raises ChaosError unless the relay's process runs exactly if `relay` says so, or by default the site's variant.
    """
    if relay is None:
        relay = site.variant.relay != "off"
    namespace = os.stat(site.lab.entrance(node)[1].removeprefix("--net=")).st_ino
    found = {}
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            if (process / "ns" / "net").stat().st_ino == namespace:
                name, _, rest = (process / "stat").read_text().partition("(")[2].rpartition(") ")
                if name.startswith("vipring-"):
                    found[int(process.name)] = name, int(rest.split()[1])
    (speaker,) = {parent for name, parent in found.values() if name == "vipring-arp"}
    children = {pid: name for pid, (name, parent) in found.items() if parent == speaker}
    if ("vipring-relay" in children.values()) != relay:
        raise ChaosError(f"{node} has {sorted(children.values())} with the relay {'on' if relay else 'off'}")
    return [speaker, *children]
