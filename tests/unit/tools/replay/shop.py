"""A fake shop whose groups give records up, for the tests of replays."""

from collections import Counter

from cli.records import run_replay
from client.replay_headers import is_for_other_group
from cluster.ids import TopicPartition
from cluster.records.batch import parse_header
from cluster.records.record import NewRecord, build_batch, decode_records
from tests.unit.client.fake_groups import FakeGroup
from tools.console.app import ROUTES
from tools.http.arguments import Arguments
from tools.replay.replay import Choice


class Shop:
    """Groups that read `orders` as `run` does, and share a dead-letter topic."""

    def __init__(self, fake, session, groups):
        self.session = session
        self.topic = fake.add_topic("orders")
        self.orders, self.letters = self.topic.logs[0], fake.add_topic("dlq").logs[0]
        self.handled = {group: Counter() for group in groups}
        self._positions = dict.fromkeys(groups, 0)
        for group in groups:
            fake.groups.groups[group] = FakeGroup(committed={TopicPartition("orders", 0): (0, "")})

    def order(self, *values):
        for value in values:
            self.orders.append(build_batch([NewRecord(None, value, 1, ())]))

    def records(self):
        batches = [(bytes(batch), parse_header(batch)) for batch in self.orders.batches]
        return [
            record for batch, header in batches if not header.is_control for record in decode_records(batch, header)
        ]

    def give_up(self, value, headers, prefix="__dlq.errors.", **named):
        own = [(prefix + name, str(text).encode()) for name, text in ({"topic": "orders"} | named).items()]
        self.letters.append(build_batch([NewRecord(None, value, 1, (*headers, *own))]))

    def work(self, fails=lambda group, value: False):
        """The dead letters keep all headers, as those of other clients do."""
        records = self.records()
        for group, position in self._positions.items():
            for record in records[position:]:
                if is_for_other_group(group, "orders", record.key, record.value, record.headers):
                    continue
                if fails(group, record.value):
                    place = {"partition": 0, "offset": record.offset, "consumer.group": group}
                    # After a restart, a group may give a record up again.
                    for _ in range(2 if record.offset % 3 == 1 else 1):
                        self.give_up(record.value, record.headers, **place)
                else:
                    self.handled[group][record.value] += 1
            self._positions[group] = len(records)

    async def replay(self, **choice):
        await run_replay.replay(self.session.registry, Choice(topic="dlq", **choice), None, sends=True)

    async def post(self, route, **arguments):
        step = await ROUTES["POST", route](self.session, Arguments({"topic": "dlq"} | arguments))
        while not step.get("is_done", True):
            step = await ROUTES["POST", "scan/advance"](self.session, Arguments({"scan": step["scan"]}))
        return step
