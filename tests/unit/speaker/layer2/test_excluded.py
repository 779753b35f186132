"""The mounted ConfigMap metallb-excludel2."""

import subprocess
import sys

import pytest

from announcer.errors import ResponderError
from speaker.layer2.excluded import KEY, excluded_interfaces


@pytest.mark.parametrize(
    ("text", "found"),
    [(None, None), ("", []), (f"{KEY}: []", []), (f"{KEY}:\n- ^eth1$\n- 'wg.*'\n", ["^eth1$", "wg.*"])],
)
def test_the_list_is_read_and_yaml_stays_out_of_the_process(text, found, tmp_path):
    file = tmp_path / "excludel2.yaml"
    if text is not None:
        file.write_text(text)
    program = (
        "import sys, speaker.layer2.excluded as e; "
        "print(e.excluded_interfaces(sys.argv[1]), 'yaml' in sys.modules)"
    )
    assert subprocess.check_output([sys.executable, "-c", program, file], text=True) == f"{found} False\n"


@pytest.mark.parametrize("text", ["[", "7", f"{KEY}: eth0", f"{KEY}: ['(']"])
def test_a_bad_file_is_one_line(text, tmp_path):
    file = tmp_path / "excludel2.yaml"
    file.write_text(text)
    with pytest.raises(
        ResponderError, match=f"excludel2.yaml: {KEY} must be a list of regular expressions: .*$"
    ):
        excluded_interfaces(str(file))
