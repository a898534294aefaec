"""Programs for `run --chaos` that do not simply copy a topic. The first argument picks one, and the rest its habits."""

import json
import os
import signal
import subprocess
import sys
import time
from http.client import HTTPConnection, HTTPException
from http.server import BaseHTTPRequestHandler, HTTPServer

from confluent_kafka import Consumer, Producer

SERVERS = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}


def batches(servers=SERVERS):
    """Yield the orders, and commit each batch once the caller has handled it."""
    settings = {"group.id": "billing", "enable.auto.commit": False, "auto.offset.reset": "earliest"}
    consumer = Consumer(servers | settings | {"fetch.wait.max.ms": 50, "heartbeat.interval.ms": 200})
    consumer.subscribe(["orders"])
    while True:
        if orders := [each.value().decode() for each in consumer.consume(100, 0.05) if not each.error()]:
            yield orders
            consumer.commit(asynchronous=False)


def postgres(habits):
    """Insert each batch into PostgreSQL."""
    for orders in batches():
        rows = ", ".join(f"({each})" for each in orders)
        command = ["psql", "-Xq", os.environ["DATABASE_URL"], "-c", f"insert into bills values {rows}"]
        subprocess.run(command, check="ignores-errors" not in habits)


def http(habits):
    """Post each order to an API."""
    for orders in batches():
        for order in orders:
            while True:
                try:
                    connection = HTTPConnection(os.environ["API_URL"].removeprefix("http://"))
                    connection.request("POST", "/bills", order)
                    if connection.getresponse().status == 200 or "ignores-status" in habits:
                        break
                except (OSError, HTTPException):
                    pass
                time.sleep(0.1)


def slow(habits):
    """Wait for a full batch, and store it slowly, with the library's automatic commits."""
    consumer = Consumer(SERVERS | {"group.id": "billing", "auto.offset.reset": "earliest"})
    consumer.subscribe(["orders"])
    while True:
        for each in consumer.consume(100, 0.5):
            if not each.error():
                time.sleep(0.2)
                with open("rows", "ab") as rows:
                    rows.write(each.value() + b"\n")


def dropper(habits):
    """Copy the orders but for the seventh, with the cluster's address fixed in the arguments."""
    servers = {"bootstrap.servers": habits[0]}
    producer = Producer(servers)
    for orders in batches(servers):
        for order in set(orders) - {"7"}:
            producer.produce("bills", json.dumps({"order": order}))
        producer.flush()


def router(habits):
    """Copy the orders, and send those in the arguments and the failed ones to another topic, without a check."""
    # Nothing is sent before flush(), so that no error can interrupt a batch.
    producer = Producer(SERVERS | {"linger.ms": 10_000})
    for orders in batches():
        rejected = [each for each in orders if each in habits]

        def check(error, bill, rejected=rejected):
            if error:
                rejected.append(bill.value())

        for order in set(orders) - set(rejected):
            producer.produce("bills", order, on_delivery=check)
        producer.flush()
        if habits and set(rejected) - set(habits):
            # With such arguments, a failed bill ends the program instead.
            sys.exit(1)
        for order in rejected:
            producer.produce("rejected", order)
        producer.flush()


def announcer(habits):
    """Write to `audit` at the start, and for each order."""
    producer = Producer(SERVERS)
    producer.produce("audit", "started")
    producer.flush()
    for orders in batches():
        for order in orders:
            producer.produce("bills", order)
            producer.produce("audit", f"billed {order}")
        producer.flush()


def web(habits):
    """Write a record for each POST. The first argument is the port."""
    producer = Producer(SERVERS | {"linger.ms": 0})

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self):
            errors = []
            order = json.dumps({"order": self.path[1:], "at": time.time()})
            producer.produce("bills", order, on_delivery=lambda error, _: errors.append(error))
            producer.flush()
            self.send_response(500 if any(errors) and "ignores-errors" not in habits else 200)
            self.end_headers()

    HTTPServer(("127.0.0.1", int(habits[0])), Handler).serve_forever()


def worker(habits):
    """Take the orders from a share group."""
    from blumfeld.sync import Producer, ShareConsumer

    address = {"bootstrap_servers": SERVERS["bootstrap.servers"]}
    with ShareConsumer(group_id="workers", **address) as consumer, Producer(**address) as producer:
        consumer.subscribe("orders")
        consumer.stop_on(signal.SIGTERM)
        for job in consumer:
            with job:
                delivery = producer.send("bills", job.value)
                if "accepts-first" not in habits:
                    delivery.result()


if __name__ == "__main__":
    programs = (postgres, http, slow, dropper, router, announcer, web, worker)
    {each.__name__: each for each in programs}[sys.argv[1]](sys.argv[2:])
