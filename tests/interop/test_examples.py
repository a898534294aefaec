"""The programs in examples/ that use the clients of other languages write an order and read it back."""

import shlex
from pathlib import Path

import pytest

from tests.e2e.harness import blumfeld
from tests.e2e.test_testing_page import run
from tests.interop.jvm import JAVA, TOOLS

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
