"""Programs that repeat an application's calls with one client each, on long-lived objects with default settings.

    PROGRAM BOOTSTRAP NAME      reads the name of a call from each line, runs it beside the others, prints {call, error}

NAME is the program's topic, its group and its transactional id.

    produce     writes a record to each of the topic's two partitions, with acks=all
    consume     receives a record in the group, and commits
    transact    commits a transaction with a record and an offset; after a failure, with a new producer
    administer  lists the topics and the brokers
    miss        writes to a topic that does not exist, with the producer of `produce`

With the variable IDEMPOTENT, the producer of `produce` is idempotent. With ONE_RETRY as well, that producer retries
only once, if its client has such a setting.
"""

import json
import os
import signal
import subprocess
import sys
import threading
import time
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from tests.interop.clients import CLIENTS
from tests.interop.jvm import JAVA, TOOLS
from tests.interop.python_callers import CALLERS

_OLDER = TOOLS / "older"
_PYTHON = (sys.executable, "-m", "tests.interop.python_callers")
COMMANDS = {
    "java": (*JAVA, "Caller"),
    "kafkajs": ("node", str(Path(__file__).parent / "js" / "caller.js")),
    "franz-go": (str(TOOLS / "go" / "franzcaller"),),
    "sarama": (str(TOOLS / "go" / "saramacaller"),),
    **{name: (*_PYTHON, name) for name in CALLERS},
}
#: The clients that only `install.sh --all` installs: Platformatic, and releases that are about two years old.
MORE_COMMANDS = {
    "platformatic": (str(TOOLS / "node" / "bin" / "node"), str(TOOLS / "platformatic" / "caller.mjs")),
    "older-java": (*JAVA[:-1], f"{_OLDER}/java/*:{_OLDER}/java/classes", "Caller"),
    "older-franz-go": (str(_OLDER / "go" / "franzcaller"),),
    "older-sarama": (str(_OLDER / "go" / "saramacaller"),),
    **{
        f"older-{name}": ("env", f"PYTHONPATH={_OLDER}/python", *_PYTHON, name)
        for name in ("confluent-kafka", "kafka-python")
    },
}
ALL_COMMANDS = COMMANDS | MORE_COMMANDS
#: The clients whose producer outlives a call.
PRODUCERS = tuple(name for name in ALL_COMMANDS if name != "kcat")
CALLS = ("produce", "consume", "transact", "administer")
_PAUSE_S = 0.5


class Result(NamedTuple):
    began_s: float
    error: str | None


def missing_client(client):
    """Return why the client cannot run, or None."""
    if client in COMMANDS:
        return CLIENTS[client].missing()
    return (
        None if (TOOLS / "all.installed").exists() else f"{client} is not installed: run tests/interop/install.sh --all"
    )


def start_program(client, bootstrap, name, errors, **variables):
    variables |= {"NODE_PATH": str(TOOLS / "js" / "node_modules"), "KAFKAJS_NO_PARTITIONER_WARNING": "1"}
    return subprocess.Popen(
        [*ALL_COMMANDS[client], bootstrap, name],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=errors,
        bufsize=0,
        cwd=TOOLS.parent,
        env=os.environ | variables,
        start_new_session=True,
    )


class Caller:
    """Repeats each of `CALLS` until `stop`."""

    calls = CALLS

    def __init__(self, client: str, bootstrap: str, name: str, log: Path) -> None:
        with log.open("ab") as errors:
            self._process = start_program(client, bootstrap, name, errors)
        self.results: dict[str, list[Result]] = {call: [] for call in CALLS}
        self._began_s: dict[str, float] = {}
        self._reader = threading.Thread(target=self._read)
        self._reader.start()
        for call in CALLS:
            self.begin(call)

    def begin(self, call: str) -> None:
        self._began_s[call] = time.monotonic()
        with suppress(BrokenPipeError, ValueError):
            self._process.stdin.write(f"{call}\n".encode())

    def has_succeeded(self, call: str, since_s: float) -> bool:
        """Return whether a call that began after `since_s` has succeeded."""
        return any(each.began_s >= since_s and each.error is None for each in self.results[call])

    def errors(self, call: str) -> list[str]:
        return [each.error for each in self.results[call] if each.error is not None]

    def stop(self) -> None:
        with suppress(ProcessLookupError):
            os.killpg(self._process.pid, signal.SIGKILL)
        self._reader.join()
        self._process.communicate()

    def _read(self) -> None:
        for line in self._process.stdout:
            result = json.loads(line)
            if (call := result["call"]) in CALLS:
                self.results[call].append(Result(self._began_s[call], result["error"]))
                threading.Timer(_PAUSE_S, self.begin, (call,)).start()
