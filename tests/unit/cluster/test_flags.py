"""Whoever reads a Pod's flags gets what the speaker's own parser gets."""

import itertools

import pytest

from cluster.flags import flags_of, is_on
from cluster.objects import Container, Pod, PodSpec
from speaker.ring.compatibility import program_of
from vipring.daemon.flags import parse_speaker


def forms(name, *values, alone=True):
    given = [words for value in values for words in ([f"--{name}={value}"], [f"--{name}", value])]
    return [[], *given, *[[f"--{name}"]] * alone]


def program(*args, image="vipring"):
    return program_of(Pod(spec=PodSpec(containers=[Container("speaker", image, args=list(args))])))


def test_every_form_and_repetition_is_read_as_the_speaker_reads_it():
    ignore = forms("ignore-exclude-lb", "true", "false", "always")
    cordon = forms("cordon-is-maintenance", "true", "false")
    order = forms("order", "v0.9", alone=False)
    for parts in itertools.product(ignore[:4], cordon, ignore, order):
        words = [word for part in parts for word in part]
        options = parse_speaker(words, {"METALLB_NODE_NAME": "n1"})
        read = program("speaker", *words)
        assert (read.told_to_ignore, read.always_ignores, read.heeds_cordon, read.order or "") == (
            options.ignore_exclude_lb,
            options.always_ignore_exclude_lb,
            options.cordon_is_maintenance,
            options.order,
        ), words


@pytest.mark.parametrize(
    ("words", "on"),
    [
        (["-ignore-exclude-lb"], True),
        (["--ignore-exclude-lb=F"], False),
        (["--ignore-exclude-lb", "false"], True),
    ],
)
def test_a_boolean_flag_of_metallb_takes_a_value_only_after_an_equals_sign(words, on):
    assert program(*words, image="metallb/speaker:v0.14.9").told_to_ignore is on


def test_a_key_that_begins_with_a_dash_is_no_flag():
    flags = flags_of(["speaker", "--ml-secret-key", "-abc", "stray", "--wan"])
    assert flags == {"ml-secret-key": "-abc", "wan": None}
    assert (is_on(flags, "wan"), is_on(flags, "other"), is_on(flags, "other", default=True)) == (
        True,
        False,
        True,
    )
