"""Consumers that are put together from parts, so that it is known whether each can lose a record.

A program reaches the cluster and its API only through `clients`, so it runs both in virtual time and as a process.
"""

import asyncio
import itertools
import json
import random
from typing import NamedTuple

#: For each kind of output, the writes of an event: a topic, or a request to the `Api`.
OUTPUTS = {
    "topic": ["bills"],
    "two-topics": ["bills", "mails"],
    "one-topic-twice": ["bills", "bills"],
    "filter": ["refunds"],
    "total-in-topic": ["totals"],
    "append": ["POST /bills {event}"],
    "upsert": ["PUT /orders/{id} {status}"],
    "insert-or-update": ["{change} /orders/{id} {status}"],
    "total": ["POST /totals/{id} {event}"],
    "append-and-upsert": ["POST /bills {event}", "PUT /orders/{id} {status}"],
    "upsert-and-topic": ["PUT /orders/{id} {status}", "bills"],
    "two-appends": ["POST /bills {event} debit", "POST /bills {event} credit"],
    "work-then-marker": ["POST /bills {event}", "PUT /markers/{event} done"],
    "marker-then-work": ["PUT /markers/{event} done", "POST /bills {event}"],
}
RIGHT_COMMITS = ("after-each", "after-batch")
COMMITS = (*RIGHT_COMMITS, "before", "by-timer", "between-writes")
RIGHT_HANDLERS = ("retries", "exits", "dead-letter")
HANDLERS = (*RIGHT_HANDLERS, "skips", "skips-without-commit", "gives-up", "ignores-first", "ignores-last")
ORDERS = ("one-for-each-key", "by-stage", "by-key", "shuffled", "three-keys", "one-key", "rare-key-first")
_SIZE = 24


class Parts(NamedTuple):
    output: str
    commit: str
    handler: str
    order: str

    def __str__(self):
        return " ".join(self)

    @property
    def wrong_count(self):
        """The number of parts that can lose a record. A marker after the work only saves repeats."""
        has_spare_write = self.output == "work-then-marker"
        return (
            (self.output == "marker-then-work")
            + (self.commit not in RIGHT_COMMITS + ("between-writes",) * has_spare_write)
            + (self.handler not in RIGHT_HANDLERS + ("ignores-last",) * has_spare_write)
        )

    @property
    def topics(self):
        return tuple(dict.fromkeys(each for each in OUTPUTS[self.output] if " " not in each))

    @property
    def has_api(self):
        return any(" " in each for each in OUTPUTS[self.output])


def all_programs():
    for_two_writes = {"between-writes", "ignores-first", "ignores-last"}
    product = map(Parts._make, itertools.product(OUTPUTS, COMMITS, HANDLERS, ORDERS))
    return [each for each in product if len(OUTPUTS[each.output]) > 1 or for_two_writes.isdisjoint(each)]


def events_in(order):
    key_count = {"one-for-each-key": _SIZE, "three-keys": 3, "one-key": 1}.get(order, _SIZE // 3)
    keys = [n % key_count for n in range(_SIZE)]
    if order == "by-key":
        keys.sort()
    elif order == "shuffled":
        random.Random(1).shuffle(keys)
    elif order == "rare-key-first":
        # These two keys have different partitions.
        keys = [0] + [2] * (_SIZE - 1)
    return [
        {"event": f"event-{n}", "id": f"order-{key}", "status": f"stage{keys[:n].count(key)}"}
        for n, key in enumerate(keys)
    ]


class Api:
    """The data of a server. `GET /rows` is for --check, which leaves out the markers, and `GET /reset` for --reset."""

    def __init__(self):
        self.bills, self.orders, self.totals, self.markers = [], {}, {}, {}

    def handle(self, method, path, body=""):
        match method, *path[1:].split("/"):
            case "GET", "reset":
                self.__init__()
            case "GET", "rows":
                rows = self.orders | {key: len(events) for key, events in list(self.totals.items())}
                return "\n".join([*self.bills, *(f"{key} {value}" for key, value in rows.items())])
            case "GET", "markers", key:
                return self.markers.get(key, "")
            case "DELETE", "markers", key:
                self.markers.pop(key, None)
            case "POST", "bills":
                self.bills.append(body)
            case "POST", "totals", key:
                self.totals.setdefault(key, set()).add(body)
            case "PUT", table, key:
                getattr(self, table)[key] = body
            case "PATCH", "orders", key if key in self.orders:
                self.orders[key] = body
        return ""


class Program:
    """The methods of `clients` raise OSError, and its `state` survives a crash."""

    def __init__(self, parts, clients):
        self.parts, self.clients = parts, clients
        self.polled = {}

    async def run(self):
        async with asyncio.TaskGroup() as tasks:
            if self.parts.commit == "by-timer":
                tasks.create_task(self.commit_by_timer())
            while True:
                await self.handle_batch(await self.clients.poll())

    async def commit_by_timer(self):
        while True:
            await asyncio.sleep(5)
            await self.commit("by-timer", dict(self.polled))

    async def commit(self, moment, offsets):
        if moment == self.parts.commit and offsets:
            await self.clients.commit(offsets)

    async def handle_batch(self, batch):
        self.polled |= {partition: offset + 1 for partition, offset, _ in batch}
        done = {}
        for partition, offset, value in batch:
            own = {partition: offset + 1}
            await self.commit("before", own)
            if await self.handle(value, own):
                done |= own
                await self.commit("after-each", own)
        await self.commit("after-batch", done)

    async def handle(self, value, offsets):
        """Return whether the event is to be committed."""
        for attempt in itertools.count(1):
            try:
                await self.work(json.loads(value), offsets)
                break
            except OSError:
                if self.parts.handler == "retries" or (self.parts.handler == "gives-up" and attempt < 3):
                    await asyncio.sleep(0.5)
                elif self.parts.handler == "dead-letter":
                    await self.clients.send("failed", None, value)
                    break
                elif self.parts.handler in ("skips", "gives-up", "skips-without-commit"):
                    return self.parts.handler != "skips-without-commit"
                else:
                    raise
        return True

    async def work(self, event, offsets):
        marker = f"/markers/{event['event']}"
        if "marker" in self.parts.output and await self.clients.call("GET", marker):
            await self.commit("between-writes", offsets)
            return
        for write, place in zip(OUTPUTS[self.parts.output], ("first", "last"), strict=False):
            try:
                await self.write(write, event | {"place": place})
            except OSError:
                if self.parts.handler != f"ignores-{place}":
                    await self.remove_early_marker(marker)
                    raise
            if place == "first":
                await self.commit("between-writes", offsets)

    async def remove_early_marker(self, marker):
        """Survive every error, so that only a crash between the two writes loses the event."""
        while self.parts.output == "marker-then-work":
            try:
                await self.clients.call("DELETE", marker)
                return
            except OSError:
                await asyncio.sleep(0.5)

    async def write(self, write, event):
        key, state = event["id"], self.clients.state
        if " " in write:
            change = "PUT" if event["status"] == "stage0" else "PATCH"
            await self.clients.call(*write.format(change=change, **event).split(" ", 2))
        elif write == "totals":
            # An event that is read again counts twice, and can make up for a lost one.
            total = state.get(key, 0) + 1
            await self.clients.send(write, key.encode(), b"%d" % total)
            state[key] = total
        elif write != "refunds" or int(event["event"].removeprefix("event-")) % 6 == 5:
            value = {"event": event["event"], "place": event["place"]}
            await self.clients.send(write, key.encode(), json.dumps(value).encode())
