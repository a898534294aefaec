"""Runs Apache Kafka's Java producer through the class behind kafka-producer-perf-test."""

import re
import subprocess

import toolchain
from load import Records

_TIMEOUT_S = 120
_TOOLS = ("java", "-Xmx512m", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-cp", f"{toolchain.KAFKA}/*")
_SENT = re.compile(r"^(\d+) records sent, ([\d.]+) records/sec", re.MULTILINE)
#: The settings that users tune first. The defaults send far smaller batches.
_BATCHED = ("acks=all", "linger.ms=5", "batch.size=1000000", "buffer.memory=100000000")


def produce(bootstrap: str, topic: str, records: Records) -> float:
    """Return the seconds until all `records` are acknowledged with acks=all."""
    text = _run(
        "ProducerPerformance", "--bootstrap-server", bootstrap, "--topic", topic, "--num-records", str(records.count),
        "--record-size", str(records.size), "--throughput", "-1", "--command-property", *_BATCHED,
    )  # fmt: skip
    lines = _SENT.findall(text)
    if not lines or int(lines[-1][0]) != records.count:
        raise RuntimeError(f"kafka-producer-perf-test says: {text[-1000:]}")
    return records.count / float(lines[-1][1])


def _run(tool: str, *arguments: str) -> str:
    command = [*_TOOLS, f"org.apache.kafka.tools.{tool}", *arguments]
    finished = subprocess.run(command, capture_output=True, text=True, timeout=_TIMEOUT_S, check=False)
    if finished.returncode:
        raise RuntimeError(f"{tool} says: {(finished.stdout + finished.stderr)[-1000:]}")
    return finished.stdout
