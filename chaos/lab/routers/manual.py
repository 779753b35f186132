"""The examples of docs/reference/bgp.md, with a lab's addresses. It needs a checkout."""

import re
from collections.abc import Iterable
from pathlib import Path
from typing import Final

from chaos.lab.routers.config import RouterConfig

PAGE: Final = Path(__file__).parents[3] / "docs/reference/bgp.md"
NODE_ASN: Final = 64500
ROUTER_ASN: Final = 64501
_LISTED: Final = re.compile(r"(?: neighbor [\d.]+ (peer-group \w+)\n)+")


def example(language: str) -> str:
    """The page's first block in this language."""
    found = re.findall(rf"^```{language}\n(.*?)^```", PAGE.read_text("utf-8"), re.DOTALL | re.MULTILINE)
    return str(found[0]).replace("10.0.0.", "198.18.0.")


def router_config(kind: str, nodes: Iterable[str], *, bfd: bool = True) -> RouterConfig:
    """The example for `frr` or `bird`. FRR lists the addresses in `nodes`, and a prefix there is a listen range."""
    listed = "".join(f" {'bgp listen range' if '/' in each else 'neighbor'} {each} \\1\n" for each in nodes)
    lines = _LISTED.sub(listed, example(kind)).splitlines(keepends=True)
    text = "".join(line for line in lines if bfd or line.strip() not in ("neighbor nodes bfd", "bfd on;"))
    return RouterConfig(asn=ROUTER_ASN, router_id="", text=text)
