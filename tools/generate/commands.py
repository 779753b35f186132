"""The parsers of all commands."""

import typer

from chaos.__main__ import chaos_parser
from chaos.demo import demo_parser
from chaos.lab.__main__ import lab_parser
from vipring.cli import app
from vipring.daemon.flags import controller_parser, reporter_parser, speaker_parser

PARSERS = {
    "demo": demo_parser,
    "chaos": chaos_parser,
    "lab": lab_parser,
    "speaker": speaker_parser,
    "controller": controller_parser,
    "reporter": reporter_parser,
}
"""These commands pass their arguments on to argparse."""
ROOT_COMMAND = typer.main.get_group(app)
