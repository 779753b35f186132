"""The check of a dry run, in a real shell. Only kubectl is a stand-in."""

import subprocess

import pytest

from vipring.migrate.announcements import SESSION, Baseline, Item
from vipring.migrate.script import Script
from vipring.migrate.steps import Established, Pods, Ready

ADDRESSES = [f"198.19.{number // 250}.{number % 250 + 1}" for number in range(1000)]
TWICE = Item(SESSION, "n1", "198.18.0.1")
ITEMS = {
    *(Item("bgp", node, f"{each}/32") for node in ("n1", "n2", "n3") for each in ADDRESSES),
    Item("bgp", "n1", "198.19.200.0/24"),
    Item("layer2", "n1", "2001:2::7"),
    *(Item(SESSION, "n1", each) for each in (TWICE.name, "2001:2::1", "fe80::1", "eth1")),
}
BASELINE = Baseline(frozenset(ITEMS), partial={TWICE: 1})
PAGE = [
    "metallb_k8s_client_config_loaded_bool 1.0",
    'metallb_bgp_session_up{peer="198.18.0.1:179"} 1.0',
    'metallb_bgp_session_up{peer="[2001:2::1]:179 from 2001:2::5"} 1.0',
    'metallb_bgp_session_up{peer="[2001:2::1]:179 from 2001:2::6"} 1.0',
    'metallb_speaker_announced{ip="2001:2::7",node="n1",protocol="layer2",service="a/b"} 1.0',
    *(
        f'metallb_speaker_announced{{ip="{each}",node="n1",protocol="bgp",service="a/b"}} 1.0'
        for each in ADDRESSES
    ),
    'metallb_bgp_session_up{peer="198.18.0.1:179",vrf="red"} 0.0',
    'metallb_bgp_session_up{peer="[fe80::1%eth0]:179"} 1.0',
    'metallb_bgp_session_up{peer="eth1:179"} 1.0',
]
STAND_INS = (
    'sleep() { :; }; kubectl() { case "$*" in *"metrics?uid=True") cat page;; *) echo True;; esac; }\n'
)


def add_check(script, node):
    return script.add_command(Ready(Pods("lb", "a=b", node), port=7472))


@pytest.mark.system
@pytest.mark.parametrize("with_files", [False, True])
@pytest.mark.parametrize(
    ("zero", "missing"),
    [
        (None, ""),
        (0, "configuration loaded"),
        (1, "session 198.18.0.1"),
        (2, "session 2001:2::1"),
        (4, "layer2 2001:2::7"),
        (5, "bgp 198.19.0.1"),
    ],
)
def test_the_check_names_what_the_metrics_lack(zero, missing, with_files, tmp_path):
    script = Script(directory=tmp_path if with_files else None, baseline=BASELINE, timeout_s=1)
    commands = STAND_INS + add_check(script, "n1")
    page = "\n".join(line[:-3] + "0.0" if number == zero else line for number, line in enumerate(PAGE))
    for path, text in (script.files | {tmp_path / "page": page}).items():
        path.write_text(text)
    done = subprocess.run(
        ["sh", "-e"], input=commands, cwd=tmp_path, capture_output=True, text=True, check=False
    )
    assert done.returncode == bool(missing), done.stderr
    assert f"lack: {missing}. " in done.stderr if missing else not done.stderr


def test_with_files_the_commands_hold_no_address_and_nodes_share_a_list(tmp_path):
    script = Script(directory=tmp_path, baseline=BASELINE)
    for node in ("n2", "n3"):
        command = add_check(script, node)
        assert "198.19." not in command
    assert len(script.files) == 1


@pytest.mark.system
@pytest.mark.parametrize("vrfs", [1, 2])
def test_the_way_back_asks_frr_k8s_until_each_session_is_established(tmp_path, vrfs):
    routers = frozenset(Item(SESSION, "n1", name) for name in ("198.18.0.1", "2001:2::1"))
    kubectl = (
        "sleep() { :; }; "
        'kubectl() { case "$*" in get*) head -n "$(wc -l <asked)" up | xargs;; *-) echo >>asked;; esac; }'
    )
    (tmp_path / "up").write_text(
        "198.18.0.10\n198.18.0.1\n2001-0002-0000-0000-0000-0000-0000-0001\n198.18.0.1\n"
    )
    (tmp_path / "asked").touch()
    script = Script(baseline=Baseline(routers, vrfs={TWICE: vrfs}))
    commands = f"{kubectl}\n{script.add_command(Established('lb', 'n1'))}"
    subprocess.run(["sh", "-e"], input=commands, cwd=tmp_path, text=True, check=True, timeout=20)
    assert (tmp_path / "asked").read_text() == "\n" * (2 + vrfs)
