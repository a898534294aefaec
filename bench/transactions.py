"""Measures transactions of 100 records over three partitions, with one producer and with fifty concurrent ones.

    python bench/transactions.py                                   start three nodes, measure, stop them
    python bench/transactions.py --bootstrap 127.0.0.1:9092,...    measure a running cluster

`make -C bench PICK=transactions` compares the same with Apache Kafka. The topic has three replicas.
A transaction is timed from its begin to the response to its commit.
"""

import argparse
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from statistics import median, quantiles

import load
from confluent_kafka import Producer
from local import local_cluster
from results import Figures, glance

PORT = 21192
PARTITIONS = 3
RECORDS = 100
VALUE = b"x" * 100
PRODUCERS = (1, 50)
_TIMEOUT_S = 60


def measure(bootstrap: str, topic: str, producers: int, seconds: float) -> Figures:
    """Let each producer commit transactions in a loop. Raises KafkaException if one fails."""
    with ThreadPoolExecutor(producers) as threads:
        ready = list(threads.map(lambda _: _ready_producer(bootstrap, topic), range(producers)))
        started_s = time.perf_counter()
        times = threads.map(partial(_commit_until, topic=topic, end_s=started_s + seconds), ready)
        took_ms = [each for of_producer in times for each in of_producer]
        return {
            "transactions_s": len(took_ms) / (time.perf_counter() - started_s),
            "committed_p50_ms": median(took_ms),
            "committed_p99_ms": quantiles(took_ms, n=100, method="inclusive")[98],
        }


def _ready_producer(bootstrap: str, topic: str) -> Producer:
    """Return a producer that has already opened all the connections it needs."""
    producer = Producer(
        {"bootstrap.servers": bootstrap, "transactional.id": str(uuid.uuid4()), "linger.ms": 5, "log_level": 0}
    )
    producer.init_transactions(_TIMEOUT_S)
    _commit(producer, topic)
    return producer


def _commit_until(producer: Producer, topic: str, end_s: float) -> list[float]:
    """Commit transactions until `end_s`, and return the duration of each in milliseconds."""
    took_ms = []
    while (started_s := time.perf_counter()) < end_s:
        _commit(producer, topic)
        took_ms.append((time.perf_counter() - started_s) * 1000)
    return took_ms


def _commit(producer: Producer, topic: str) -> None:
    producer.begin_transaction()
    for number in range(RECORDS):
        producer.produce(topic, VALUE, partition=number % PARTITIONS)
    producer.commit_transaction(_TIMEOUT_S)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--bootstrap", help="measure this cluster")
    parser.add_argument("--seconds", type=float, default=10.0, help="for each number of producers")
    options = parser.parse_args()
    with ExitStack() as stack:
        bootstrap = options.bootstrap or stack.enter_context(local_cluster(PORT)).bootstrap
        for producers in PRODUCERS:
            with load.topic(bootstrap, PARTITIONS) as topic:
                print(f"{producers:3} producers: {glance(measure(bootstrap, topic, producers, options.seconds))}")


if __name__ == "__main__":
    main()
