"""The part of a speaker's `/status` that chaos reads, and the tables made of it."""

import msgspec

from chaos.errors import ChaosError
from chaos.report import columns


class Member(msgspec.Struct, frozen=True, rename={"self_": "self"}):
    """One member of the ring as one speaker sees it; `since` is RFC 3339."""

    name: str
    address: str = ""
    port: int = 0
    state: str = ""
    incarnation: int = 0
    version: str = ""
    since: str = ""
    self_: bool = False


class Ring(msgspec.Struct, frozen=True):
    """The ring as one speaker sees it."""

    encrypted: bool = False
    members: tuple[Member, ...] = ()
    without_echoes: tuple[str, ...] = ()


class Claim(msgspec.Struct, frozen=True):
    """Where one speaker's claim for an address stands, and which member holds it (docs/internals/layer2.md#claims)."""

    state: str
    reason: str = ""
    holder: str = ""


class Vip(msgspec.Struct, frozen=True):
    """One address: who owns it in this speaker's view, and whether this speaker announces it."""

    address: str
    services: tuple[str, ...] = ()
    owner: str | None = None
    announcing: bool = False
    claim: Claim | None = None


class RelayNeighbour(msgspec.Struct, frozen=True):
    """Another node as one speaker's relay sees it."""

    node: str
    state: str


class ClientList(msgspec.Struct, frozen=True):
    """One of a relay's client lists."""

    size: int


class Relay(msgspec.Struct, frozen=True):
    """One speaker's relay."""

    state: str = "off"
    reason: str = ""
    neighbours: tuple[RelayNeighbour, ...] = ()
    tee_versions: tuple[int, ...] = ()
    client_lists: tuple[ClientList, ...] = ()

    @property
    def decided(self) -> bool:
        """Whether it is known not to work, or can relay to every other node."""
        return self.state in {"off", "unavailable"} or {one.state for one in self.neighbours} == {"proven"}


class SpeakerStatus(msgspec.Struct, frozen=True):
    """The answer of `GET /status`."""

    node: str
    ready: bool = False
    maintenance: bool = False
    version: str = ""
    ring: Ring = Ring()
    vips: tuple[Vip, ...] = ()
    relay: Relay = Relay()

    @property
    def alive(self) -> tuple[str, ...]:
        """Names of the members that are alive (a suspected one still is), sorted."""
        return tuple(sorted(m.name for m in self.ring.members if m.state in {"alive", "suspect"}))

    def owner(self, address: str) -> str | None:
        """Who owns the address in this speaker's view."""
        return next((vip.owner for vip in self.vips if vip.address == address), None)

    def claim(self, address: str) -> Claim | None:
        """This speaker's claim for the address, None where it has none."""
        return next((vip.claim for vip in self.vips if vip.address == address), None)

    def owners(self) -> dict[str, str | None]:
        """Who owns each address in this speaker's view."""
        return {vip.address: vip.owner for vip in self.vips}


def decode(data: bytes) -> SpeakerStatus:
    """Read the JSON of `/status`. Raises ChaosError where it is none."""
    try:
        return msgspec.json.decode(data, type=SpeakerStatus)
    except msgspec.DecodeError as error:
        raise ChaosError(f"a speaker's /status does not decode: {error}") from None


def member_table(status: SpeakerStatus) -> list[str]:
    """The ring in one speaker's eyes, as lines of a table."""
    rows: list[tuple[str, ...]] = [("MEMBER", "STATE", "ADDRESS", "INCARNATION", "VERSION")]
    rows += [
        (
            member.name,
            member.state,
            f"{member.address}:{member.port}",
            str(member.incarnation),
            member.version or "-",
        )
        for member in sorted(status.ring.members, key=lambda member: member.name)
    ]
    return columns(rows)
