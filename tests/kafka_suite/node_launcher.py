"""Starts nodes for NodeLauncher.java: reads lines of `PROPERTIES_FILE<tab>LOG_FILE`, and prints each node's process id.

It imports the node's modules once and forks, which saves most of a second for each node. It exits at the end of its
input, and the kernel then kills its nodes.
"""

import ctypes
import importlib
import os
import signal
import sys
from typing import NoReturn

from cli.main import main as blumfeld
from node.runtime.serving import load_roles

PR_SET_PDEATHSIG = 1


def main() -> None:
    importlib.import_module("cli.nodes.commands")
    load_roles()
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)  # The JVM would take a zombie for a running node.
    for line in sys.stdin:
        properties_file, log_file = line.rstrip("\n").split("\t")
        if pid := os.fork():
            print(pid, flush=True)
        else:
            serve(properties_file, log_file)


def serve(properties_file: str, log_file: str) -> NoReturn:
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)
    ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    os.dup2(os.open(log_file, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o644), 1)
    os.dup2(1, 2)
    sys.exit(blumfeld(["serve", "--no-environment", properties_file], prog_name="blumfeld"))


if __name__ == "__main__":
    main()
