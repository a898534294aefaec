"""Measures what watching a cluster costs: its throughput alone, and with an open console and a scrape every 5 s.

    python bench/observed.py [--rounds N] [--no-browser]

The page runs in Chromium on the same machine, which needs the playwright of `make console`. With --no-browser the
script only sends the page's requests, as if the browser ran elsewhere.
"""

import argparse
import shutil
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from statistics import median
from urllib.request import urlopen

import load
from load import Records
from local import local_cluster

PORT, CONSOLE_PORT, METRICS_PORT = 21092, 21080, 21404
PARTITIONS = 6
RECORDS = Records(3_000_000, 100)
SETTINGS = {"linger.ms": 5, "batch.size": 16_384}
CONSOLE = f"http://127.0.0.1:{CONSOLE_PORT}/"


@contextmanager
def requesting(url: Callable[[], str], interval_s: float) -> Iterator[None]:
    """Request a URL now, and then at an interval while the block runs."""
    done = threading.Event()

    def request() -> None:
        with urlopen(url(), timeout=30) as response:
            response.read()

    def repeat() -> None:
        while not done.wait(interval_s):
            request()

    request()
    thread = threading.Thread(target=repeat)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()


@contextmanager
def open_page() -> Iterator[None]:
    from playwright.sync_api import sync_playwright

    with sync_playwright() as driver:
        page = driver.chromium.launch(executable_path=shutil.which("chromium"), args=["--disable-gpu"]).new_page()
        page.goto(CONSOLE)
        page.wait_for_selector("#lag svg")
        yield


def records_per_second(*, observed: bool, with_browser: bool) -> float:
    options = (f"--console-port={CONSOLE_PORT}", *([f"--metrics-port={METRICS_PORT}"] if observed else []))
    with local_cluster(PORT, *options) as cluster, ExitStack() as stack:
        topic = stack.enter_context(load.topic(cluster.bootstrap, PARTITIONS))
        if observed:
            targets = [f"{METRICS_PORT + number}/metrics" for number in range(3)] + [f"{METRICS_PORT}/metrics/cluster"]
            for target in targets:
                stack.enter_context(requesting(partial("http://127.0.0.1:{}".format, target), 5.0))
            requests = requesting(lambda: f"{CONSOLE}api/overview?since_ms={int(time.time() - 1) * 1000}", 1.0)
            stack.enter_context(open_page() if with_browser else requests)
        load.produce(cluster.bootstrap, topic, PARTITIONS, Records(RECORDS.count // 4, RECORDS.size), SETTINGS)
        return RECORDS.count / load.produce(cluster.bootstrap, topic, PARTITIONS, RECORDS, SETTINGS)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=7)
    parser.add_argument("--no-browser", action="store_true")
    options = parser.parse_args()
    ratios = []
    for number in range(options.rounds):
        order = (False, True) if number % 2 else (True, False)
        rates = {each: records_per_second(observed=each, with_browser=not options.no_browser) for each in order}
        ratios.append(rates[True] / rates[False])
        print(f"alone {rates[False]:,.0f} records/s, observed {rates[True]:,.0f}", flush=True)
    print(f"observed / alone: {median(ratios):.3f} ({min(ratios):.3f} to {max(ratios):.3f})")


if __name__ == "__main__":
    main()
