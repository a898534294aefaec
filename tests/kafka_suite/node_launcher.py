"""Starts nodes for NodeLauncher.java: reads lines of `PROPERTIES_FILE<tab>LOG_FILE`, and prints each node's process id.

It imports the node's modules once and forks, which saves most of a second for each node. It exits at the end of its
input, and the kernel then kills its nodes.
"""

import ctypes
import importlib
import os
import signal
import sys
from pathlib import Path
from typing import NoReturn

from cli.main import main as blumfeld
from cluster.config.properties import parse_properties, render_properties
from node.runtime.serving import load_roles

PR_SET_PDEATHSIG = 1
#: The defaults of Kafka that differ from ours, by the role that reads them. A test's own value wins.
KAFKAS_DEFAULTS = {
    "controller": {
        "default.replication.factor": "1",
        "min.insync.replicas": "1",
        "blumfeld.allow.unauthenticated": "true",
    },
    "broker": {
        "authorizer.class.name": "",
        "blumfeld.allow.unauthenticated": "true",
        "log.flush.interval.messages": str(2**63 - 1),
        "log.retention.hours": "168",
        "offsets.retention.minutes": "10080",
        "blumfeld.share.kafka.defaults.enable": "true",
        "errors.deadletterqueue.auto.create.topics.enable": "false",
    },
}


def main() -> None:
    importlib.import_module("cli.nodes.commands")
    load_roles()
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)  # The JVM would take a zombie for a running node.
    for line in sys.stdin:
        properties_file, log_file = line.rstrip("\n").split("\t")
        add_kafkas_defaults(Path(properties_file))
        if pid := os.fork():
            print(pid, flush=True)
        else:
            serve(properties_file, log_file)


def add_kafkas_defaults(file: Path) -> None:
    values = parse_properties(file.read_bytes(), str(file))
    defaults = KAFKAS_DEFAULTS["controller" if values["process.roles"] == "controller" else "broker"]
    with file.open("a") as output:
        output.write("\n" + render_properties({key: value for key, value in defaults.items() if key not in values}))


def serve(properties_file: str, log_file: str) -> NoReturn:
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)
    ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    os.dup2(os.open(log_file, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o644), 1)
    os.dup2(1, 2)
    sys.exit(blumfeld(["serve", "--no-environment", properties_file], prog_name="blumfeld"))


if __name__ == "__main__":
    main()
