"""Measures how fast `blumfeld consume` searches: `python bench/search.py [RECORDS]`.

It loads JSON records of 200 bytes into a temporary node. The rates count the command's processor time, with its start.
Then it measures how long the console takes for other requests while it searches.
"""

import json
import os
import statistics
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from itertools import cycle
from pathlib import Path
from urllib.request import Request, urlopen

COMMAND = os.environ.get("BENCH_COMMAND") or str(Path(sys.executable).with_name("blumfeld"))
ROUNDS = 3
SEARCHES = (
    ("--exact-key", "order-19"),
    ("--grep", "order-19x"),
    ("--field", "cents=-1"),
    ("--where", "@.value.status != 'paid' && @.value.cents > 9990"),
    ("--count-by", "status"),
)
CONSOLE_SEARCHES = (
    ("records/find", {"text": "order-19x"}),
    ("records/find", {"where": dict(SEARCHES)["--where"]}),
    ("records/count", {"path": "status"}),
)
OTHER_REQUESTS = ("status", "topics", "topic?name=small", "groups")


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


def ask(url, fields=None):
    body = None if fields is None else json.dumps(fields).encode()
    with urlopen(Request(url, body, {"Content-Type": "application/json"}), timeout=60) as response:
        return json.load(response)


def scan(api, route, fields):
    step = ask(f"{api}/{route}", {"topic": "large", **fields})
    while not step.get("is_done"):
        step = ask(f"{api}/scan/advance", {"scan": step["scan"]})


def response_times_ms(api, route, fields):
    """Return the times of other requests, ten a second, during one search."""
    times, others = [], cycle(OTHER_REQUESTS)
    with ThreadPoolExecutor(1) as pool:
        scanning = pool.submit(scan, api, route, fields)
        while not scanning.done():
            started = time.monotonic()
            ask(f"{api}/{next(others)}")
            times.append((time.monotonic() - started) * 1000)
            time.sleep(0.1)
        scanning.result()
    return times


def measure_console():
    print("\n| The console searches by | Other requests | ms, median | ms, longest |\n|---|--:|--:|--:|")
    with subprocess.Popen([COMMAND, "console", "--port", "0"], stdout=subprocess.PIPE, text=True) as console:
        try:
            api = console.stdout.readline().split()[-1].rstrip("/") + "/api"
            for each in OTHER_REQUESTS:
                ask(f"{api}/{each}")
            for route, fields in CONSOLE_SEARCHES:
                times = [each for _ in range(ROUNDS) for each in response_times_ms(api, route, fields)]
                print(f"| {', '.join(fields)} | {len(times)} | {statistics.median(times):.0f} | {max(times):.0f} |")
        finally:
            console.terminate()


def measure(records):
    load("large", records)
    load("small", records // 10)
    print("| Search | Records a second | MiB, for all records | MiB, for a tenth |\n|---|--:|--:|--:|")
    for options in SEARCHES:
        seconds, sizes = zip(*(search("large", options) for _ in range(ROUNDS)), strict=True)
        rate = round(records / statistics.median(seconds), -3)
        print(f"| `{options[0]}` | {rate:,.0f} | {max(sizes):.0f} | {search('small', options)[1]:.0f} |", flush=True)
    measure_console()


if __name__ == "__main__":
    if sys.argv[1:2] == ["--in-cluster"]:
        measure(int(sys.argv[2]) if sys.argv[2:] else 1_000_000)
    else:
        sys.exit(
            subprocess.call([COMMAND, "run", "-n", "1", "--", sys.executable, __file__, "--in-cluster", *sys.argv[1:]])
        )
