"""Runs the steps of `work.py` with the commands, the client and the nodes of one release."""

import json
import os
import shlex
import subprocess
import sys
import time
from pathlib import Path
from urllib.error import HTTPError
from urllib.request import Request as HttpRequest
from urllib.request import urlopen

from testkit.local.cluster import load
from testkit.local.free_ports import free_ports
from tests.compare_release import facts, work
from tests.compare_release.facts import Observation
from tests.e2e.harness import BLUMFELD, blumfeld, logged_warnings
from tests.releases import unpack

STEP_TIMEOUT_S = 120


class Release:
    """A context manager, which stops the clusters that the steps have started."""

    def __init__(self, commit, directory):
        self.sources, self._directory = directory / "sources", directory / "work"
        unpack(commit, self.sources, ".", ":!tests")
        subprocess.run([sys.executable, "-m", "compileall", "-q", "-j", "0", self.sources], check=True)
        self._directory.mkdir()
        for name, text in work.FILES.items():
            (self._directory / name).write_text(text)
        (command := directory / "blumfeld").write_text(f'#!/bin/sh\nexec {shlex.join(BLUMFELD)} "$@"\n')
        command.chmod(0o755)
        # The cluster, its fault proxy and its registry come first, and then the clusters and servers of single steps.
        port = free_ports(40)
        self._bootstrap, self._registry = f"127.0.0.1:{port}", f"http://127.0.0.1:{port + 19}"
        self._environment = os.environ | {
            "PATH": f"{directory}:{os.environ['PATH']}",
            "PYTHONPATH": str(self.sources),
            "XDG_STATE_HOME": str(directory / "state"),
            "BLUMFELD_DIR": str(self._directory / "lab"),
            # Without these two, a command would use a cluster on the default ports.
            "KAFKA_BOOTSTRAP_SERVERS": self._bootstrap,
            "SCHEMA_REGISTRY_URL": self._registry,
            "CLUSTER_PORT": str(port),
            "REGISTRY_PORT": str(port + 19),
            "PORT": str(port + 20),
        }
        self._admin = None
        self._guid = ""

    def __enter__(self):
        return self

    def __exit__(self, *_):
        if self._admin is not None:
            self._admin.communicate()
        for description in self._directory.glob("*/cluster.json"):
            blumfeld("down", "--dir", str(description.parent), check=False)

    def observe(self, step):
        run = {work.Command: self._run, work.AdminCall: self._call, work.Request: self._request}[type(step)]
        return run(step.line)

    def warnings(self):
        """Return what the nodes of the cluster have logged so far."""
        return Observation(frozenset(facts.warning_kinds(logged_warnings(load(self._directory / "lab").nodes))))

    def _run(self, line):
        started_s = time.monotonic()
        done = subprocess.run(
            ["timeout", str(STEP_TIMEOUT_S), "sh", "-c", line.removeprefix(work.FAILS)],
            cwd=self._directory,
            env=self._environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
        )
        seconds = time.monotonic() - started_s
        with (self._directory / "commands.txt").open("a") as transcript:
            print(
                f"$ {line}", done.stdout[:2000] + done.stderr, f"exit code {done.returncode}", sep="\n", file=transcript
            )
        found = {f"exit code {done.returncode}", *facts.error_names(done.stderr), *facts.json_keys(done.stdout)}
        return Observation(frozenset(found), seconds)

    def _call(self, line):
        self._admin = self._admin or subprocess.Popen(
            [sys.executable, "-P", Path(__file__).with_name("admin_calls.py"), self._bootstrap, self.sources],
            env=self._environment,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )
        print(line, file=self._admin.stdin, flush=True)
        seconds, result = json.loads(self._admin.stdout.readline())
        return Observation(frozenset(facts.error_names(result) | facts.json_keys(result)), seconds)

    def _request(self, line):
        method, path, *body = line.split()
        request = HttpRequest(
            self._registry + path.replace("{guid}", self._guid),
            data=json.dumps(work.BODIES[body[0]]).encode() if body else None,
            headers={"Content-Type": "application/json"},
            method=method,
        )
        started_s = time.monotonic()
        try:
            response = urlopen(request, timeout=STEP_TIMEOUT_S)
        except HTTPError as error:
            response = error
        with response:
            text = response.read().decode()
        seconds = time.monotonic() - started_s
        if text.startswith("{"):
            self._guid = json.loads(text).get("guid", self._guid)
        found = {f"status {response.status}", *facts.json_keys(text), *facts.registry_values(text)}
        return Observation(frozenset(found), seconds)
