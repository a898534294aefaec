"""`make soak`: runs rounds against three nodes and their servers, and fails if anything still grows afterwards."""

import argparse
import re
import shutil
import signal
import sys
import tempfile
import time
from contextlib import closing
from dataclasses import replace
from pathlib import Path

from cluster.config.properties import parse_assignments
from testkit.local.cluster import load
from testkit.local.free_ports import free_ports
from tests.e2e.harness import blumfeld, check_logs
from tests.e2e.secured import lay_out
from tests.soak.figures import Figures
from tests.soak.rounds import SETTINGS, Rounds
from tests.soak.verdict import trends

#: Rounds start at most this often, so that the amount of unexpired state does not follow the machine's speed.
PERIOD_S = 3.0


def soak(directory, minutes, settings):
    """Return the sample of each round."""
    cluster = lay_out(directory, {"PLAINTEXT": "PLAINTEXT", "USERS": "SASL_PLAINTEXT"}, settings)
    try:
        servers = ("--tiered", "--faults", f"--metrics-port={free_ports(3)}")
        output = blumfeld("up", "--detach", "--dir", str(directory), *servers).stdout
        cluster = replace(cluster, local=load(directory))
        with closing(Rounds(cluster, re.search(r"console: (\S+)", output)[1])) as rounds:
            rounds.run(0)
            print("filling the controllers' history of metadata ...", flush=True)
            rounds.fill_metadata_log()
            print(f"running rounds for {minutes:g} minutes ...", flush=True)
            figures, samples, end_s = Figures(cluster.local), [], time.monotonic() + 60 * minutes
            while (started_s := time.monotonic()) < end_s:
                rounds.run(len(samples) + 1)
                time.sleep(max(0, started_s + PERIOD_S - time.monotonic()))
                samples.append(figures.take())
            return samples
    finally:
        blumfeld("down", "--dir", str(directory))


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--minutes", type=float, required=True, help="the first half is the warm-up")
    parser.add_argument("--set", action="append", default=[], metavar="KEY=VALUE", help="a setting of the nodes")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    directory = Path(tempfile.mkdtemp(prefix="blumfeld-soak-"))
    print(f"the cluster is in {directory}, which is kept after a failure", flush=True)
    settings = {key: str(value) for key, value in SETTINGS.items()} | parse_assignments(options.set)
    samples = soak(directory, options.minutes, settings)
    found = trends(samples)
    for trend in found:
        levels = "".join(f"{level:9.1f}" for level in trend.levels)
        print(f"{trend.subject:24}{trend.quantity:26}{levels}{'  GROWS' * trend.is_growing}")
    growing = sum(trend.is_growing for trend in found)
    print(f"{growing} of {len(found)} figures still grow in the second half of {len(samples)} rounds")
    check_logs(directory)
    if not growing:
        shutil.rmtree(directory)
    return 1 if growing else 0


if __name__ == "__main__":
    sys.exit(main())
