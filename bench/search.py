"""Measures how fast `blumfeld consume` searches: `python bench/search.py [RECORDS]`.

It loads JSON records of 200 bytes into a temporary node. The rates count the command's processor time, with its start.
"""

import json
import os
import statistics
import subprocess
import sys
from pathlib import Path

COMMAND = os.environ.get("BENCH_COMMAND") or str(Path(sys.executable).with_name("blumfeld"))
ROUNDS = 3
SEARCHES = (
    ("--exact-key", "order-19"),
    ("--grep", "order-19x"),
    ("--field", "cents=-1"),
    ("--where", "@.value.status != 'paid' && @.value.cents > 9990"),
    ("--count-by", "status"),
)


def load(topic, records):
    subprocess.run([COMMAND, "topic", "create", topic, "-p", "3"], check=True, stdout=subprocess.DEVNULL)
    with subprocess.Popen([COMMAND, "produce", topic, "-q", "-k", "|"], stdin=subprocess.PIPE, text=True) as producer:
        for number in range(records):
            order = {"id": number, "status": "paid" if number % 50 else "failed", "cents": number * 37 % 10_000}
            order |= {
                "customer": {"id": number % 9973, "city": "Bonn"},
                "items": [{"sku": "A7", "count": 2}],
                "note": "",
            }
            order["note"] = "x" * (200 - len(json.dumps(order)))
            producer.stdin.write(f"order-{number}|{json.dumps(order)}\n")
    assert producer.returncode == 0


def search(topic, options):
    """Return the processor time in seconds, and the peak memory in MiB."""
    process = subprocess.Popen([COMMAND, "consume", topic, "--until", "end", "-q", *options], stdout=subprocess.DEVNULL)
    _, status, usage = os.wait4(process.pid, 0)
    assert status == 0
    return usage.ru_utime + usage.ru_stime, usage.ru_maxrss / (2**20 if sys.platform == "darwin" else 2**10)


def measure(records):
    load("large", records)
    load("small", records // 10)
    print("| Search | Records a second | MiB, for all records | MiB, for a tenth |\n|---|--:|--:|--:|")
    for options in SEARCHES:
        seconds, sizes = zip(*(search("large", options) for _ in range(ROUNDS)), strict=True)
        rate = round(records / statistics.median(seconds), -3)
        print(f"| `{options[0]}` | {rate:,.0f} | {max(sizes):.0f} | {search('small', options)[1]:.0f} |", flush=True)


if __name__ == "__main__":
    if sys.argv[1:2] == ["--in-cluster"]:
        measure(int(sys.argv[2]) if sys.argv[2:] else 1_000_000)
    else:
        sys.exit(
            subprocess.call([COMMAND, "run", "-n", "1", "--", sys.executable, __file__, "--in-cluster", *sys.argv[1:]])
        )
