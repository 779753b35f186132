"""Reads and writes the relay's tables in the kernel: linux/netfilter/nf_tables.h. Failures raise OSError.

libnftables compiles the rules. Everything else goes by netlink, because the library first reads all of
kube-proxy's chains.
"""

import ctypes
import os
import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import lru_cache
from typing import Final, NamedTuple

from announcer.errors import AnnouncerError
from announcer.memoryfile import memory_file
from announcer.netlink import aligned, attribute, attributes
from announcer.relay.kernel import refusals, shortages
from announcer.relay.kernel.netlink import CREATE, NESTED, Netfilter, Request, name
from announcer.relay.messages import CLIENT_LISTS
from announcer.relay.ruleset.elements import CHAIN_MAPS, PACKET_HOST, Change
from announcer.relay.ruleset.rules import TABLE

LIBRARY: Final = "libnftables.so.1"

_GET_TABLE: Final = 0xA01
_DELETE_TABLE: Final = 0xA02
_NEW_CHAIN: Final = 0xA03
_GET_CHAIN: Final = 0xA04
_DELETE_CHAIN: Final = 0xA05
_NEW_RULE: Final = 0xA06
_GET_RULE: Final = 0xA07
_DELETE_RULES: Final = 0xA08
_GET_SET: Final = 0xA0A
_DELETE_SET: Final = 0xA0B
_ADD_ELEMENTS: Final = 0xA0C
_GET_ELEMENTS: Final = 0xA0D
_DELETE_ELEMENTS: Final = 0xA0E
_GET_GENERATION: Final = 0xA10
_GET_OBJECT: Final = 0xA13
_DELETE_OBJECT: Final = 0xA14
_COUNTER_OBJECT: Final = 1
_ANONYMOUS_SET: Final = 1
_VERDICT_DATA: Final = 0xFFFFFF00
OWN_TABLE: Final = name(1, TABLE)
_ELEMENTS_A_MESSAGE: Final = 600
"""The most set elements in one netlink message. Their list has a 16-bit length, and each takes up to 108 bytes."""
DROP, ACCEPT, _JUMP, GOTO = (code.to_bytes(4, signed=True) for code in (0, 1, -3, -4))
_NO_LIBRARY: Final = 2
_SIGKILL: Final = 9


class NoLibraryError(AnnouncerError):
    """libnftables cannot be loaded."""


class LibraryCrashedError(OSError):
    """A signal ended the fork that ran libnftables."""


class SetInfo(NamedTuple):
    """How a set or map of the relay's table is declared."""

    size: int
    """Its capacity, or 0 if it declares none."""
    has_verdicts: bool
    """Whether it is a map whose values are verdicts, such as jumps to chains."""


def run_script(script: str) -> None:
    """Run nft commands for one IP version as one transaction. Raises OSError or NoLibraryError.

    A short-lived fork loads libnftables, so that its megabytes do not stay in this process.
    """
    reader, writer = os.pipe()
    with open(reader, "rb") as errors:
        try:
            pid = _fork()
            if not pid:
                status = 1
                try:
                    os.dup2(writer, 2)
                    status = _call_library(script)
                except OSError as error:
                    os.write(2, str(error).encode())
                except MemoryError:
                    os.write(2, shortages.NO_MEMORY)
                finally:
                    os._exit(status)
        finally:
            os.close(writer)
        output = errors.read().decode(errors="replace")
    status = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
    if status == -_SIGKILL:
        raise shortages.ShortageError(
            "the fork that runs libnftables was killed, probably for lack of memory"
        )
    if status and (cause := shortages.cause_in(output)):
        raise shortages.ShortageError(cause)
    if status < 0:
        raise LibraryCrashedError(f"signal {-status}")
    if status:
        detail = refusals.explain(output, 6 if "table ip6 " in script else 4) or f"status {status}"
        raise NoLibraryError(detail) if status == _NO_LIBRARY else OSError(detail)


def _fork() -> int:
    try:
        return os.fork()
    except BlockingIOError as error:
        raise shortages.ShortageError("no pid is free for a fork") from error


def _call_library(script: str) -> int:
    try:
        library = ctypes.CDLL(LIBRARY)
    except OSError as error:
        os.write(2, str(error).encode())
        return _NO_LIBRARY
    library.nft_ctx_new.restype = ctypes.c_void_p
    context = ctypes.c_void_p(library.nft_ctx_new(0))
    library.nft_ctx_buffer_output(context)
    # Pass the script as a file. Given a string, libnftables quotes its first line in errors, not the faulty line.
    with memory_file("rules", script.encode()) as file:
        return int(library.nft_run_cmd_from_filename(context, b"/proc/self/fd/%d" % file.fileno()) != 0)


def write(
    kernel: Netfilter, version: int, changes: Iterable[Change | Request], timeouts: Mapping[str, float]
) -> None:
    """Apply changes of set elements in one transaction.

    `timeouts` maps set names to seconds. Each of these sets is an on/off switch for rules, and gets its single element
    renewed, so that it stays on for that long.
    """
    requests: list[Request] = []
    for change in changes:
        if isinstance(change, Request):
            requests.append(change)
            continue
        if change.flush:
            requests.append(set_flush(version, change.name))
        requests += _about(
            _DELETE_ELEMENTS, version, change.name, _encoded([(key, b"") for key in change.delete])
        )
        jumps = change.jumps or change.name.endswith(CHAIN_MAPS)
        requests += _about(_ADD_ELEMENTS, version, change.name, _encoded(change.add, jumps=jumps))
    for set_name, seconds in timeouts.items():
        # Flush the set first, because older kernels do not renew the timeout of an element that is added again.
        requests.append(set_flush(version, set_name))
        requests += expiring(version, set_name, {PACKET_HOST: round(seconds * 1000)})
    kernel.transaction(requests)


def expiring(version: int, set_name: str, keys: Mapping[bytes, int]) -> Iterator[Request]:
    """Build the requests that add expiring elements to a set. `keys` maps each key to its timeout in milliseconds."""
    encoded = [
        attribute(1 | NESTED, attribute(1 | NESTED, attribute(1, key)) + attribute(4, ms.to_bytes(8)))
        for key, ms in keys.items()
    ]
    return _about(_ADD_ELEMENTS, version, set_name, encoded)


def _encoded(elements: Sequence[tuple[bytes, bytes]], *, jumps: bool = False) -> list[bytes]:
    """Encode (key, value) pairs as netlink set elements. With `jumps`, the values are names of chains to jump to.

    The headers are built only once. So all keys must have the same length, and so must all values, a multiple of 4.
    """
    if not elements:
        return []
    if jumps:
        elements = [(key, attribute(1, _JUMP) + name(2, chain.decode())) for key, chain in elements]
    key, value = elements[0]
    key_part = attribute(1 | NESTED, attribute(1, key))
    value_part = attribute(2 | NESTED, attribute(2 | NESTED if jumps else 1, value)) if value else b""
    before_key = attribute(1 | NESTED, key_part + value_part)[:12]
    before_value = value_part[:8]
    before_value = bytes(aligned(len(key)) - len(key)) + before_value
    return [before_key + key + before_value + value for key, value in elements]


def _about(kind: int, version: int, set_name: str, elements: Sequence[bytes]) -> Iterator[Request]:
    for start in range(0, len(elements), _ELEMENTS_A_MESSAGE):
        some = attribute(3 | NESTED, b"".join(elements[start : start + _ELEMENTS_A_MESSAGE]))
        yield Request(kind, version, OWN_TABLE + name(2, set_name) + some, CREATE * (kind == _ADD_ELEMENTS))


def new_chain(version: int, chain: str, more: bytes = b"") -> Request:
    """The request that adds a chain, unless it exists. `more` has the attributes of a base chain."""
    return Request(_NEW_CHAIN, version, OWN_TABLE + name(3, chain) + more, CREATE)


def chain_flush(version: int, chain: str) -> Request:
    """The request that deletes a chain's rules."""
    return Request(_DELETE_RULES, version, OWN_TABLE + name(2, chain))


def chain_deletion(version: int, chain: str) -> Request:
    """The request that deletes a chain with its rules."""
    return Request(_DELETE_CHAIN, version, OWN_TABLE + name(3, chain))


def new_rule(version: int, chain: str, expressions: bytes) -> Request:
    """The request that adds a rule at the beginning of a chain."""
    return Request(
        _NEW_RULE, version, OWN_TABLE + name(2, chain) + attribute(4 | NESTED, expressions), CREATE
    )


def rule_deletion(version: int, chain: str, handle: bytes) -> Request:
    """The request that deletes one rule."""
    return Request(_DELETE_RULES, version, OWN_TABLE + name(2, chain) + attribute(3, handle))


def expression(kind: str, data: bytes) -> bytes:
    """Encode one expression of an nftables rule as a netlink attribute."""
    return attribute(1 | NESTED, name(1, kind) + attribute(2 | NESTED, data))


def verdict(code: bytes, chain: str = "") -> bytes:
    """The expression that loads DROP, ACCEPT, or GOTO with a chain, into the verdict's register."""
    value = attribute(2 | NESTED, attribute(1, code) + (name(2, chain) if chain else b""))
    return expression("immediate", attribute(1, bytes(4)) + attribute(2 | NESTED, value))


def set_flush(version: int, set_name: str) -> Request:
    """The request that deletes a set's elements."""
    return Request(_DELETE_ELEMENTS, version, OWN_TABLE + name(2, set_name))


def set_deletion(version: int, set_name: str) -> Request:
    """The request that deletes a set or map."""
    return Request(_DELETE_SET, version, OWN_TABLE + name(2, set_name))


def counter_deletion(version: int, counter: str) -> Request:
    """The request that deletes a counter."""
    kind = attribute(3, _COUNTER_OBJECT.to_bytes(4))
    return Request(_DELETE_OBJECT, version, OWN_TABLE + name(2, counter) + kind)


def delete_table(kernel: Netfilter, version: int) -> None:
    """Delete the relay's table, if it is there."""
    with suppress(FileNotFoundError):
        kernel.ask(Request(_GET_TABLE, version, OWN_TABLE))
        kernel.transaction([Request(_DELETE_TABLE, version, OWN_TABLE)])


def fingerprint(kernel: Netfilter, version: int) -> list[bytes]:
    """Dump the relay's table and its rules, to detect changes by other programs. Empty if the table is missing.

    A table that was reloaded from a saved ruleset also differs, because it has another handle.
    """
    try:
        return kernel.ask(Request(_GET_TABLE, version, OWN_TABLE)) + list(
            kernel.dump(Request(_GET_RULE, version, OWN_TABLE))
        )
    except FileNotFoundError:
        return []


def generation(kernel: Netfilter) -> int:
    """A number that rises by one with each transaction on any table."""
    return int.from_bytes(attributes(kernel.ask(Request(_GET_GENERATION, 4))[0])[1])


def counters(kernel: Netfilter, version: int) -> dict[str, int]:
    """The packets that each counter of the relay's table has seen."""
    return dict(filter(None, map(_counter, kernel.dump(Request(_GET_OBJECT, version, OWN_TABLE)))))


@lru_cache(maxsize=32 + 2 * CLIENT_LISTS)
def _counter(message: bytes) -> tuple[str, int] | None:
    """Decode an nftables object as (counter name, packets), or None if it is no counter.

    The result is cached, because most counters do not change between reads.
    """
    fields = attributes(message)
    if int.from_bytes(fields[3]) != _COUNTER_OBJECT:
        return None
    return _text(fields[2]), int.from_bytes(attributes(fields[4])[2])


def has_set(kernel: Netfilter, version: int, set_name: str) -> bool:
    """Whether the relay's table has a set or map."""
    try:
        return bool(kernel.ask(Request(_GET_SET, version, OWN_TABLE + name(2, set_name))))
    except FileNotFoundError:
        return False


def sets(kernel: Netfilter, version: int) -> dict[str, SetInfo]:
    """The sets and maps of the relay's table, by name. The anonymous ones, which are part of a rule, are left out."""
    try:
        found = [attributes(message) for message in kernel.dump(Request(_GET_SET, version, OWN_TABLE))]
    except FileNotFoundError:
        return {}
    return {
        _text(fields[2]): SetInfo(
            size=int.from_bytes(attributes(fields.get(9, b"")).get(1, b"")),
            has_verdicts=int.from_bytes(fields.get(6, b"")) == _VERDICT_DATA,
        )
        for fields in found
        if not int.from_bytes(fields.get(3, b"")) & _ANONYMOUS_SET
    }


def has_element(kernel: Netfilter, version: int, set_name: str, key: bytes) -> bool:
    """Whether a set of the relay's table has an element. Unlike a dump, this is exact while packets change the set."""
    try:
        (request,) = _about(_GET_ELEMENTS, version, set_name, _encoded([(key, b"")]))
        return bool(kernel.ask(request))
    except FileNotFoundError:
        return False


def read(kernel: Netfilter, version: int, set_name: str) -> Change:
    """Read a set of the relay's table, as a `Change` that flushes the set and adds its current elements."""
    return Change(set_name, True, [], list(elements(kernel, version, set_name)))


def elements(kernel: Netfilter, version: int, set_name: str) -> Iterator[tuple[bytes, bytes]]:
    """The keys and values of a set of the relay's table. While packets change it, a few may be missed or repeated."""
    for element in map(attributes, undecoded_elements(kernel, version, set_name)):
        data = attributes(element.get(2, b""))
        value = attributes(data[2])[2].rstrip(b"\0") if set_name in CHAIN_MAPS else data.get(1, b"")
        yield attributes(element[1])[1], value


def lifetimes(kernel: Netfilter, version: int, set_name: str) -> Iterator[tuple[bytes, int]]:
    """Yield each key of a set with timeouts, with its remaining lifetime in milliseconds."""
    for element in map(attributes, undecoded_elements(kernel, version, set_name)):
        yield attributes(element[1])[1], int.from_bytes(element.get(5, b""))


def undecoded_elements(kernel: Netfilter, version: int, set_name: str) -> Iterator[bytes]:
    """Yield the raw netlink attributes of each element of a set in the relay's table."""
    for message in kernel.dump(Request(_GET_ELEMENTS, version, OWN_TABLE + name(2, set_name))):
        listed = attributes(message).get(3, b"")
        start = 0
        while start < len(listed):
            length = int.from_bytes(listed[start : start + 2], sys.byteorder)
            yield listed[start + 4 : start + length]
            start += aligned(length)


def has_chain(kernel: Netfilter, version: int, table: str, chain: str) -> bool:
    """Whether a chain of any table exists."""
    try:
        return bool(kernel.ask(Request(_GET_CHAIN, version, name(1, table) + name(3, chain))))
    except FileNotFoundError:
        return False


def chains(kernel: Netfilter, version: int) -> set[str]:
    """The names of the chains in the relay's table. It is slow, because the kernel lists the chains of all tables."""
    messages = kernel.dump(Request(_GET_CHAIN, version, OWN_TABLE))
    # The search for bytes saves decoding kube-proxy's chains.
    candidates = (attributes(message) for message in messages if OWN_TABLE in message)
    return {_text(fields[3]) for fields in candidates if _text(fields[1]) == TABLE}


def rules_of(kernel: Netfilter, version: int, table: str, chain: str) -> list[bytes]:
    """The rules of a chain of any table. A missing chain has none."""
    return list(kernel.dump(Request(_GET_RULE, version, name(1, table) + name(2, chain))))


def _text(value: bytes) -> str:
    return value.rstrip(b"\0").decode(errors="replace")
