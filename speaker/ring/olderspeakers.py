"""Finds the speaker Pods that may need the keys which are a prefix of the ring's secret. Pure."""

import re
from collections.abc import Iterable, Mapping
from typing import Final

from cluster.objects import Pod
from gossip.meta import Meta
from speaker.ring.compatibility import program_of
from speaker.ring.index import Index
from speaker.ring.members import SpeakerPods

SIGNS_WITH_HASH_SINCE: Final = (0, 12)
"""The first version of vipring that verifies ARP and NDP frames with the hash of the whole secret."""

_VERSION: Final = re.compile(r"(\d{1,9})\.(\d{1,9})")


class OlderSpeakers:
    """Follows the other nodes' speaker Pods, and the metadata (`metas`) of the live members.

    A Pod does not show vipring's version, so its node's member decides. Without a member, the Pod is unidentified,
    unless its image is known to hash the secret: by MetalLB's tag, by this speaker's own Pod, or by any Pod's member.

    A member without a Pod never counts, or an intruder could keep the keys valid by which it has joined.
    """

    def __init__(self, node: str, pods: SpeakerPods, metas: Mapping[str, Meta | None]) -> None:
        self._node = node
        self._pods = pods
        self._metas = metas
        self._older: set[str] = set()
        self._unidentified = Index[str]()
        """The image of each other Pod that has no member."""
        self._current = Index[str]()
        """The image of each other Pod whose last member has signed with the hash."""
        self._own = Index[str]()
        """The image of each Pod of this node."""

    def set_pod(self, name: str, pod: Pod | None) -> None:
        """Add or update a speaker Pod, or remove it if `pod` is None."""
        known_image = self._current.values.get(name)
        self._older.discard(name)
        for index in (self._unidentified, self._current, self._own):
            index.put(name, None)
        if pod is None or pod.has_ended:
            return
        node = pod.spec.node_name
        program = program_of(pod)
        image = program.image if program is not None else ""
        meta = self._metas.get(node)
        # A member of the other program is the Pod's predecessor, whose end the ring has not noticed yet.
        has_member = node in self._metas and (program is None or program.ours == (meta is not None))
        if node == self._node:
            self._own.put(name, image)
        elif program is not None and program.hashes_secret:
            return
        elif has_member and meta is not None and not _is_older(meta):
            self._current.put(name, image)
        elif has_member:
            self._older.add(name)
        elif image == known_image:
            self._current.put(name, image)
        else:
            self._unidentified.put(name, image)

    def members_changed(self, names: Iterable[str]) -> None:
        """Judge the Pods of these members again, because they have joined, changed or gone."""
        for name in names:
            for pod in self._pods.pods_on(name):
                self.set_pod(pod.metadata.name, pod)

    @property
    def exist(self) -> bool:
        """Whether any Pod is older or unidentified. It visits only the distinct images."""
        return bool(self._older or self._other_images())

    def names(self) -> list[str]:
        """The Pods that are older or unidentified, sorted."""
        unidentified = (name for image in self._other_images() for name in self._unidentified.names(image))
        return sorted({*self._older, *unidentified})

    def _other_images(self) -> set[str]:
        # If this node's Pods have different images, it is unknown which of them runs this speaker.
        own = self._own.groups if len(self._own.groups) == 1 else ()
        return set(self._unidentified.groups).difference(self._current.groups, own)


def _is_older(meta: Meta) -> bool:
    version = _VERSION.match(meta.version)
    return version is None or (int(version[1]), int(version[2])) < SIGNS_WITH_HASH_SINCE
