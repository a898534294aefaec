"""Compares the CPU time of `blumfeld produce` and `consume` with kcat's, and of first sends with confluent-kafka's.

    python bench/commands.py                                start a node of this checkout, measure, stop it
    python bench/commands.py --bootstrap 127.0.0.1:9092     measure on a running cluster
    python bench/commands.py --pick start --old PYTHON      compare the start of commands with another checkout's

A line has a UUID as its key and about 115 B of JSON, and a topic has 3 partitions, or 6 for `consume`. The CSV
file has the same fields. Its peer is `blumfeld produce` with the lines, as kcat reads no CSV. A command's time includes
its start, and all its threads. Ours and the peer take turns, in alternating order.
"""

import argparse
import json
import os
import random
import resource
import subprocess
import sys
import tempfile
import time
import uuid
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from pathlib import Path
from statistics import median

import confluent_kafka
from clients import fresh_topic
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic
from local import BLUMFELD, given_or_one_node
from turns import in_turn

PORT = 22440
PARTITIONS = 3
READ_PARTITIONS = 6
CITIES = ("Prague", "Oslo", "São Paulo", "Kraków", "Lyon", "Manchester")
#: A name, and the functions that return our CPU time and the peer's.
Row = tuple[str, Callable[[], float], Callable[[], float]]


def write_files(directory: Path, count: int) -> tuple[Path, Path]:
    """Return a file of keyed lines, and a CSV file."""
    lines, table, rng = directory / "orders.txt", directory / "orders.csv", random.Random(count)
    with lines.open("w", encoding="utf-8") as keyed, table.open("w", encoding="utf-8") as csv:
        csv.write("id,customer,city,cents,status\n")
        for _ in range(count):
            order = {
                "id": str(uuid.UUID(int=rng.getrandbits(128))),
                "customer": f"c{rng.randrange(10**5)}",
                "city": rng.choice(CITIES),
                "cents": str(rng.randrange(10**5)),
                "status": rng.choice(("new", "paid", "sent")),
            }
            keyed.write(f"{order['id']}|{json.dumps(order, ensure_ascii=False, separators=(',', ':'))}\n")
            csv.write(",".join(order.values()) + "\n")
    return lines, table


def cpu_s(command: Sequence[str], source: Path | None = None) -> float:
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    with open(source or os.devnull, "rb") as given:
        subprocess.run(command, stdin=given, stdout=subprocess.DEVNULL, check=True, timeout=600)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def command_rows(bootstrap: str, count: int) -> Iterator[Row]:
    def ours(*words: str, source: Path | None = None) -> Callable[[], float]:
        return partial(cpu_s, [*BLUMFELD, *words, "-q", "-b", bootstrap], source)

    def kcat(*words: str, source: Path | None = None) -> Callable[[], float]:
        return partial(cpu_s, ["kcat", "-q", "-b", bootstrap, *words], source)

    with tempfile.TemporaryDirectory() as directory:
        lines, table = write_files(Path(directory), count)
        with fresh_topic(bootstrap, PARTITIONS) as topic:
            piped, peer = ours("produce", topic, "-k", "|", source=lines), kcat("-P", "-t", topic, "-K|", source=lines)
            from_file = ours("produce", topic, "-k", "|", "--file", str(lines))
            from_csv = ours("produce", topic, "--format", "csv", "--key-field", "id", "--file", str(table))
            yield "produce", piped, peer
            yield "produce --file", from_file, peer
            yield "produce --file CSV", from_csv, from_file
        with fresh_topic(bootstrap, READ_PARTITIONS) as topic:
            kcat("-P", "-t", topic, "-K|", source=lines)()
            read, peer_read = ("consume", topic, "--from", "beginning", "-e"), ("-C", "-t", topic, "-e")
            keyed = "-f", r"%k|%s\n"
            yield "consume", ours(*read), kcat(*peer_read)
            yield "consume -f", ours(*read, *keyed), kcat(*peer_read, *keyed)
            yield "consume --json", ours(*read, "--json"), kcat(*peer_read, "-J")


def start_rows(old: str, bootstrap: str, _size: int) -> Iterator[Row]:
    with fresh_topic(bootstrap, READ_PARTITIONS) as topic, tempfile.NamedTemporaryFile() as line:
        Path(line.name).write_text("x\n")
        for words in (
            ("produce", topic, "-q"),
            ("consume", topic, "-q", "--from", "beginning", "-e"),
            ("topic", "list"),
        ):
            ours, peer = (
                partial(cpu_s, [*command, *words, "-b", bootstrap], Path(line.name))
                for command in (BLUMFELD, (old, "-P", "-m", "blumfeld"))
            )
            yield f"start {words[0]}", ours, peer


def first_sends(bootstrap: str, client: str, topics: Sequence[str]) -> float:
    """Return the CPU time of a new producer that writes one record to each topic."""
    from client.sync import Producer

    started_s = time.process_time()
    if client == "blumfeld":
        with Producer(bootstrap_servers=bootstrap) as producer:
            for topic in topics:
                producer.send(topic, b"x")
    else:
        peer = confluent_kafka.Producer({"bootstrap.servers": bootstrap})
        for topic in topics:
            peer.produce(topic, b"x")
        assert not peer.flush(120)
    return time.process_time() - started_s


def topic_rows(bootstrap: str, count: int) -> Iterator[Row]:
    def measure(client: str) -> float:
        command = [sys.executable, sys.argv[0], "--bootstrap", bootstrap, "--work", client, *topics]
        return float(subprocess.run(command, check=True, stdout=subprocess.PIPE, timeout=600).stdout)

    prefix, admin = uuid.uuid4().hex[:8], AdminClient({"bootstrap.servers": bootstrap})
    topics = [f"bench-{prefix}-{number}" for number in range(count)]
    for future in admin.create_topics([NewTopic(topic, PARTITIONS, 1) for topic in topics]).values():
        future.result(120)
    try:
        yield "first sends", partial(measure, "blumfeld"), partial(measure, "confluent-kafka")
    finally:
        for future in admin.delete_topics(topics).values():
            future.result(120)


def compare(bootstrap: str, given: argparse.Namespace) -> None:
    print(f"CPU seconds, medians of {given.runs} runs\n{'':<20}{'size':>10}{'ours':>7}{'peer':>7}  ratio (range)")
    starts = partial(start_rows, given.old), [1] if given.old else []
    for rows, sizes in (starts, (command_rows, given.lines), (topic_rows, given.topics)):
        for size in sizes:
            for name, ours, peer in rows(bootstrap, size):
                if not name.startswith(given.pick):
                    continue
                runs = [{each: each() for each in in_turn((ours, peer), number)} for number in range(given.runs)]
                ratios = [run[ours] / run[peer] for run in runs]
                own_s, peer_s = (median(run[each] for run in runs) for each in (ours, peer))
                spread = f"{median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})"
                print(f"{name:<20}{size:>10,}{own_s:>7.2f}{peer_s:>7.2f}  {spread}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--bootstrap")
    parser.add_argument("--work", nargs="+", help=argparse.SUPPRESS)
    parser.add_argument("--lines", type=int, nargs="*", default=[100_000, 1_000_000])
    parser.add_argument("--topics", type=int, nargs="*", default=[50, 500])
    parser.add_argument("--pick", default="", help="measure only the rows whose names begin with this")
    parser.add_argument("--old", help="a Python in which another release is installed")
    parser.add_argument("--runs", type=int, default=3)
    given = parser.parse_args()
    if given.work:
        print(first_sends(given.bootstrap, given.work[0], given.work[1:]))
    else:
        with given_or_one_node(given.bootstrap, PORT) as bootstrap:
            compare(bootstrap, given)


if __name__ == "__main__":
    main()
