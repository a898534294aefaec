"""The client's examples keep their settings, and lose nothing in an outage, a rebalance, a stop and a deployment.

They all read one topic, which also gets an aborted transaction, and a new partition while they are stopped. After exit
code 0, an example has processed every record that its group has committed. It never processes an aborted record.
"""

import os
import re
import signal
import subprocess
import sys
import time
from contextlib import ExitStack

from blumfeld import TopicPartition, sync
from tests.e2e.harness import blumfeld, running_cluster, wait_for
from tests.e2e.manual.page_examples import ROOT

_WAIT_S = 120
_ORDER = re.compile(r"(?:order|aborted)-\d+")


def examples_of(page):
    """Return the page's programs that have a loop or call `run`, without the lines that end them early."""
    blocks = re.findall(r"```python\n(.*?)```", (ROOT / page).read_text(), re.DOTALL)
    endless = [re.sub(r".*# only to end this example\n", "", each) for each in blocks]
    return [each for each in endless if re.search(r"consumer\.(run|run_batches|poll)\(| in consumer:", each)]


def all_examples():
    """Return the source of each example, and the signal that stops it."""
    (application,) = examples_of("docs/testing.md")
    start = 'asyncio.run(bill_orders("127.0.0.1:19092", "orders"))'
    return [
        *((each, signal.SIGTERM) for page in ("client", "commits") for each in examples_of(f"docs/{page}.md")),
        (application + start, signal.SIGINT),
        ((ROOT / "examples/exactly_once/billing.py").read_text(), signal.SIGINT),
    ]


class Example:
    """Runs with its own group, transactional id and output topic, and is restarted as by a supervisor."""

    def __init__(self, number, source, stop_signal, cluster, directory):
        self.cluster, self.stop_signal, self.process = cluster, stop_signal, None
        self.group, self.output, self.log = f"group-{number}", f"output-{number}", directory / f"{number}.log"
        source = re.sub(r'(group_id=|"group.id": )"\w+"', rf'\1"{self.group}"', source)
        source = re.sub(r'"(labels|archive|bills)"', f'"{self.output}"', source)
        self.source = source.replace('"billing-1"', f'"{self.group}"').replace("127.0.0.1:19092", cluster.bootstrap)
        cluster.create_topic(self.output, replicas=1)

    def keep_running(self):
        if self.process is None or self.process.poll() is not None:
            environment = os.environ | {"KAFKA_BOOTSTRAP_SERVERS": self.cluster.bootstrap}
            with self.log.open("a") as log:
                command = [sys.executable, "-Puc", self.source]
                self.process = subprocess.Popen(command, stdout=log, env=environment)

    def kill(self):
        if self.process is not None:
            self.process.kill()
            self.process.wait()

    def processed(self, reader):
        """Return the orders that the example has written to its topic or, if it has none, has printed."""
        if self.output not in self.source:
            return set(_ORDER.findall(self.log.read_text()))
        reader.assign([partition := TopicPartition(self.output, 0)])
        reader.seek(partition, 0)
        end, values = reader.end_offsets([partition])[partition], []
        while reader.position(partition) < end:
            values += [record.value.decode() for record in reader.poll(100)]
        return set(_ORDER.findall(" ".join(values)))


class Shop:
    def __init__(self, cluster, examples, clients):
        self.settings, self.examples = {"bootstrap.servers": cluster.bootstrap}, examples
        self.producer = clients.enter_context(sync.Producer(self.settings))
        self.reader = clients.enter_context(sync.Consumer(self.settings, fetch_max_wait_ms=10))
        #: The partition and offset of each order.
        self.places = {}

    def order(self, partitions=(0, 1)):
        names = [f"order-{len(self.places) + number}" for number in range(300)]
        sent = {
            name: self.producer.send("orders", _value(name), key=name, partition=partitions[number % len(partitions)])
            for number, name in enumerate(names)
        }
        self.places |= {name: future.result() for name, future in sent.items()}

    def abort_an_order(self):
        with sync.Producer(self.settings, transactional_id="shop") as producer:
            producer.begin()
            producer.send_and_wait("orders", _value("aborted-1"), partition=0)
            self.order()
            producer.abort()

    def rebalance(self):
        """Let a second member, which commits nothing, take partitions from each example and leave again."""
        with ExitStack() as members:
            joining = []
            for example in self.examples:
                member = sync.Consumer(self.settings, group_id=example.group, enable_auto_commit=False)
                members.enter_context(member).subscribe("orders")
                joining.append(member)
            self.order()

            def have_joined():
                for example, member in zip(self.examples, joining, strict=True):
                    example.keep_running()
                    member.poll()
                return all(member.assignment for member in joining) or None

            wait_for(have_joined, "the second members have partitions", _WAIT_S)
            self.order()

    def wait_until_processed(self):
        for example in self.examples:

            def is_done(example=example):
                for each in self.examples:
                    each.keep_running()
                return example.processed(self.reader) >= self.places.keys() or None

            wait_for(is_done, f"this example has processed every order:\n{example.source}", _WAIT_S)

    def stop(self):
        for example in self.examples:
            example.process.send_signal(example.stop_signal)
        with sync.Admin(self.settings) as admin:
            for example in self.examples:
                exit_code = example.process.wait(_WAIT_S)
                assert exit_code == 0 or example.stop_signal == signal.SIGINT, example.source
                ends = {each.partition: at.offset for each, at in admin.list_group_offsets(example.group).items()}
                committed = {name for name, at in self.places.items() if at.offset < ends.get(at.partition, 0)}
                assert committed <= example.processed(self.reader) <= self.places.keys(), example.source


def _value(name):
    return f'{{"item": "{name}", "count": 1}}'


def test_no_example_skips_an_order_or_processes_an_aborted_one(tmp_path):
    settings = {"group.initial.rebalance.delay.ms": "0"}
    with running_cluster(tmp_path / "cluster", nodes=1, settings=settings) as cluster, ExitStack() as stack:
        cluster.create_topic("orders", partitions=2, replicas=1)
        cluster.create_topic("orders.dead", replicas=1)
        examples = [Example(number, *each, cluster, tmp_path) for number, each in enumerate(all_examples())]
        assert len(examples) == 8
        for example in examples:
            stack.callback(example.kill)
        shop = Shop(cluster, examples, stack)
        shop.order()
        shop.wait_until_processed()

        shop.abort_an_order()
        shop.order()
        cluster.kill(1)
        time.sleep(3)
        cluster.start(1)
        shop.order()
        shop.wait_until_processed()

        shop.rebalance()
        shop.wait_until_processed()
        shop.order()
        shop.stop()

        blumfeld("topic", "add-partitions", "orders", "-p", "3", "-b", cluster.bootstrap)
        shop.order(partitions=(0, 1, 2))
        shop.wait_until_processed()
        shop.stop()
