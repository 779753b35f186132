"""What was released stays: programs and people build on it."""

import copy

import pytest

from tests.released.interface import gone, grown, offered, promised, released

WAY_OUT = """
These were released, and users' programs, dashboards and habits rest on them, so keep them working.
A finding or log event that can no longer occur, or a Python method, may go with a row under "Removed" in the changelog.
"""


@pytest.fixture(scope="module")
def new():
    return offered()


def test_nothing_that_was_released_is_gone(new):
    missing = gone(released(), new)
    assert not missing, "\n".join(["", *missing, WAY_OUT])


def test_each_kind_of_loss_is_seen_and_the_file_only_grows(new):
    old = released()
    more = copy.deepcopy(old)
    more["annotations"].append("vipring.io/none")
    more["commands"]["plan"].append("--none")
    more["commands"]["none"] = []
    more["environment"].append("VIPRING_NONE")
    more["json"]["/status"]["none"] = ["string"]
    more["json"]["/status"]["node"] = ["integer"]
    more["log events"].append("noneHappened")
    more["make targets"].append("none")
    more["metrics"].append("vipring_none")
    more["objects"].append("Secret none")
    more["routes"].append("/none")
    more["names"]["gossip.wire.keyring:none"] = {}
    more["names"]["gossip.wire.keyring:derive_key"]["()"].append("none=")
    found = [line for line in gone(more, new) if line not in gone(old, new)]
    assert found == [
        "metrics: vipring_none",
        "annotations: vipring.io/none",
        "environment: VIPRING_NONE",
        "log events: noneHappened",
        "make targets: none",
        "objects: Secret none",
        "routes: /none",
        "option: vipring plan --none",
        "command: vipring none",
        "JSON of /status: node was integer, is string",
        "JSON of /status: none",
        "name: gossip.wire.keyring.derive_key(): takes no none",
        "name: gossip.wire.keyring.none cannot be imported",
    ]
    assert sorted(gone(grown(more, new), new)) == sorted(gone(more, new)), "what is gone stays in the file"


@pytest.mark.parametrize(
    ("part", "thing"),
    [
        ("alerts", "MetalLBStaleConfig"),
        ("alerts", "MetalLBStaleConfig, label finding=ConfigRefused"),
        ("chart values", "speaker.memberlist.mlBindPort"),
        ("chart values", 'speaker.logLevel = "warn"'),
        ("codes", 'vipring status: verdict = "atRisk"'),
        ("exit statuses", "verdict unknown: 2"),
        ("exit statuses", "vipring doctor --from BUNDLE: 1"),
        ("finding ids", "NodeDown"),
        ("journal", "AddressEntry[2] is address"),
        ("journal", "parameter claims=off"),
        ("routes", "/journal"),
    ],
)
def test_the_file_holds_each_kind_and_its_loss_is_seen(new, part, thing):
    less = {**new, part: [each for each in new[part] if each != thing]}
    assert f"{part}: {thing}" in gone(released(), less)


@pytest.mark.parametrize(
    ("document", "field"),
    [
        ("/journal", "claims.first"),
        ("bundle", "journals.runs[].node"),
        ("vipring doctor", "connections[].outcome"),
        ("vipring status", "findings[].id"),
        ("vipring timeline", "addresses[].address"),
    ],
)
def test_the_file_holds_each_document_and_a_lost_field_is_seen(new, document, field):
    less = copy.deepcopy(new)
    del less["json"][document][field]
    assert f"JSON of {document}: {field}" in gone(released(), less)


def test_only_the_first_column_under_removed_ends_a_promise():
    changelog = """## 9.0.0

| `announced` | is no row under the heading |

### Removed

| What | Use instead |
|---|---|
| `Ring.join`, `Ring`, `NodeDown`, `memberDead`, `/journal` | `memberLeft` |
"""
    old = released()
    assert gone(old, promised(old, changelog)) == ["finding ids: NodeDown", "log events: memberDead"]
    kept = promised(old, changelog)["names"]["gossip.shell:Ring"]
    assert old["names"]["gossip.shell:Ring"].keys() - kept.keys() == {".join()"}


def test_a_log_event_that_is_renamed_is_gone_though_its_word_stands_elsewhere(new):
    renamed = {**new, "log events": [each for each in new["log events"] if each != "announced"]}
    assert gone(released(), renamed) == ["log events: announced"]
