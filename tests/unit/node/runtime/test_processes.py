"""Child processes: how they exit, and how that is described."""

import subprocess
import sys

import pytest

from node.runtime.processes import describe_exit


@pytest.mark.parametrize(
    ("code", "words"), [(3, "exit code 3"), (-9, "killed by SIGKILL"), (-35, "killed by signal 35")]
)
def test_every_exit_code_is_described(code, words):
    assert describe_exit(code) == words


def test_a_child_that_cannot_flush_its_output_still_exits():
    script = """
import os, sys
from node.runtime.processes import fork
def main():
    sys.stdout.write("x")
    os.close(1)
    return 7
sys.exit(os.waitstatus_to_exitcode(os.waitpid(fork("child", main, parent_death_signal=None), 0)[1]))
"""
    assert subprocess.run([sys.executable, "-E", "-c", script], capture_output=True).returncode == 7


@pytest.mark.long
@pytest.mark.parametrize("has_prctl", [True, False])
def test_a_child_and_its_child_end_with_a_killed_parent(has_prctl):
    script = f"""
import signal, time
from node.runtime import processes
if not {has_prctl}:
    processes._prctl = lambda *_: None
def descend(depth):
    if depth:
        processes.fork("child", lambda: descend(depth - 1), parent_death_signal=signal.SIGKILL)
    else:
        print("started", flush=True)
    time.sleep(120)
descend(2)
"""
    with subprocess.Popen([sys.executable, "-c", script], stdout=subprocess.PIPE) as parent:
        assert parent.stdout.readline() == b"started\n"
        parent.kill()
        # The pipe ends when the last process that has inherited it is gone.
        parent.communicate(timeout=60)
