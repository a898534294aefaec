"""A confluent-kafka program that copies `orders` to `bills`. It is right unless its arguments name a wrong habit."""

import json
import os
import signal
import sys
import time
import uuid
from pathlib import Path

from confluent_kafka import Consumer, Producer


def main(habits):
    servers = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
    consumer = Consumer(
        servers
        | {
            "group.id": "billing",
            "group.protocol": "consumer" if "new-protocol" in habits else "classic",
            "enable.auto.commit": "auto-commit" in habits,
            "auto.offset.reset": "latest" if "latest" in habits else "earliest",
            "isolation.level": "read_uncommitted" if "uncommitted" in habits else "read_committed",
        }
        | ({"partition.assignment.strategy": "cooperative-sticky"} if "cooperative" in habits else {})
    )
    is_transactional = "transactions" in habits
    name = str(uuid.uuid4()) if "random-id" in habits else "billing"
    producer = Producer(servers | ({"transactional.id": name} if is_transactional else {}))
    if is_transactional:
        producer.init_transactions()
    stopping, errors = [], []
    signal.signal(signal.SIGTERM, lambda *_: stopping.append(True))

    def write(order):
        bill = json.dumps({"order": order.value().decode(), "id": str(uuid.uuid4()), "at": time.time()})
        if "database" in habits:
            time.sleep(0.02)
            with Path("rows").open("a") as rows:
                print(bill, file=rows)
        else:
            producer.produce("bills", bill, on_delivery=lambda error, _: errors.append(error))

    consumer.subscribe(["orders"])
    while not stopping:
        if not (orders := [each for each in consumer.consume(100, 0.05) if not each.error()]):
            continue
        if "commit-first" in habits:
            consumer.commit(asynchronous=False)
        if is_transactional:
            producer.begin_transaction()
        for order in orders:
            write(order)
        producer.flush(1 if "flush-timeout" in habits else -1)
        if any(errors) and "ignore-errors" not in habits:
            sys.exit("a write failed")
        if is_transactional and "offsets-outside" not in habits:
            positions = consumer.position(consumer.assignment())
            producer.send_offsets_to_transaction(positions, consumer.consumer_group_metadata())
            producer.commit_transaction()
            continue
        if is_transactional:
            producer.commit_transaction()
        if not habits & {"commit-first", "auto-commit"}:
            consumer.commit(asynchronous=False)
    consumer.close()


if __name__ == "__main__":
    main(set(sys.argv[1:]))
