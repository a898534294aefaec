"""The programs in examples/ that use the clients of other languages write an order and read it back."""

import shlex
import shutil
from pathlib import Path

import pytest

from testkit.local.free_ports import free_ports
from tests.e2e.harness import blumfeld, wait_for
from tests.e2e.shell import run
from tests.interop.java_programs import WAIT_TIMEOUT_S, program
from tests.interop.jvm import JAVA, TOOLS
from tests.interop.programs import Java
from tests.interop.runs import need

pytestmark = pytest.mark.release


EXAMPLES = Path(__file__).parents[2] / "examples"
#: With the flags of install.sh, Go finds the libraries in its cache.
GO_FLAGS = shlex.split((Path(__file__).parent / "go" / "flags").read_text())


@pytest.mark.parametrize(
    ("directory", "installed", "command", "order"),
    [
        ("java", "kafka", (*JAVA, "Orders.java"), "tea from Java"),
        ("go", "go", ("go", "run", *GO_FLAGS, "."), "tea from Go"),
        ("node", "js", ("node", "orders.js"), "tea from Node.js"),
    ],
    ids=["java", "go", "node"],
)
def test_an_order_is_written_and_read(target, directory, installed, command, order):
    if not (TOOLS / f"{installed}.installed").exists():
        pytest.skip(f"the client for {directory} is not installed")
    blumfeld("topic", "create", "orders", "-b", target.bootstrap)
    try:
        variables = {"KAFKA_BOOTSTRAP_SERVERS": target.bootstrap, "NODE_PATH": str(TOOLS / "js" / "node_modules")}
        assert order in run(EXAMPLES / directory, *command, **variables).splitlines()
    finally:
        blumfeld("topic", "delete", "orders", "-b", target.bootstrap)


def test_connect_copies_a_file(target, tmp_path):
    need(Java().missing())
    shutil.copytree(EXAMPLES / "connect", tmp_path, dirs_exist_ok=True)
    with (tmp_path / "worker.properties").open("a") as settings:
        settings.write(f"bootstrap.servers={target.bootstrap}\nlisteners=http://127.0.0.1:{free_ports(1)}\n")
    (tmp_path / "orders.txt").write_text("tea\ncake\n")
    copy = tmp_path / "copy.txt"
    copy.touch()
    files = ("worker.properties", "source.properties", "sink.properties")
    blumfeld("topic", "create", "orders", "-b", target.bootstrap)
    try:
        with program(tmp_path, "connect", "org.apache.kafka.connect.cli.ConnectStandalone", *files):
            wait_for(lambda: sorted(copy.read_text().split()) == ["cake", "tea"] or None, "a copy", WAIT_TIMEOUT_S)
    finally:
        blumfeld("topic", "delete", "orders", "-b", target.bootstrap)
