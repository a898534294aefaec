"""A worker knows when its killed nodes have exited."""

import os
import subprocess
import sys

import pytest

from tests.kafka_suite.workers import has_processes


@pytest.mark.skipif(sys.platform != "linux", reason="it reads /proc")
def test_a_group_has_processes_until_they_exit_even_if_nobody_reaps_them():
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE, start_new_session=True) as process:
        assert has_processes(process.pid)
        process.kill()
        os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOWAIT)
        assert not has_processes(process.pid)
