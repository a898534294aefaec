"""Writes one bill for each order, however often this program is killed and started again.

The bills and the consumer's position are committed in one transaction. Read the bills with
`blumfeld consume bills --from beginning -e`.
"""

import os

from blumfeld.sync import Consumer, Producer

#: The program ends when no order has arrived for this long.
IDLE_MS = 10_000

servers = os.environ.get("KAFKA_BOOTSTRAP_SERVERS", "127.0.0.1:19092,127.0.0.1:19093,127.0.0.1:19094")
settings = {"bootstrap.servers": servers}
reading = {
    "group.id": "billing",
    # A restarted program replaces the killed member at once, instead of waiting for its session to expire.
    "group.instance.id": "billing-1",
    # Only the transaction may commit offsets.
    "enable.auto.commit": "false",
}

# A new producer with this id aborts the transaction that its predecessor left open.
with Producer(settings, transactional_id="billing-1") as producer, Consumer(settings | reading) as consumer:
    # This raises if the cluster is unreachable, which `poll` would not distinguish from a lack of orders.
    consumer.partitions_for("orders", timeout_ms=IDLE_MS)
    consumer.subscribe("orders")
    while orders := consumer.poll(IDLE_MS):
        with producer.transaction():
            for order in orders:
                producer.send("bills", b"a bill for " + (order.value or b""), key=order.key)
            producer.send_offsets(consumer.consumed(), consumer.group_metadata)
        print(f"billed {len(orders)} orders", flush=True)
