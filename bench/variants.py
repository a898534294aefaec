"""Compares variants of Blumfeld. Each round gives every variant a new cluster, in a rotating order."""

import argparse
from collections import defaultdict
from collections.abc import Mapping
from statistics import median

import clusters
import toolchain
from clusters import Servers
from turns import in_turn
from workloads import ORDINARY, silence_after_kill_s

#: The kind of servers, and their settings.
Variant = tuple[type[Servers], dict[str, str]]
KILL = "kill"


def new_parser(description: str | None, default_loads: str) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("--rounds", type=int, default=6)
    parser.add_argument("--duration", type=float, default=5, help="seconds for each load")
    loads = [*(each.name for each in ORDINARY), KILL]
    parser.add_argument("--loads", nargs="+", choices=loads, default=default_loads.split())
    return parser


def compare(variants: Mapping[str, Variant], options: argparse.Namespace) -> None:
    """Print the median and the range of each figure."""
    toolchain.provide(with_kafka=False, with_librdkafka=False)
    found: dict[str, dict[str, list[float]]] = defaultdict(lambda: defaultdict(list))
    for number in range(options.rounds):
        for name, (kind, settings) in in_turn(variants.items(), number):
            print(f"round {number + 1}: {name}", flush=True)
            with clusters.servers(kind, settings=settings) as cluster:
                for workload in (each for each in ORDINARY if each.name in options.loads):
                    for figure, value in workload.run(cluster, options.duration).items():
                        found[f"{workload.name} {figure}"][name].append(value)
                if KILL in options.loads:
                    found["killed leader silence_s"][name].append(silence_after_kill_s(cluster))
    for figure, by_variant in found.items():
        print(figure)
        for name, values in by_variant.items():
            print(f"  {name:14}{median(values):12,.2f}  ({min(values):,.2f} to {max(values):,.2f})")
