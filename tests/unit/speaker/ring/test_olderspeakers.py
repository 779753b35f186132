"""Which speaker Pods keep the prefix keys alive."""

import pytest

from cluster.objects import Container, ObjectMeta, Pod, PodSpec, PodStatus
from gossip.meta import Meta
from speaker.ring.members import SpeakerPods
from speaker.ring.olderspeakers import OlderSpeakers
from vipring import __version__

OWN = "mirror.example/vipring:own"
ANOTHER = "mirror.example/vipring:another"
TODAY = Meta(software="vipring", version=__version__)
RELEASED = Meta(software="vipring", version="0.11.0")
NO_MEMBER = "no member"


class Speaker:
    """The speaker of n1, whose Pod has the image OWN."""

    def __init__(self):
        self.pods = SpeakerPods(own_address="198.18.0.11")
        self.metas = {}
        self.older = OlderSpeakers("n1", self.pods, self.metas)
        self.put("own", "n1", OWN)

    def put(self, name, node, image, phase="Running"):
        container = Container("speaker", image, args=["speaker"] if "vipring" in image else [])
        spec = PodSpec(node_name=node, containers=[container])
        pod = Pod(ObjectMeta(name=name), spec, PodStatus(phase=phase))
        self.pods.set_pod(pod)
        self.older.set_pod(name, pod)

    def remove(self, name):
        self.pods.remove_pod(name)
        self.older.set_pod(name, None)

    def hear(self, node, meta):
        self.metas.pop(node, None)
        if meta != NO_MEMBER:
            self.metas[node] = meta
        self.older.members_changed([node])

    def named(self):
        assert self.older.exist == bool(self.older.names())
        return self.older.names()


@pytest.mark.parametrize("pod_first", [True, False])
@pytest.mark.parametrize(
    ("image", "meta", "counts"),
    [
        (OWN, TODAY, False),
        (OWN, NO_MEMBER, False),
        (OWN, RELEASED, True),
        (OWN, None, False),
        (ANOTHER, TODAY, False),
        (ANOTHER, Meta(software="vipring", version="1.0.0"), False),
        (ANOTHER, Meta(software="vipring", version="0.9.0"), True),
        (ANOTHER, Meta(software="vipring", version="unknown"), True),
        (ANOTHER, RELEASED, True),
        (ANOTHER, NO_MEMBER, True),
        ("mirror.example/vipring:v0.17.0", NO_MEMBER, True),
        ("metallb/speaker:v0.14.9", TODAY, True),
        *(
            (f"metallb/speaker:{tag}", meta, counts)
            for meta in (None, NO_MEMBER)
            for tag, counts in {
                "v0.13.12": True,
                "v0.16.1": True,
                "v0.16": True,
                "main": True,
                "v0.16.2": False,
                "0.16.10-debian-12": False,
                "v0.17": False,
            }.items()
        ),
    ],
    ids=lambda value: value.version if isinstance(value, Meta) else str(value),
)
def test_a_pod_counts_by_its_member_and_without_one_by_its_image(image, meta, counts, pod_first):
    speaker = Speaker()
    steps = [lambda: speaker.put("other", "n2", image), lambda: speaker.hear("n2", meta)]
    for step in steps if pod_first else reversed(steps):
        step()
    assert speaker.named() == (["other"] if counts else [])
    speaker.remove("other")
    assert speaker.named() == []


@pytest.mark.parametrize("meta", [RELEASED, None])
def test_a_member_without_a_pod_never_counts(meta):
    speaker = Speaker()
    speaker.hear("intruder", meta)
    assert speaker.named() == []


def test_an_older_speaker_counts_beyond_its_death_until_its_pod_has_ended():
    speaker = Speaker()
    speaker.put("old", "n2", ANOTHER)
    speaker.hear("n2", RELEASED)
    speaker.hear("n2", NO_MEMBER)
    assert speaker.named() == ["old"]
    speaker.put("old", "n2", ANOTHER, phase="Failed")
    assert speaker.named() == []


def test_a_member_identifies_its_image_beyond_its_death_and_for_other_pods():
    speaker = Speaker()
    speaker.put("first", "n2", ANOTHER)
    speaker.hear("n2", TODAY)
    speaker.put("second", "n3", ANOTHER)
    speaker.hear("n2", NO_MEMBER)
    assert speaker.named() == []
    speaker.hear("n2", RELEASED)
    assert speaker.named() == ["first", "second"]


def test_no_image_identifies_a_pod_while_this_node_has_two():
    speaker = Speaker()
    speaker.put("other", "n2", ANOTHER)
    speaker.put("predecessor", "n1", ANOTHER)
    assert speaker.named() == ["other"]
    speaker.put("other", "n2", OWN)
    speaker.remove("predecessor")
    assert speaker.named() == []
