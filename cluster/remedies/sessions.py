"""The remedies for a BGP session that does not come up."""

from collections.abc import Iterable

from cluster.remedies.advice import Advice, Remedy


class Session(Remedy):
    """Why a BGP session is down, and what cures that. The codes are those of `announcer.bgp.faults.Fault`."""

    WRONG_MY_ASN = (
        "wrongMyAsn",
        "wrong AS number",
        "Set <myASN>{now} of {peer} to the AS number that the router expects from {nodes}, or change it on the router. "
        "FRR calls it `remote-as`, and BIRD `neighbor … as`.",
    )
    WRONG_PEER_ASN = (
        "wrongPeerAsn",
        "the peer sent AS number",
        "Set <peerASN>{now} of {peer} to the AS number that the router has sent.",
    )
    CONNECTION_REFUSED = (
        "connectionRefused",
        "connection refused",
        "Nothing listens at that address and port. Correct <peerAddress> or <peerPort> of {peer}, or enable BGP on the "
        "router.",
    )
    NO_ANSWER = (
        "noAnswer",
        "the peer wants a password",
        "If the router has a password for {nodes}, put the same into <password> of {peer}. Otherwise correct "
        "<peerAddress>, or allow TCP port 179 in the router's firewall. A router that is several hops away needs eBGP "
        "multihop on both sides.",
    )
    WRONG_PASSWORD = (
        "wrongPassword",
        "the peer has another password or none",
        "Put the router's password into <password> of {peer}, or into its passwordSecret if it has one. Remove "
        "it if the router has none. If the passwords agree, correct <peerAddress>, or allow TCP port 179 in the "
        "router's firewall.",
    )
    NO_ROUTE = (
        "noRoute",
        "no route to host",
        "Correct <peerAddress> of {peer}. If it is right, start the router, or give {nodes} a route to it.",
    )
    UNKNOWN_NEIGHBOUR = (
        "unknownNeighbour",
        "it may not expect this node",
        "On the router, add the address of {nodes} as a BGP neighbour with the AS number in <myASN>{now} of {peer}. If "
        "only some nodes should have this session, select them with <nodeSelectors>.",
    )
    SHUT_DOWN = (
        "shutDown",
        "shut down by its administrator",
        "Enable the neighbour for {nodes} on the router again, in FRR with `no neighbor ADDRESS shutdown`. If the "
        "session is no longer wanted, delete {peer}.",
    )
    SOURCE_ADDRESS = (
        "sourceAddress",
        "does not have the source address",
        "Set <sourceAddress> of {peer} to an address of {nodes}, or remove it. To keep it, select only the node that "
        "has it with <nodeSelectors>.",
    )
    INTERFACE = (
        "interface",
        "this node has no interface",
        "Correct spec.interface or spec.vrf of {peer}, or leave {nodes} out with <nodeSelectors>. "
        "The interface must be up with IPv6, and the router must send router advertisements on it. "
        "A link-local <peerAddress> may need its "
        "interface, as in fe80::1%eth0.",
    )
    OTHER_DAEMON = (
        "otherDaemon",
        "another BGP speaker on this node",
        "A router allows one session from each address. Set <sourceAddress> of {peer} to a second address of {nodes}, "
        "or let the other daemon, such as Calico, advertise the pools and delete {peer}.",
    )
    FAMILIES = (
        "families",
        "none of the address families",
        "On the router, activate unicast routes of the family of <peerAddress> for {nodes}, and require no further "
        "capability. To send the other family, set spec.dualStackAddressFamily of {peer} to true.",
    )
    HOLD_TIME = (
        "holdTime",
        "hold time not accepted",
        "Raise <holdTime> of {peer}, or lower the router's minimum, which FRR calls `bgp minimum-holdtime`.",
    )
    ROUTER_ID = (
        "routerId",
        "router ID",
        "Remove <routerID> from {peer}, so that each node uses its own address, or change the router's ID.",
    )
    TOO_MANY_PREFIXES = (
        "tooManyPrefixes",
        "more prefixes than the peer accepts",
        "Raise the router's limit of prefixes for {nodes} and clear the session there, or set spec.aggregationLength "
        "of the BGPAdvertisement.",
    )
    SILENCE = (
        "silence",
        "no message from the peer",
        "Repair the network between {nodes} and the router, which loses packets. If the router is only slow, raise "
        "<holdTime> of {peer}.",
    )
    BFD_DOWN = (
        "bfdDown",
        "BFD session down",
        "Enable BFD for {nodes} on the router, and open UDP port 3784 (4784 for multihop) in both directions. If the "
        "router has no BFD, remove <bfdProfile> from {peer}.",
    )
    OTHER = (
        "other",
        "stays down",
        "Make <peerAddress>, <peerASN>, <myASN> and <password> of {peer} agree with the router's neighbour entry for "
        "{nodes}. If they do, the router's log has its reason.",
    )


def session_advice(code: str, peer: str, asns: tuple[int, int], nodes: Iterable[str]) -> Advice:
    """Return the remedy for a session's error code on these nodes.

    `peer` is the BGPPeer's name, which is empty with a ConfigMap. `asns` are the configured myASN and peerASN.
    """
    remedy = Session.of(code) or Session.OTHER
    mine, theirs = asns
    now = theirs if remedy is Session.WRONG_PEER_ASN else mine
    return Advice(
        remedy,
        peer=peer,
        nodes=tuple(nodes),
        now=str(now or ""),
        source="resources" if peer or not code else "configmap",
    )
