"""A long-running JVM that runs Java programs one at a time, because most take less time than JVM startup.

The JVM exits when the test process closes its standard input.
"""

import base64
import json
import subprocess
import threading
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cache
from pathlib import Path

TOOLS = Path(__file__).parents[2] / ".tools"
KAFKA = TOOLS / "kafka-4.3.1"
NEWEST_KAFKA = TOOLS / "kafka-4.4.0"

#: Short-lived Java programs need neither the optimizing compiler nor a parallel garbage collector.
JAVA = (
    "java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx400m",
    "-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-Dorg.slf4j.simpleLogger.showThreadName=false",
    "-cp", f"{KAFKA}/*:{KAFKA}/classes",
)  # fmt: skip


@dataclass(frozen=True, slots=True)
class ProgramResult:
    """The exit code and output of a program."""

    code: int
    output: bytes
    errors: bytes


def _start() -> "subprocess.Popen[bytes]":
    return subprocess.Popen([*JAVA, "Mains"], stdin=subprocess.PIPE, stdout=subprocess.PIPE)


class Jvm:
    def __init__(self) -> None:
        self._process = _start()
        self._lock = threading.Lock()

    def run(self, name: str, *arguments: str, stdin: bytes, variables: Mapping[str, str]) -> ProgramResult:
        """Run the main method of class `name`. The exit code is 124 if it times out."""
        request = {
            "name": name,
            "arguments": arguments,
            "input": base64.b64encode(stdin).decode(),
            "variables": dict(variables),
        }
        assert self._process.stdin is not None
        assert self._process.stdout is not None
        with self._lock:
            self._process.stdin.write(json.dumps(request).encode() + b"\n")
            self._process.stdin.flush()
            line = self._process.stdout.readline()
            if not line:
                self._process = _start()
                raise RuntimeError(f"{name} {' '.join(arguments)} made the JVM exit")
        response = json.loads(line)
        return ProgramResult(
            response["code"], base64.b64decode(response["output"]), base64.b64decode(response["errors"])
        )


@cache
def shared_jvm() -> Jvm:
    return Jvm()
