"""`make soak`: runs rounds and workers on three nodes that fail in turn. Fails if anything is lost or still grows."""

import argparse
import json
import os
import re
import shutil
import signal
import sys
import tempfile
import time
from contextlib import ExitStack, closing
from dataclasses import replace
from itertools import cycle, product
from pathlib import Path

from cluster.config.properties import parse_assignments
from testkit.local.cluster import load, secure
from testkit.local.free_ports import free_ports
from tests.e2e.harness import blumfeld, check_logs
from tests.e2e.security.secured import lay_out
from tests.soak.census import census
from tests.soak.failures import Failures, own_disks
from tests.soak.figures import Figures
from tests.soak.rounds import SETTINGS, Rounds
from tests.soak.verdict import container_trends, trends
from tests.soak.workers import Workers

#: Rounds start at most this often, so that the amount of unexpired state does not follow the machine's speed.
PERIOD_S = 3.0
#: Node 1 runs until the last census, because a restart would hide what it has leaked.
FAILING_NODES = (2, 3)
#: Each election has two candidates.
ELECTIONS_MAX = 20
#: A census of all containers takes seconds, so a run has only this many, all after its warm-up.
CENSUSES = 9


def soak(directory, minutes, fail_every_s, settings):
    """Return the sample of each round, the censuses, and the workers' ledger."""
    os.environ |= census.variables(directory)
    cluster = lay_out(directory, {"PLAINTEXT": "PLAINTEXT", "USERS": "SASL_SSL"}, settings)
    secure(cluster.local)
    with ExitStack() as stack:
        disks = stack.enter_context(own_disks(cluster.local))
        stack.callback(blumfeld, "down", "--dir", str(directory))
        servers = ("--tiered", "--faults", f"--metrics-port={free_ports(3)}")
        output = blumfeld("up", "--detach", "--dir", str(directory), *servers).stdout
        cluster = replace(cluster, local=load(directory))
        failures = Failures(cluster, disks)
        elect_lasting_controller(cluster, failures)
        rounds = stack.enter_context(closing(Rounds(cluster, re.search(r"console: (\S+)", output)[1])))
        workers = stack.enter_context(closing(Workers(cluster)))
        rounds.run(0)
        print("filling the controllers' history of metadata ...", flush=True)
        rounds.fill_metadata_log()
        print(f"running rounds for {minutes:g} minutes ...", flush=True)
        figures = Figures(cluster.local, {name: each.pid for name, each in workers.processes.items()})
        samples, censuses = run_rounds(cluster, failures, rounds, figures, 60 * minutes, fail_every_s)
        (directory / "censuses.json").write_text(json.dumps(censuses))
        print("cutting the power of all nodes ...", flush=True)
        failures.cut_power(*disks)
        rounds.run(len(samples) + 1)
        return samples, censuses, workers.finish()


def elect_lasting_controller(cluster, failures):
    """The active controller needs twice the CPU time of the others, so a later election would look like growth."""
    for _ in range(ELECTIONS_MAX):
        if (node_id := cluster.active_controller()) not in FAILING_NODES:
            return
        print(f"killing node {node_id}, so that node 1 can become the active controller", flush=True)
        failures.kill(node_id)
    raise AssertionError(f"node 1 has won none of {ELECTIONS_MAX} elections")


def run_rounds(cluster, failures, rounds, figures, duration_s, fail_every_s):
    samples, censuses, schedule = [], [], cycle(product((failures.cut_power, failures.kill), FAILING_NODES))
    census_s, failure_s = time.monotonic() + duration_s / 2, time.monotonic() + fail_every_s
    while True:
        started_s = time.monotonic()
        rounds.run(len(samples) + 1)
        time.sleep(max(0, started_s + PERIOD_S - time.monotonic()))
        samples.append(figures.take())
        if time.monotonic() >= census_s:
            censuses.append(figures.count_containers())
            print(f"{time.strftime('%H:%M:%S')}  census {len(censuses)} of {CENSUSES}", flush=True)
            if len(censuses) == CENSUSES:
                return samples, censuses
            # Only rounds make a leak grow, so a slow census must not take their time.
            census_s = time.monotonic() + duration_s / 2 / (CENSUSES - 1)
        if time.monotonic() >= failure_s:
            (fail, node_id), failure_s = next(schedule), time.monotonic() + fail_every_s
            print(f"{time.strftime('%H:%M:%S')}  node {node_id}, round {len(samples)}: {fail.__name__}", flush=True)
            fail(node_id)
            figures.follow(cluster.node(node_id))
            # A long run outlasts the rotation of the logs.
            check_logs(cluster.local.directory)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--minutes", type=float, required=True, help="the first half is the warm-up")
    parser.add_argument("--fail-every", type=float, default=180, metavar="SECONDS", help="default: %(default)s")
    parser.add_argument("--set", action="append", default=[], metavar="KEY=VALUE", help="a setting of the nodes")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    directory = Path(tempfile.mkdtemp(prefix="blumfeld-soak-"))
    print(f"the cluster is in {directory}, which is kept after a failure", flush=True)
    settings = {key: str(value) for key, value in SETTINGS.items()} | parse_assignments(options.set)
    samples, censuses, ledger = soak(directory, options.minutes, options.fail_every, settings)
    containers = container_trends(censuses, len(samples))
    found = trends(samples) + [each for each in containers if each.is_rising]
    for trend in found:
        levels = "".join(f"{level:9.1f}" for level in trend.levels)
        remark = "  GROWS" if trend.is_growing else f"  of at most {trend.limit:.0f}" * trend.is_rising
        print(f"{trend.subject:48} {trend.quantity:26}{levels}{remark}")
    growing = sum(trend.is_growing for trend in found)
    judged = f"{len(samples[0])} figures and {len(containers)} containers"
    print(f"{growing} of {judged} still grow in the second half of {len(samples)} rounds")
    print(f"the workers: {ledger}")
    check_logs(directory)
    if growing or not ledger.is_correct:
        return 1
    shutil.rmtree(directory)
    return 0


if __name__ == "__main__":
    sys.exit(main())
