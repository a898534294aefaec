"""An application with a producer, a group and transactions: it takes orders, and writes one bill for each."""

import asyncio
from collections import Counter
from contextlib import suppress
from itertools import count

from client.admin.admin import NewTopic
from client.consumer.consumer import Consumer
from client.producer.producer import Producer
from cluster.errors import KafkaError
from cluster.ids import TopicPartition
from tools.copying.calls import BackupAdmin

PARTITIONS = 3
#: Longer than a group's session and a transaction's timeout together.
TIMEOUT_S = 120


async def until(condition):
    async with asyncio.timeout(TIMEOUT_S):
        while not await condition():  # noqa: ASYNC110 - the cluster can only be polled
            await asyncio.sleep(0.2)


class Application:
    """`client(kind, **settings)` returns a new client."""

    def __init__(self, client):
        self._client = client
        self.admin = client(BackupAdmin)
        self.acknowledged, self.billed = [], set()
        #: The errors that have ended a producer of orders.
        self.refusals = []
        self._numbers = count()
        self._ordering = self._billing = None
        self._is_ordering = self._is_crashing = False

    async def create(self, configs):
        for name in ("orders", "bills"):
            await self.admin.create_topic(
                NewTopic(name=name, partitions=PARTITIONS, replication_factor=3, configs=configs)
            )

    def start(self, *, billing=True):
        self._is_ordering, self._is_crashing = True, False
        self._ordering = self._ordering or asyncio.create_task(self._order())
        if billing:
            self._billing = self._billing or asyncio.create_task(self._bill_forever())

    async def crash_in_a_transaction(self):
        """End the billing after it has written bills, with neither a commit nor an abort."""
        self._is_crashing = True
        await asyncio.wait_for(self._billing, TIMEOUT_S)
        self._billing = None

    async def progress(self):
        """Return once new orders of all partitions are acknowledged, and billed if the billing runs."""
        first = len(self.acknowledged) + 1

        async def is_done():
            new = self.acknowledged[first : first + PARTITIONS]
            return len(new) == PARTITIONS and (self._billing is None or self.billed.issuperset(new))

        await until(is_done)

    async def check(self):
        """Check that the application works, no acknowledged order is lost, and each order has exactly one bill."""
        self.start()
        orders = await self.check_orders(self.acknowledged)

        async def is_billed():
            bills = await self._read("bills")
            assert not bills - orders, f"too many bills: {bills - orders}"
            return bills == orders

        await until(is_billed)

    async def check_orders(self, required):
        await self.progress()
        self._is_ordering = False
        await self._ordering
        self._ordering = None
        orders = await self._read("orders")
        assert set(required) <= set(orders), f"lost orders: {set(required) - set(orders)}"
        assert set(orders.values()) == {1}, f"an order is stored twice: {orders.most_common(1)}"
        return orders

    async def _order(self):
        while self._is_ordering:
            try:
                async with self._client(Producer) as producer:
                    while self._is_ordering:
                        number = next(self._numbers)
                        await producer.send_and_wait("orders", b"%d" % number, partition=number % PARTITIONS)
                        self.acknowledged.append(b"%d" % number)
                        await asyncio.sleep(0.1)
            except KafkaError as error:
                self.refusals.append(error)

    async def _bill_forever(self):
        group = {"group_id": "billing", "group_instance_id": "billing", "enable_auto_commit": "false"}
        while True:
            with suppress(KafkaError):
                async with self._client(Consumer, auto_offset_reset="earliest", **group) as consumer:
                    return await self._bill(consumer, self._client(Producer, transactional_id="billing"))
            await asyncio.sleep(0.2)

    async def _bill(self, consumer, producer):
        # This ends the predecessor's transaction, before the consumer reads the group's offsets.
        async with producer.transaction():
            consumer.subscribe("orders")
        while True:
            if orders := await consumer.poll(1000):
                # A reference keeps an open transaction from being aborted by the garbage collector.
                transaction = self._transaction = producer.transaction()
                await transaction.__aenter__()
                for each in orders:
                    await producer.send("bills", each.value, partition=each.partition)
                await producer.send_offsets(consumer.consumed(), consumer.group_metadata)
                await producer.flush()
                if self._is_crashing:
                    return
                # The outcome of a commit may stay unknown, so this only counts attempts.
                self.billed.update(each.value for each in orders)
                await transaction.__aexit__(None, None, None)

    async def _read(self, topic):
        keys, values = [TopicPartition(topic, number) for number in range(PARTITIONS)], Counter()
        consumer = self._client(Consumer, auto_offset_reset="earliest", isolation_level="read_committed")
        async with asyncio.timeout(TIMEOUT_S), consumer:
            consumer.assign(keys)
            for key, end_offset in (await consumer.end_offsets(keys)).items():
                while await consumer.position(key) < end_offset:
                    values.update(each.value for each in await consumer.poll(100))
        return values
