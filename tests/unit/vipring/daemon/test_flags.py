"""Flags and environment: values, defaults, and one clear line for each mistake."""

import re
from ipaddress import ip_network
from pathlib import Path

import pytest

from gossip.fastconfig import FastLaneConfig
from vipring.daemon.flags import (
    FlagError,
    ProcessOptions,
    controller_parser,
    parse_controller,
    parse_process,
    parse_reporter,
    parse_speaker,
    speaker_parser,
)

RING = {
    "METALLB_NODE_NAME": "n1",
    "METALLB_HOST": "198.18.0.11",
    "METALLB_ML_BIND_ADDR": "198.18.0.11",
    "METALLB_ML_LABELS": "app=metallb,component=speaker",
    "METALLB_ML_NAMESPACE": "metallb-system",
}


def refused(argv: list[str], env: dict[str, str]) -> FlagError:
    with pytest.raises(FlagError) as caught:
        parse_speaker(argv, env)
    assert "\n" not in str(caught.value)
    return caught.value


def test_the_manifest_of_metallb_v09() -> None:
    options = parse_speaker(
        ["--port=7472", "--config=config"], {**RING, "METALLB_ML_SECRET_KEY": "abc\ndef\n"}
    )
    assert (options.node_name, options.config_name, options.http_host, options.http_port) == (
        "n1",
        "config",
        "198.18.0.11",
        7472,
    )
    assert options.ring is not None
    assert options.ring.secret == b"abc\ndef\n"
    assert (options.ring.bind_address, options.ring.port, options.ring.key_size) == ("198.18.0.11", 7946, 32)
    assert (options.ring.labels, options.ring.namespace) == (
        "app=metallb,component=speaker",
        "metallb-system",
    )
    assert options.order == ""


def test_flags_of_metallb_v012_are_taken_as_they_are() -> None:
    both = ["--port=7472", "--config=pools", "--log-level=info", "--disable-epslices"]
    assert parse_speaker([*both, "--insecure-ring"], RING).config_name == "pools"
    controller = [*both, "--ml-secret-name=memberlist", "--deployment", "controller"]
    assert parse_controller(controller, {}).config_name == "pools"


def test_flags_win_over_the_environment() -> None:
    options = parse_speaker(
        [
            "--node-name=n9",
            "--host=198.18.0.99",
            "--ml-bindaddr=198.18.0.19",
            "--ml-bindport=7947",
            "--ml-labels=a=b",
            "--ml-namespace=other",
            "--ml-secret-key=xyz",
            "--ring-key-size=16",
            "--order=v0.9",
        ],
        {**RING, "METALLB_ML_SECRET_KEY": "abc", "METALLB_ML_BIND_PORT": "7999"},
    )
    assert options.node_name == "n9"
    assert options.http_host == "198.18.0.99"
    assert options.order == "v0.9"
    assert options.ring is not None
    assert (options.ring.bind_address, options.ring.port, options.ring.secret, options.ring.key_size) == (
        "198.18.0.19",
        7947,
        b"xyz",
        16,
    )


def test_secret_from_a_mounted_directory_or_a_file_is_never_trimmed(tmp_path: Path) -> None:
    (tmp_path / "secretkey").write_bytes(b"  line1\nline2\n")
    for path in (tmp_path, tmp_path / "secretkey"):
        options = parse_speaker([], {**RING, "METALLB_ML_SECRET_KEY_PATH": str(path)})
        assert options.ring is not None
        assert options.ring.secret == b"  line1\nline2\n"
        assert options.ring.secret_path == str(path)
        assert options.ring.key_overlap_s == 600.0
    options = parse_speaker([f"--ml-secret-key-path={tmp_path}", "--ring-key-overlap=1h30m"], RING)
    assert options.ring is not None
    assert options.ring.key_overlap_s == 5400.0


def test_the_secret_is_not_shown_when_options_are_printed() -> None:
    assert "hidden-text" not in repr(parse_speaker([], {**RING, "METALLB_ML_SECRET_KEY": "hidden-text"}))


@pytest.mark.parametrize("missing", ["METALLB_ML_BIND_ADDR", "METALLB_ML_LABELS", "METALLB_ML_NAMESPACE"])
def test_the_ring_is_off_unless_address_labels_and_namespace_are_given(missing: str) -> None:
    env = {name: value for name, value in RING.items() if name != missing}
    options = parse_speaker([], env)
    assert options.ring is None
    (named,) = options.ring_missing
    flag = re.fullmatch(rf"{missing} \((--ml-\w+)\)", named)
    assert flag is not None
    given = parse_speaker([f"{flag[1]}=198.18.0.11", "--insecure-ring"], env)
    assert given.ring is not None
    assert given.ring_missing == ()


def test_all_that_a_ring_lacks_is_named() -> None:
    options = parse_speaker(["--ml-labels=a=b"], {"METALLB_NODE_NAME": "n1"})
    assert options.ring_missing == (
        "METALLB_ML_BIND_ADDR (--ml-bindaddr)",
        "METALLB_ML_NAMESPACE (--ml-namespace)",
    )


def test_no_node_name_is_one_line_and_status_1() -> None:
    error = refused([], {**RING, "METALLB_NODE_NAME": ""})
    assert error.status == 1
    assert "--node-name" in str(error)
    assert "METALLB_NODE_NAME" in str(error)


def test_no_secret_refuses_and_says_how_to_create_it() -> None:
    error = refused([], RING)
    assert error.status == 1
    assert "kubectl create secret generic -n metallb-system memberlist" in str(error)
    assert "--insecure-ring" in str(error)


def test_an_empty_or_absent_secret_file_refuses(tmp_path: Path) -> None:
    (tmp_path / "secretkey").write_bytes(b"")
    empty = refused([], {**RING, "METALLB_ML_SECRET_KEY_PATH": str(tmp_path)})
    assert "is empty" in str(empty)
    assert empty.status == 1
    absent = refused([f"--ml-secret-key-path={tmp_path / 'nowhere'}"], RING)
    assert "cannot be read" in str(absent)
    assert "openssl rand" in str(absent)


def test_the_settings_of_the_ring() -> None:
    options = parse_speaker(["--insecure-ring"], RING)
    assert options.ring is not None
    assert (options.ring.config_path, options.ring.config_wanted, options.ring.wan) == (
        "/etc/metallb/memberlist/config.json",
        False,
        False,
    )
    options = parse_speaker(["--insecure-ring", "--ml-config=/x.json", "--ml-wan-config"], RING)
    assert options.ring is not None
    assert (options.ring.config_path, options.ring.config_wanted, options.ring.wan) == ("/x.json", True, True)


@pytest.mark.parametrize(
    ("argv", "ignored"),
    [
        ([], False),
        (["--ignore-exclude-lb"], True),
        (["--ignore-exclude-lb=true"], True),
        (["--ignore-exclude-lb=false"], False),
    ],
)
def test_the_exclude_label_counts_unless_told_otherwise(argv: list[str], ignored: bool) -> None:
    assert parse_speaker([*argv, "--insecure-ring"], RING).ignore_exclude_lb is ignored


def test_an_insecure_ring_must_be_asked_for() -> None:
    options = parse_speaker(["--insecure-ring"], RING)
    assert options.ring is not None
    assert options.ring.secret is None


@pytest.mark.parametrize(
    ("argv", "env", "words"),
    [
        (["--port=65536"], {}, ["--port", "'65536'", "1 to 65535"]),
        (["--port=http"], {}, ["--port", "'http'", "1 to 65535"]),
        ([], {"METALLB_ML_BIND_PORT": "70000"}, ["METALLB_ML_BIND_PORT", "70000", "1 to 65535"]),
        ([], {"METALLB_HOST": "localhost"}, ["METALLB_HOST", "not an IP address"]),
        (["--ml-bindaddr=eth0"], {}, ["--ml-bindaddr", "'eth0'", "not an IP address"]),
        (["--ring-key-size=24"], {}, ["--ring-key-size", "'24'", "16, 32"]),
        (["--ml-wan-config=maybe"], {}, ["--ml-wan-config", "'maybe'", "true, false"]),
        (["--ignore-exclude-lb=1"], {}, ["--ignore-exclude-lb", "'1'", "true, false"]),
        (["--fast-lane=yes"], {}, ["--fast-lane", "'yes'", "on, off"]),
        (["--ring-key-overlap=10"], {}, ["--ring-key-overlap", "'10'", "2s to 86400s", "1h30m"]),
        (["--ring-key-overlap=48h"], {}, ["--ring-key-overlap", "'48h'", "2s to 86400s"]),
        (["--connection-grace-period=2.9s"], {}, ["--connection-grace-period", "'2.9s'", "3s to 30s"]),
        (["--connection-grace-period=10"], {}, ["'10'", "with a unit, such as 5s"]),
        ([], {"VIPRING_CONNECTION_GRACE_PERIOD": "31s"}, ["VIPRING_CONNECTION_GRACE_PERIOD", "3s to 30s"]),
        (["--yield-on-loss=no"], {}, ["--yield-on-loss", "'no'", "true, false"]),
        (["--reset-idle-clients=no"], {}, ["--reset-idle-clients", "'no'", "true, false"]),
        (["--gratuitous-arp-interval=-1"], {}, ["--gratuitous-arp-interval", "from 0 to 2147483647"]),
        (["--gratuitous-arp-interval=30s"], {}, ["--gratuitous-arp-interval", "from 0 to 2147483647"]),
        (["--arp-limit=9"], {}, ["--arp-limit", "'9'", "not a number from 10 to 1000"]),
        (["--gratuitous-rate=0"], {}, ["--gratuitous-rate", "'0'", "not a number from 1 to 50000"]),
        (["--gratuitous-rate=50001"], {}, ["--gratuitous-rate", "'50001'", "not a number from 1 to 50000"]),
        (["--gratuitous-rate=1e3"], {}, ["--gratuitous-rate", "'1e3'", "not a number from 1 to 50000"]),
        (["--order=new"], {}, ["--order", "'new'", "current, v0.9"]),
        (["--nod-name=x"], {}, ["--nod-name: unknown flag", "--help"]),
        (["--port"], {}, ["--port", "expected one argument"]),
    ],
)
def test_a_wrong_value_names_its_flag_or_variable(
    argv: list[str], env: dict[str, str], words: list[str]
) -> None:
    error = refused(argv, {**RING, "METALLB_ML_SECRET_KEY": "abc", **env})
    assert error.status == 2
    for word in words:
        assert word in str(error)


@pytest.mark.parametrize(
    ("argv", "rate"),
    [([], 10_000), (["--gratuitous-rate=1"], 1), (["--gratuitous-rate", "50000"], 50_000)],
)
def test_the_rate_of_gratuitous_frames(argv: list[str], rate: int) -> None:
    assert parse_speaker(argv, {**RING, "METALLB_ML_SECRET_KEY": "abc"}).gratuitous_per_s == rate


def test_controller_flags() -> None:
    flags = parse_controller(["--port=7473", "--config=other"], {})
    assert (flags.http_port, flags.config_name, flags.http_host) == (7473, "other", "")
    with pytest.raises(FlagError, match="--node-name: unknown flag"):
        parse_controller(["--node-name=x"], {})


@pytest.mark.parametrize(
    ("argv", "fast"),
    [
        ([], True),
        (["--fast-lane=off"], False),
        (["--ml-wan-config=true"], False),
        (["--ml-wan-config=true", "--fast-lane=on"], True),
    ],
)
def test_the_fast_lane_is_on_but_not_between_distant_members(argv: list[str], fast: bool) -> None:
    options = parse_speaker(argv, {**RING, "METALLB_ML_SECRET_KEY": "abc"})
    assert options.ring is not None
    assert options.ring.fast_lane == (FastLaneConfig() if fast else None)


@pytest.mark.parametrize(
    ("argv", "lane"),
    [
        (["--fast-lane-misses=3"], FastLaneConfig(misses=3)),
        (
            ["--fast-lane-pace=200ms", "--fast-lane-misses=2"],
            FastLaneConfig(pace_s=0.2, misses=2, misses_without_wire=5),
        ),
        (["--fast-lane-pace=1s"], FastLaneConfig(pace_s=1.0, misses=4, misses_without_wire=4)),
        (["--fast-lane-pace=50ms"], FastLaneConfig(pace_s=0.05, misses=4, misses_without_wire=20)),
        (["--fast-lane-pace=20ms"], FastLaneConfig(pace_s=0.02, misses=4, misses_without_wire=20)),
        (["--failure-detection=quick"], FastLaneConfig(quick=True)),
        (["--fast-lane-agreement=1"], FastLaneConfig(agreement=1)),
        (["--fast-lane-agreement=3"], FastLaneConfig(agreement=3)),
    ],
)
def test_the_fast_lane_takes_misses_pace_and_agreement(argv: list[str], lane: FastLaneConfig) -> None:
    options = parse_speaker(argv, {**RING, "METALLB_ML_SECRET_KEY": "abc"})
    assert options.ring is not None
    assert options.ring.fast_lane == lane


@pytest.mark.parametrize(
    ("flag", "complaint"),
    [
        ("--fast-lane-misses=1", "--fast-lane-misses: '1' is not a number from 2 to 20"),
        ("--fast-lane-misses=x", "--fast-lane-misses: 'x' is not a number from 2 to 20"),
        ("--fast-lane-agreement=0", "--fast-lane-agreement: '0' is not a number from 1 to 3"),
        ("--fast-lane-agreement=4", "--fast-lane-agreement: '4' is not a number from 1 to 3"),
        ("--fast-lane-pace=2s", "--fast-lane-pace: '2s' is not a duration from 0.02s to 1s"),
    ],
)
def test_a_fast_lane_out_of_bounds_is_refused(flag: str, complaint: str) -> None:
    with pytest.raises(FlagError, match=complaint):
        parse_speaker([flag], {**RING, "METALLB_ML_SECRET_KEY": "abc"})


def test_who_may_read_the_status():
    every = ip_network("198.18.0.11"), ip_network("2001:2::/64")
    assert parse_speaker(["--insecure-ring"], RING).status_from is None
    assert (
        parse_speaker(["--insecure-ring", "--status-from=198.18.0.11, 2001:2::1/64"], RING).status_from
        == every
    )
    assert parse_controller([], {"VIPRING_STATUS_FROM": "198.18.0.11,2001:2::/64"}).status_from == every
    assert str(refused(["--insecure-ring", "--status-from=master1"], RING)) == (
        "--status-from: 'master1' is not a list of addresses or networks (write 10.0.0.11,10.1.0.0/16)"
    )


def test_a_speaker_takes_what_metallb_016_is_started_with(tmp_path, monkeypatch):
    (tmp_path / "namespace").write_text("lb")
    monkeypatch.setattr("vipring.daemon.flags.SERVICE_ACCOUNT_DIR", tmp_path)
    env = {**RING, "METALLB_ML_NAMESPACE": "", "METALLB_POD_NAME": "speaker-x", "METALLB_BGP_TYPE": "frr"}
    argv = [
        "--log-level=warn",
        "--lb-class=a/b",
        "--health-probe-port=17472",
        "--enable-pprof",
        "--insecure-ring",
    ]
    options = parse_speaker(argv, env)
    assert (options.lb_class, options.pod_name, options.ring.namespace) == ("a/b", "speaker-x", "lb")
    assert parse_speaker(argv, {**env, "METALLB_NAMESPACE": "other"}).ring.namespace == "other"
    assert parse_speaker([*argv, "--config=config"], env).ring.namespace == "lb"
    assert parse_process(speaker_parser(), argv, env) == ProcessOptions(
        30, 17472, ("--enable-pprof", "METALLB_BGP_TYPE")
    )


def test_a_controller_takes_what_metallb_016_is_started_with():
    argv = [
        "--lb-class=a/b",
        "--pod-name=c",
        "--webhook-mode=disabled",
        "--tls-min-version=VersionTLS12",
        "--log-level=loud",
    ]
    options = parse_controller(argv, {"METALLB_NAMESPACE": "lb"})
    assert (options.lb_class, options.pod_name, options.namespace) == ("a/b", "c", "lb")
    level = "--log-level=loud (allowed: all, debug, info, warn, error, none)"
    assert parse_process(controller_parser(), argv, {}) == ProcessOptions(
        20, None, ("--tls-min-version", "--webhook-mode", level)
    )


def test_only_a_speaker_in_a_pod_expects_to_find_that_pod():
    in_pod = {**RING, "KUBERNETES_SERVICE_HOST": "198.19.0.1"}
    assert parse_speaker(["--insecure-ring"], in_pod).ring.in_pod
    assert not parse_speaker(["--insecure-ring"], RING).ring.in_pod
    assert not parse_speaker(["--insecure-ring", "--kubeconfig=file"], in_pod).ring.in_pod


def test_the_flags_for_bgp():
    options = parse_speaker(["--insecure-ring", "--default-local-pref=100", "--ready-without-bgp"], RING)
    assert (options.default_local_pref, options.ready_without_bgp) == (100, True)
    assert "from 0 to 4294967295" in str(refused(["--insecure-ring", "--default-local-pref=-1"], RING))


def test_the_relay_is_automatic_unless_the_flag_or_its_variable_says_otherwise():
    off = {**RING, "VIPRING_RELAY": "off"}
    assert parse_speaker(["--insecure-ring"], RING).relay == "auto"
    assert parse_speaker(["--insecure-ring"], off).relay == "off"
    assert parse_speaker(["--insecure-ring", "--relay=on"], off).relay == "on"
    assert "allowed: auto, on, off" in str(refused(["--insecure-ring", "--relay=true"], RING))


@pytest.mark.parametrize(
    ("argv", "variable", "heeded"),
    [
        ([], "", False),
        (["--cordon-is-maintenance"], "", True),
        ([], "true", True),
        (["--cordon-is-maintenance=false"], "true", False),
    ],
)
def test_a_cordon_is_maintenance_only_on_request(argv: list[str], variable: str, heeded: bool) -> None:
    env = {**RING, "VIPRING_CORDON_IS_MAINTENANCE": variable}
    assert parse_speaker([*argv, "--insecure-ring"], env).cordon_is_maintenance is heeded


@pytest.mark.parametrize(
    ("argv", "variable", "seconds"),
    [([], "", 5), ([], "30s", 30), (["--connection-grace-period=3s"], "30s", 3)],
)
def test_the_grace_period_comes_from_the_flag_or_else_its_variable(argv, variable, seconds):
    env = {**RING, "VIPRING_CONNECTION_GRACE_PERIOD": variable}
    assert parse_speaker([*argv, "--insecure-ring"], env).connection_grace_s == seconds


@pytest.mark.parametrize(
    ("argv", "variable", "reset"),
    [
        ([], "", True),
        ([], "false", False),
        (["--reset-idle-clients=false"], "", False),
        (["--reset-idle-clients"], "false", True),
    ],
)
def test_idle_clients_are_reset_unless_that_is_turned_off(argv, variable, reset):
    env = {**RING, "VIPRING_RESET_IDLE_CLIENTS": variable}
    assert parse_speaker([*argv, "--insecure-ring"], env).reset_idle_clients is reset


def test_a_reporter_needs_its_node_and_its_pod() -> None:
    env = {"METALLB_NODE_NAME": "n1", "METALLB_POD_NAME": "p", "METALLB_ML_LABELS": "a=b"}
    options = parse_reporter(["--speaker-port=7000"], env)
    assert (options.node_name, options.pod_name, options.speaker_labels) == ("n1", "p", "a=b")
    assert (options.speaker_port, options.http_port) == (7000, 7472)
    with pytest.raises(FlagError, match="no pod name: give --pod-name or METALLB_POD_NAME"):
        parse_reporter(["--node-name=n1"], {})
    with pytest.raises(FlagError, match="--config: unknown flag"):
        parse_reporter(["--config=x"], env)


def test_port_0_turns_metrics_off_and_keeps_the_port_for_probes() -> None:
    argv = ["--port=0"]
    assert (
        parse_speaker([*argv, "--node-name=n1"], {}).http_port == parse_controller(argv, {}).http_port == 7472
    )
    process = parse_process(speaker_parser(), argv, {})
    assert (process.plain_metrics, process.secure) == (False, None)
