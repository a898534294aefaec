"""Without what Windows lacks, the client, the fixtures and most commands load. The others say what they need."""

import subprocess
import sys

import pytest

PROGRAM = """
import asyncio, os, signal, subprocess, sys, time
sys.modules.update(dict.fromkeys(("fcntl", "resource", "uvloop", "termios", "pwd", "grp")))
for module, names in {
    os: "fork getuid geteuid killpg pread pwrite setsid register_at_fork O_NOCTTY O_DIRECTORY O_CLOEXEC",
    signal: "SIGHUP SIGKILL SIGURG SIGSTOP SIGCONT SIGQUIT SIGUSR1 SIGUSR2 SIGCHLD SIGPIPE SIGWINCH",
    time: "clock_gettime clock_gettime_ns CLOCK_MONOTONIC CLOCK_UPTIME_RAW",
}.items():
    for name in names.split():
        vars(module).pop(name, None)

from click.testing import CliRunner
import blumfeld.pytest_plugin
from blumfeld import Admin, Consumer, Producer, ShareConsumer, sync
from blumfeld.testing import Cluster, ClusterError, local_cluster
from cli.main import COMMANDS, main

assert not Cluster("127.0.0.1:9092").is_local
try:
    local_cluster().__enter__()
except ClusterError as error:
    print(error)
for name in COMMANDS:
    print(name, CliRunner().invoke(main, [name, "--help"], catch_exceptions=False).output.splitlines()[0])
for name in ("topic", "group", "cluster", "doctor", "explain", "acl", "user", "schema", "watch", "quorum"):
    __import__(f"cli.{name}.run")
import cli.records.run_consume, cli.records.run_produce
"""


@pytest.mark.long
def test_nothing_ends_in_a_traceback():
    done = subprocess.run([sys.executable, "-c", PROGRAM], capture_output=True, text=True, timeout=120)
    assert (done.returncode, done.stderr) == (0, "")
    assert "a local cluster needs Linux or macOS" in done.stdout
    assert "up Error: blumfeld up needs Linux or macOS -> run it in WSL, or in a container\n" in done.stdout
    assert "topic Usage:" in done.stdout
