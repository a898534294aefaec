"""Compares Blumfeld's own HTTP/2 with grpcio between nodes, and optionally with another installed release.

Each round gives every variant a new cluster in turn. Each figure is the median of the rounds.
"""

import argparse
from collections import defaultdict
from statistics import median

import clusters
import toolchain
from clusters import BlumfeldServers, Servers
from workloads import ORDINARY, silence_after_kill_s

WORKLOADS = [each for each in ORDINARY if each.name in ("app-200b", "app-2kb", "app-1-caller")]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--duration", type=float, default=5, help="seconds for each load")
    parser.add_argument("--beside", metavar="COMMAND", help="the blumfeld command of another release")
    options = parser.parse_args()

    variants: dict[str, tuple[type[Servers], dict[str, str]]]
    variants = {name: (BlumfeldServers, {"blumfeld.node.transport": name}) for name in ("builtin", "grpcio")}
    if options.beside:
        variants["other release"] = (clusters.servers_of([options.beside]), {})
    toolchain.provide(with_kafka=False, with_librdkafka=False)
    found: dict[str, dict[str, list[float]]] = defaultdict(lambda: defaultdict(list))
    for number in range(1, options.rounds + 1):
        for name, (kind, settings) in variants.items():
            print(f"round {number}: {name}", flush=True)
            with clusters.servers(kind, settings=settings) as cluster:
                for workload in WORKLOADS:
                    for figure, value in workload.run(cluster, options.duration).items():
                        found[f"{workload.name} {figure}"][name].append(value)
                found["killed leader silence_s"][name].append(silence_after_kill_s(cluster))
    for figure, by_variant in found.items():
        print(figure)
        for name, values in by_variant.items():
            print(f"  {name:14}{median(values):12,.2f}  ({min(values):,.2f} to {max(values):,.2f})")


if __name__ == "__main__":
    main()
