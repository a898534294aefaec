"""`blumfeld demo` stops the nodes that it has started, however it ends."""

import os
import signal
import subprocess
import sys

import psutil
import pytest

from testkit.local.free_ports import free_ports
from tests.e2e.harness import wait_for

pytestmark = pytest.mark.release


@pytest.mark.parametrize(("number", "after"), [(signal.SIGTERM, "starting three"), (signal.SIGHUP, "the first record")])
def test_an_ended_demo_leaves_no_node_and_no_file(tmp_path, number, after):
    def processes():
        return [each for each in psutil.process_iter(["cmdline"]) if str(tmp_path) in str(each.info["cmdline"])]

    command = [sys.executable, "-m", "blumfeld", "demo", "--port", str(free_ports(3))]
    environment = os.environ | {"TMPDIR": str(tmp_path)}
    with subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, text=True) as demo:
        try:
            assert any(after in line for line in demo.stdout)
            wait_for(lambda: processes() or None, "a process of the demo")
            demo.send_signal(number)
            assert demo.wait(120) == 128 + number
        finally:
            demo.kill()
    wait_for(lambda: not processes() or None, "the end of the nodes")
    assert not list(tmp_path.iterdir())
