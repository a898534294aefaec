"""The example in proto/README.md runs unchanged, except for its ports."""

import base64
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from testkit.local.cluster import CONTROLLER_PORT_OFFSET
from testkit.local.free_ports import free_ports
from tests.e2e.harness import blumfeld
from tests.interop.jvm import TOOLS
from tests.interop.programs import missing_folder
from tests.interop.runs import need

pytestmark = pytest.mark.release


ROOT = Path(__file__).parents[2]


def test_grpcurl_calls_a_controller_and_follows_a_partition(tmp_path, monkeypatch):
    need(missing_folder(TOOLS / "grpcurl") and "grpcurl is not installed: run tests/interop/install.sh --all")
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    monkeypatch.setenv("PATH", f"{Path(sys.executable).parent}:{TOOLS}/grpcurl/bin:{os.environ['PATH']}")
    port = free_ports(3)
    [example] = re.findall(r"```sh\n(.*?)```", (ROOT / "proto/README.md").read_text(), re.DOTALL)
    example = example.replace("19092", str(port)).replace("19192", str(port + CONTROLLER_PORT_OFFSET))
    example = example.replace("--detach", f"--detach --port {port}")
    try:
        done = subprocess.run(["sh", "-c", example], cwd=ROOT, capture_output=True, text=True, timeout=120)
    finally:
        blumfeld("down", check=False)
    assert '"clusterId"' in done.stdout, done.stderr
    assert b"hello" in b"".join(map(base64.b64decode, re.findall(r'"batches": "(.*)"', done.stdout))), done.stderr
