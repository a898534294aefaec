"""Every command in docs/security.md runs as written, except for its ports."""

import re
from pathlib import Path

import pytest

from testkit.local.free_ports import free_ports
from tests.e2e.manual.shown_output import assert_shown
from tests.e2e.shell import run

pytestmark = pytest.mark.release


PAGE = (Path(__file__).parents[3] / "docs" / "security.md").read_text()
EXAMPLES = re.findall(r"```sh\n(.*?)```", PAGE, re.DOTALL)


def test_only_the_user_with_an_acl_may_write(tmp_path):
    commands = EXAMPLES[0].replace("--detach", f"--detach --port {free_ports(3)}")
    try:
        assert_shown(PAGE, run(tmp_path, "sh", "-ec", commands))
    finally:
        run(tmp_path, "sh", "-c", "blumfeld down --dir users-lab || true")


def test_a_manually_configured_node_has_its_initial_admin_user(tmp_path):
    port = free_ports(1)
    commands = EXAMPLES[1].replace("9094", str(port)).replace("9093", str(port + 100))
    output = run(tmp_path, "sh", "-ec", commands)
    assert re.search(r"^admin +SCRAM-SHA-512$", output, re.MULTILINE)
