"""The commands of the pages about operations run as they stand there, but for their ports."""

import re
from pathlib import Path

import pytest

from testkit.local.free_ports import free_ports
from tests.e2e.manual.shown_output import assert_shown
from tests.e2e.shell import run

pytestmark = pytest.mark.release


DOCS = Path(__file__).parents[3] / "docs"
NAMES = ("operations", "no-leader", "disk-problems", "corrupt-logs", "lost-disks", "backup", "deleted-records")
PAGES = "".join((DOCS / f"{name}.md").read_text() for name in NAMES)


def run_section(directory, heading):
    """Run the commands of one section, and return their output."""
    section = PAGES.partition(f"\n## {heading}\n")[2].partition("\n## ")[0]
    port = free_ports(4)
    commands = "".join(re.findall(r"```sh\n(.*?)```", section, re.DOTALL)).replace(
        "--detach", f"--detach --port {port}"
    )
    bootstrap = ",".join(f"127.0.0.1:{port + number}" for number in range(3))
    stop = "trap 'blumfeld down --dir lab || true' EXIT\n"
    output = run(directory, "sh", "-ec", stop + commands, KAFKA_BOOTSTRAP_SERVERS=bootstrap)
    if "```text" in section:
        assert_shown(section, output)
    return output


@pytest.mark.parametrize(
    ("heading", "expected"),
    [
        ("Adding and removing brokers", "unregistered broker 4"),
        ("Adding and removing controllers", "node 1 removed"),
        ("Automatic balancing", "broker 4 has been out of service for 5 s"),
        ("Rehearse an unclean election", "all from offset 2 on: broker 4 is down"),
        ("Rehearse an unclean election", "one\ntwo\nthree\n"),
        ("Undoing a deletion", "one\ntwo\n"),
        ("A full disk", "clicks/0 now has the log start offset 0"),
        ("Rehearse a corrupt log", "one\nthree\n"),
        ("A backup and its restore", "order 1\norder 2\n"),
        ("The disks of most controllers", "first\n"),
    ],
)
def test_the_commands_of_a_section_work(tmp_path, heading, expected):
    assert expected in run_section(tmp_path, heading)
