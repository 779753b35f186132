"""Which IP families a run plays: where the addresses come from, and what Services say of them."""

from collections.abc import Mapping
from enum import StrEnum
from typing import Final


class Family(StrEnum):
    """The addresses of every Service: an IPv4 one, an IPv6 one, or one of each."""

    IPV4 = "ipv4"
    IPV6 = "ipv6"
    DUAL = "dual"

    @property
    def versions(self) -> tuple[int, ...]:
        """The IP versions, in the order in which a Service names them."""
        return _VERSIONS[self]

    @property
    def pool(self) -> tuple[str, ...]:
        """The usual pool: a network for each address of a Service."""
        return tuple(_POOLS[version] for version in self.versions)

    @property
    def wide_pool(self) -> tuple[str, ...]:
        """The same for scenarios with hundreds of addresses."""
        return tuple(_WIDE_POOLS[version] for version in self.versions)

    @property
    def service(self) -> Mapping[str, object]:
        """What `spec` of a Service says. Nothing for IPv4, which is the lab's first family."""
        if self is Family.IPV4:
            return {}
        policy = "RequireDualStack" if self is Family.DUAL else "SingleStack"
        return {"ipFamilyPolicy": policy, "ipFamilies": [f"IPv{version}" for version in self.versions]}


_VERSIONS: Final[Mapping[Family, tuple[int, ...]]] = {
    Family.IPV4: (4,),
    Family.IPV6: (6,),
    Family.DUAL: (4, 6),
}
# Inside the nodes' data network, so that clients ask for the addresses by ARP and NDP.
_POOLS: Final = {4: "198.18.1.0/24", 6: "2001:2:0:1::1:0/120"}
_WIDE_POOLS: Final = {4: "198.18.4.0/22", 6: "2001:2:0:1::4:0/118"}
