"""Measures `blumfeld apply` with 1,000 topics, 200 services and 200 subjects on three secured nodes.

    python bench/apply.py             that size, and a tenth of it
    python bench/apply.py 1 3         these multiples of it

Each size has a new cluster. The times are those of the whole command.
"""

import json
import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import yaml

from blumfeld.testing import local_cluster


def write_file(directory: Path, scale: float) -> Path:
    topics, others = range(round(1000 * scale)), range(round(200 * scale))
    for each in others:
        schema = {"type": "record", "name": f"Event{each}", "fields": [{"name": "id", "type": "long"}]}
        (directory / f"{each}.avsc").write_text(json.dumps(schema))
    content = {
        "topics": {
            f"topic-{each}": {"partitions": 1, "replicas": 3, "configs": {"retention.ms": 10**9}} for each in topics
        },
        "services": {
            f"service-{each}": {
                "write": [f"topic-{each}"],
                "read": [f"topic-{each + 1}", "shared-*"],
                "groups": [f"service-{each}"],
                "quotas": {"producer_byte_rate": "10M"},
                "password": {"variable": "PASSWORD"},
            }
            for each in others
        },
        "subjects": {f"topic-{each}-value": {"compatibility": "FULL", "schemas": f"{each}.avsc"} for each in others},
    }
    (file := directory / "blumfeld.yaml").write_text(yaml.safe_dump(content))
    return file


def main() -> None:
    print(f"{'topics':>7} {'first apply':>12} {'--check':>8}")
    for scale in map(float, sys.argv[1:] or (0.1, 1)):
        with tempfile.TemporaryDirectory() as directory, local_cluster(secure=True) as cluster:
            command = [
                sys.executable,
                "-m",
                "blumfeld",
                "apply",
                "--timeout=2m",
                str(write_file(Path(directory), scale)),
            ]
            variables, times_s = os.environ | cluster.environment | {"PASSWORD": "a password"}, []
            for options in ((), ("--check",)):
                started_s = time.perf_counter()
                subprocess.run([*command, *options], env=variables, stdout=subprocess.DEVNULL, check=True)
                times_s.append(time.perf_counter() - started_s)
            print(f"{round(1000 * scale):7,} {times_s[0]:10.1f} s {times_s[1]:6.1f} s")


if __name__ == "__main__":
    main()
