"""A command's start loads no module that it does not need, and leaves the garbage collector as it was."""

import subprocess
import sys

import crc32c
import pytest

from cluster.records import checksum

pytestmark = pytest.mark.long


def printed_by(program):
    return subprocess.check_output([sys.executable, "-c", program], text=True).strip()


@pytest.mark.parametrize(
    "modules",
    [
        "cli.records.produce, cli.records.run_produce",
        "cli.records.consume, cli.records.run_consume",
        "cli.topic.command, cli.topic.run",
    ],
)
def test_a_command_loads_no_slow_module_that_it_does_not_use(modules):
    slow = {"importlib.metadata", "cluster.metadata.records"}
    assert printed_by(f"import sys, {modules}; print({slow} & set(sys.modules))") == "set()"


@pytest.mark.parametrize(("statement", "threshold"), [("", "usual"), ("gc.set_threshold(12345)", "12345")])
def test_only_the_first_collection_is_postponed(statement, threshold):
    program = f"""import gc
usual = gc.get_threshold()[0]
import blumfeld.__main__
assert gc.get_threshold()[0] > usual
{statement}
gc.collect()
print(gc.get_threshold()[0] == {threshold})"""
    assert printed_by(program) == "True"


@pytest.mark.parametrize("finds_extension", [True, False])
def test_the_checksum_is_that_of_the_library(monkeypatch, finds_extension):
    if not finds_extension:
        monkeypatch.setattr(checksum, "find_spec", lambda _: None)
    assert checksum._load()(b"record", 7) == crc32c.crc32c(b"record", 7)
