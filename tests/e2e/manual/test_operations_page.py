"""The commands of the pages about operations run as they stand there, but for their ports."""

import re

import pytest

from testkit.local.free_ports import free_ports
from tests.e2e.manual.pages import section
from tests.e2e.manual.shown_output import assert_shown
from tests.e2e.shell import run

pytestmark = pytest.mark.release


def run_section(directory, page, heading):
    """Run the commands of one section, and return their output."""
    text = section(f"{page}.md", heading)
    port = free_ports(4)
    commands = "".join(re.findall(r"```sh\n(.*?)```", text, re.DOTALL)).replace("--detach", f"--detach --port {port}")
    bootstrap = ",".join(f"127.0.0.1:{port + number}" for number in range(3))
    stop = "trap 'blumfeld down --dir lab || true' EXIT\n"
    output = run(directory, "sh", "-ec", stop + commands, KAFKA_BOOTSTRAP_SERVERS=bootstrap)
    if "```text" in text:
        assert_shown(text, output)
    return output


@pytest.mark.parametrize(
    ("page", "heading", "expected"),
    [
        ("operations", "Adding and removing brokers", "unregistered broker 4"),
        ("operations", "Adding and removing controllers", "node 1 removed"),
        ("operations", "Automatic balancing", "broker 4 has been out of service for 5 s"),
        ("troubleshooting", "Rehearse an unclean election", "all from offset 2 on: broker 4 is down"),
        ("troubleshooting", "Rehearse an unclean election", "one\ntwo\nthree\n"),
        ("recovery", "Undoing a deletion", "one\ntwo\n"),
        ("troubleshooting", "A full disk", "clicks/0 now has the log start offset 0"),
        ("recovery", "Rehearse a corrupt log", "one\nthree\n"),
        ("backup", "A backup and its restore", "order 1\norder 2\n"),
        ("recovery", "The disks of most controllers", "first\n"),
    ],
)
def test_the_commands_of_a_section_work(tmp_path, page, heading, expected):
    assert expected in run_section(tmp_path, page, heading)
