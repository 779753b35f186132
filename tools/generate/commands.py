"""The parsers of all commands."""

from typing import cast

import typer

from chaos.__main__ import chaos_parser
from chaos.demo import demo_parser
from chaos.lab.__main__ import lab_parser
from vipring.cli import app
from vipring.daemon.flags import controller_parser, reporter_parser, speaker_parser
from vipring.group import Group

PARSERS = {
    "demo": demo_parser,
    "chaos": chaos_parser,
    "lab": lab_parser,
    "speaker": speaker_parser,
    "controller": controller_parser,
    "reporter": reporter_parser,
}
"""These commands pass their arguments on to argparse."""
ROOT_COMMAND = cast("Group", typer.main.get_group(app))
COMMANDS = {name: ROOT_COMMAND.loaded(name) for name in ROOT_COMMAND.commands}
"""All commands, with their parameters."""
