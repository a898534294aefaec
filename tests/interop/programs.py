"""Clients in other languages, each wrapped in a small program that reads and prints JSON lines.

    PROGRAM create BOOTSTRAP TOPIC PARTITIONS REPLICAS
    PROGRAM write BOOTSTRAP TOPIC       reads {acks, codec, partition, timestamp_ms, key, value, headers} from its input
    PROGRAM read BOOTSTRAP TOPIC...     prints {topic, partition, offset, timestamp_ms, key, value, headers}

Keys and values are base64 or null; headers is an array of [name, value]. The environment variable INTEROP_LOGIN holds
the credentials as JSON: a `Login`, or for Java the client config itself.
"""

import base64
import json
import os
import shutil
import subprocess
from collections.abc import Mapping, Sequence
from dataclasses import asdict
from pathlib import Path

from tests.e2e.security.logins import java
from tests.interop.corpus import Fetched, Record
from tests.interop.interface import REPLICATION_FACTOR, TIMEOUT_S, Client
from tests.interop.jvm import KAFKA, TOOLS, shared_jvm

HERE = Path(__file__).parent

#: How long a program may take for all of its records.
PROGRAM_TIMEOUT_S = 4 * TIMEOUT_S


class ProgramFailed(Exception):
    """A program exited with a non-zero code. The message contains its output."""


def run_program(command: Sequence[str], stdin: bytes = b"", env: dict[str, str] | None = None) -> bytes:
    """Run `command` and return its standard output. Raises ProgramFailed."""
    done = subprocess.run(
        command, input=stdin, capture_output=True, timeout=PROGRAM_TIMEOUT_S, env=os.environ | (env or {}), check=False
    )
    if done.returncode:
        text = (done.stdout[-2000:] + done.stderr[-2000:]).decode(errors="replace")
        raise ProgramFailed(f"{' '.join(command)}: exit code {done.returncode}\n{text}")
    return done.stdout


def run_main(name: str, *arguments: str, stdin: bytes = b"", variables: Mapping[str, str] | None = None) -> bytes:
    """Like `run_program`, but for a Java class, such as one of Kafka's tools, in the shared JVM."""
    ended = shared_jvm().run(name, *arguments, stdin=stdin, variables=variables or {})
    if ended.code:
        text = (ended.output[-2000:] + ended.errors[-2000:]).decode(errors="replace")
        raise ProgramFailed(f"{name} {' '.join(arguments)}: exit code {ended.code}\n{text}")
    return ended.output


def missing_program(name: str) -> str | None:
    """Return a reason if the program is not on the PATH, or else None."""
    return None if shutil.which(name) else f"{name} is not installed: run tests/interop/install.sh"


def missing_folder(path: Path) -> str | None:
    return None if path.exists() else f"{path.relative_to(TOOLS.parent)} is not there: run tests/interop/install.sh"


class ProgramClient(Client):
    """A client that is driven by running `command`."""

    command: Sequence[str] = ()

    @property
    def env(self) -> dict[str, str]:
        """Return the program's environment variables."""
        return {"INTEROP_LOGIN": json.dumps(asdict(self.login))} if self.login else {}

    def create_topic(self, bootstrap: str, topic: str) -> None:
        sizes = (str(self.partition_count), str(REPLICATION_FACTOR))
        self._run("create", bootstrap, topic, *sizes)

    def write(self, bootstrap: str, topic: str, records: Sequence[Record]) -> None:
        lines = "".join(json.dumps(_encode(record)) + "\n" for record in records)
        self._run("write", bootstrap, topic, stdin=lines.encode())

    def read(self, bootstrap: str, topics: Sequence[str]) -> list[Fetched]:
        return [_decode(line) for line in self._run("read", bootstrap, *topics).splitlines()]

    def _run(self, *arguments: str, stdin: bytes = b"") -> bytes:
        return run_program([*self.command, *arguments], stdin, self.env)


class Java(ProgramClient):
    """Apache Kafka's own client."""

    name = "java"

    def missing(self) -> str | None:
        return missing_program("java") or missing_folder(KAFKA / "classes")

    def _run(self, *arguments: str, stdin: bytes = b"") -> bytes:
        return run_main("Interop", *arguments, stdin=stdin, variables={"INTEROP_LOGIN": json.dumps(java(self.login))})


class FranzGo(ProgramClient):
    name = "franz-go"
    command = (str(TOOLS / "go" / "franz"),)

    def missing(self) -> str | None:
        return missing_folder(TOOLS / "go" / "franz")


class Sarama(ProgramClient):
    name = "sarama"
    command = (str(TOOLS / "go" / "sarama"),)

    def missing(self) -> str | None:
        return missing_folder(TOOLS / "go" / "sarama")


class Kafkajs(ProgramClient):
    name = "kafkajs"
    command = ("node", str(HERE / "js" / "interop.js"))

    @property
    def env(self) -> dict[str, str]:
        return super().env | {"NODE_PATH": str(TOOLS / "js" / "node_modules")}

    def missing(self) -> str | None:
        return missing_program("node") or missing_folder(TOOLS / "js" / "node_modules")

    def can_write(self, record: Record) -> bool:
        return all(value is not None for _, value in record.headers)


def _encode(record: Record) -> dict[str, object]:
    return {
        "acks": record.acks,
        "codec": record.codec,
        "partition": record.partition,
        "timestamp_ms": record.timestamp_ms,
        "key": _to_base64(record.key),
        "value": _to_base64(record.value),
        "headers": [[name, _to_base64(value)] for name, value in record.headers],
    }


def _decode(line: bytes) -> Fetched:
    fields = json.loads(line)
    return Fetched(
        topic=fields["topic"],
        partition=fields["partition"],
        offset=fields["offset"],
        timestamp_ms=fields["timestamp_ms"],
        key=_from_base64(fields["key"]),
        value=_from_base64(fields["value"]),
        headers=tuple((name, _from_base64(value)) for name, value in fields["headers"]),
    )


def _to_base64(data: bytes | None) -> str | None:
    return None if data is None else base64.b64encode(data).decode()


def _from_base64(text: str | None) -> bytes | None:
    return None if text is None else base64.b64decode(text, validate=True)
