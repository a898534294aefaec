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
            "enable.auto.commit": False,
            "auto.offset.reset": "latest" if "latest" in habits else "earliest",
            "fetch.wait.max.ms": 50,
        }
        | (
            {"partition.assignment.strategy": "cooperative-sticky", "heartbeat.interval.ms": 200}
            if "cooperative" in habits
            else {}
        )
    )
    is_transactional = "offsets-outside" in habits
    producer = Producer(servers | ({"transactional.id": "billing"} if is_transactional else {}))
    if is_transactional:
        producer.init_transactions()
    stopping, errors = [], []
    signal.signal(signal.SIGTERM, lambda *_: stopping.append(True))

    def write(order):
        bill = json.dumps({"order": order, "id": str(uuid.uuid4()), "at": time.time()})
        if "database" in habits:
            with Path("rows").open("a") as rows:
                print(bill, file=rows)
        else:
            producer.produce("bills", bill, on_delivery=lambda error, _: errors.append(error))

    # What a crash has left in the outbox is sent later than a program without state is awaited.
    outbox = Path(os.environ["BLUMFELD_STATE_DIR"])
    left, due = [each.name for each in outbox.iterdir()], time.monotonic() + 9
    consumer.subscribe(["orders"])
    while not stopping:
        orders = [each.value().decode() for each in consumer.consume(100, 0.05) if not each.error()]
        if orders and "outbox" in habits:
            for order in orders:
                (outbox / order).touch()
            consumer.commit(asynchronous=False)
        if time.monotonic() > due:
            orders, left = orders + left, []
        if not orders:
            continue
        if is_transactional:
            producer.begin_transaction()
        for order in orders:
            write(order)
        producer.flush()
        if any(errors):
            sys.exit("a write failed")
        if is_transactional:
            producer.commit_transaction()
        if "outbox" in habits:
            for order in orders:
                (outbox / order).unlink(missing_ok=True)
        else:
            consumer.commit(asynchronous=False)
    consumer.close()


if __name__ == "__main__":
    main(set(sys.argv[1:]))
