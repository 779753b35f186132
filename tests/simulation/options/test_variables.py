"""Each variable that a flag's help names gives the same options as that flag, whose effect the other files test."""

import re

import pytest

from vipring.daemon import flags

PROGRAMS = {
    "speaker": (flags.speaker_parser, flags.parse_speaker),
    "controller": (flags.controller_parser, flags.parse_controller),
    "reporter": (flags.reporter_parser, flags.parse_reporter),
}
USUAL = {
    "METALLB_NODE_NAME": "n1",
    "METALLB_POD_NAME": "pod",
    "METALLB_ML_BIND_ADDR": "198.18.0.1",
    "METALLB_ML_LABELS": "app=metallb",
    "METALLB_ML_NAMESPACE": "metallb-system",
    "METALLB_ML_SECRET_KEY_PATH": __file__,
}
UNUSUAL = {
    "--host": "198.18.0.9",
    "--status-from": "198.18.0.0/24",
    "--secure-metrics-port": "9120",
    "--ml-bindaddr": "198.18.0.9",
    "--ml-bindport": "7000",
    "--ml-secret-key-path": flags.__file__,
    "--cordon-is-maintenance": "true",
    "--relay": "off",
    "--reset-connections": "true",
    "--connection-grace-period": "12s",
    "--reset-idle-clients": "false",
    "--yield-on-loss": "false",
    "--quick-takeover": "true",
}
"""A value that is not the default, for each flag that does not take any name."""
NAMED = [
    (program, action.option_strings[0], variable)
    for program, (parser, _) in PROGRAMS.items()
    for action in parser()._actions
    for variable in re.findall(r"(?:VIPRING|METALLB)_[A-Z_]+", action.help)
]


def options(program, argv, env):
    parser, parse = PROGRAMS[program]
    return parse(argv, USUAL | env), flags.parse_process(parser(), argv, USUAL | env)


@pytest.mark.parametrize(("program", "flag", "variable"), NAMED)
def test_a_variable_does_what_its_flag_does(program, flag, variable):
    value = UNUSUAL.get(flag, "other")
    by_variable = options(program, [], {variable: value})
    assert by_variable == options(program, [f"{flag}={value}"], {})
    assert by_variable != options(program, [], {})
