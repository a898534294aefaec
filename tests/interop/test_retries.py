"""Only a marked test that fails with the text of its mark is retried."""

import re
import subprocess
import sys
from pathlib import Path

TESTS = """
import sys
import pytest
from tests.interop.retries import SESSION_EXPIRY

CLUSTERS = []

@pytest.fixture(scope="module")
def cluster():
    CLUSTERS.append(None)

@SESSION_EXPIRY
def test_known_error(cluster):
    if len(CLUSTERS) == 1:
        raise RuntimeError("UNKNOWN_MEMBER_ID")

@SESSION_EXPIRY
def test_known_output():
    print("Consumer group session timed out", file=sys.stderr)
    raise RuntimeError("a record was read twice")

@SESSION_EXPIRY
def test_other_error():
    source_only = "UNKNOWN_MEMBER_ID"
    raise RuntimeError("a record was lost")

def test_unmarked():
    raise RuntimeError("UNKNOWN_MEMBER_ID")
"""


def test_a_failure_with_another_text_gets_no_retry(tmp_path):
    (tmp_path / "test_sample.py").write_text(TESTS)
    command = [
        sys.executable,
        "-m",
        "pytest",
        "-p",
        "tests.interop.conftest",
        "-n",
        "1",
        f"--rootdir={tmp_path}",
        f"--confcutdir={tmp_path}",
        tmp_path,
    ]
    output = subprocess.run(command, cwd=Path(__file__).parents[2], capture_output=True, text=True, check=False).stdout
    known = set(re.findall(r"::(\w+)\n.*retried after a known failure", output))
    assert ("3 failed, 1 passed" in output, known) == (True, {"test_known_error", "test_known_output"}), output
