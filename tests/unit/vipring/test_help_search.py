"""`vipring help WORD` searches the headings and the text of the manual."""

import re

import pytest
from typer.testing import CliRunner

from vipring import manual
from vipring.cli import app

PAGES = {
    "internals/pools.md": "# Pools are stored\n\n## Filters\n\nA path filter.\n",
    "guide/services.md": "# Services\n\nFilter by [path](hidden.md).\n\n## Add a pool\n\nA path-filter. Wi-Fi.\n",
    "reference/bgp.md": (
        "# BGP\n\n## AS path prepending\n\n## A pool (for DNS)\n\n```\n# a pool in code\n```\n\n## DNAT\n"
    ),
    "reference/trouble.md": "# Troubleshooting\n\n## A Service stays pending\n\nLook.\n\n### UnknownPool\n",
}


def run(*words):
    return CliRunner().invoke(app, ["help", *words], catch_exceptions=False)


@pytest.fixture
def _small_manual(tmp_path, monkeypatch):
    files = {name: tmp_path / name.replace("/", "-") for name in PAGES}
    for name, file in files.items():
        file.write_text(PAGES[name])
    monkeypatch.setattr(manual, "pages", lambda: files)


@pytest.mark.parametrize("case", [str.lower, str.upper, str.title])
@pytest.mark.parametrize(
    ("word", "shown"),
    [
        ("pending", "vipring help reference/trouble.md#servicepending\n"),
        ("pool", "vipring help guide/first-service.md#1-create-an-address-pool\n"),
        ("secret", "vipring help guide/routine-tasks.md#rotate-the-memberlist-secret\n"),
        ("uninstall", "helm uninstall"),
        ("drain", "cordonIsMaintenance: true"),
        ("control plane", "speaker.ignoreExcludeLB"),
        ("wifi", "promisc on"),
        ("rp_filter", "Set it to 0 for the interface"),
        ("openstack", "spoofing protection"),
        ("tenant", "serviceAllocation"),
    ],
)
def test_an_operators_word_leads_to_its_section(word, shown, case):
    said = run(case(word))
    listed = re.findall(r"^  vipring help (\S+)$", said.stdout, re.MULTILINE)
    assert said.exit_code == 0
    assert shown in said.stdout + "".join(map(manual.entry, listed))


@pytest.mark.parametrize(
    ("question", "topic"),
    [
        ("How do I write a bug report?", "guide/troubleshooting.md#write-a-bug-report"),
        ("Can I use layer 2 and BGP at once?", "reference/bgp.md#use-layer-2-and-bgp-at-once"),
        ("Why does my Service get no address?", "guide/troubleshooting.md#the-service-gets-no-address"),
        (
            "Why is my address not announced from control-plane nodes?",
            "reference/operate.md#no-address-is-announced-from-control-plane-nodes",
        ),
        ("Does it work on OpenStack?", "reference/platforms.md#openstack"),
        (
            "address announced but nothing answers",
            "guide/troubleshooting.md#a-node-announces-the-address-but-clients-get-no-answer",
        ),
    ],
)
def test_a_question_finds_its_answer_first(question, topic):
    assert manual.search(question)[0].topic == topic


@pytest.mark.usefixtures("_small_manual")
def test_the_text_is_searched_with_users_pages_and_whole_phrases_first():
    assert [heading.topic for heading in manual.search("path filter")] == [
        "guide/services.md#add-a-pool",
        "guide/services.md",
        "internals/pools.md#filters",
    ]


def test_a_common_word_of_the_text_lists_only_the_best_sections():
    assert len(manual.search("because")) == 10


def test_every_heading_that_is_listed_can_be_printed():
    found = manual.search("node")
    assert len(found) > 10
    for heading in found:
        assert manual.entry(heading.topic).splitlines()[0].lstrip("# ") == heading.title


@pytest.mark.usefixtures("_small_manual")
@pytest.mark.parametrize("word", ["pool", "Pools", "poo"])
def test_several_matches_are_listed_with_the_guide_and_the_findings_first(word):
    assert run(word).stdout.splitlines() == [
        "Add a pool",
        "  vipring help guide/services.md#add-a-pool",
        "UnknownPool",
        "  vipring help reference/trouble.md#unknownpool",
        "A pool (for DNS)",
        "  vipring help reference/bgp.md#a-pool-for-dns",
        "Pools are stored",
        "  vipring help internals/pools.md",
    ]


@pytest.mark.usefixtures("_small_manual")
@pytest.mark.parametrize(
    ("words", "first"),
    [
        (["pending"], "## A Service stays pending"),
        (["pending", "service"], "## A Service stays pending"),
        (["service pending", "--context", "edge"], "## A Service stays pending"),
        (["dns"], "## A pool (for DNS)"),
        (["(for"], "## A pool (for DNS)"),
        (["bgp"], "# BGP"),
        (["wifi"], "## Add a pool"),
    ],
)
def test_a_single_match_is_printed(words, first):
    assert run(*words).stdout.splitlines()[0] == first


@pytest.mark.usefixtures("_small_manual")
@pytest.mark.parametrize(
    "words", [["ending"], ["code"], ["hidden"], ["pending", "pool"], ["status", "now"], [".*"], [" "]]
)
def test_without_a_match_it_fails_in_one_line(words):
    said = run(*words)
    assert (said.exit_code, said.stdout, said.stderr.count("\n")) == (2, "", 1)
