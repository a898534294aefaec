"""Remembers what mirrors have written at the destination, so that they overwrite nothing else.

An *item* is an ACL, a quota, a config of a copy or a group's offset in a copy. The ledger has the values that an item
may have from a mirror: one, or several while a write is under way. Each record of its topic adds and drops values, so
that the records of mirrors that run at once merge. See docs/adr/0008-mirror.md.
"""

import json
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping
from contextlib import suppress
from enum import StrEnum
from typing import Final, NamedTuple, TypeVar

from client.admin.admin import NewTopic
from client.admin.topic_defaults import with_safe_min_isr
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition, Uuid
from cluster.records.record import NewRecord, build_batch
from tools.backup.calls import BackupAdmin
from tools.mirror.records import RecordReader

T = TypeVar("T")

LEDGER_TOPIC: Final = "__blumfeld_mirror"
_KEY: Final = TopicPartition(LEDGER_TOPIC, 0)
_BATCH_BYTES: Final = 2**19
_CONFIGS: Final = {
    "cleanup.policy": "compact",
    "max.message.bytes": str(4 * _BATCH_BYTES),
    "message.timestamp.type": "LogAppendTime",
    "min.compaction.lag.ms": "60000",
    "segment.bytes": str(2**24),
}
_VALUES_MAX: Final = 8


class Kind(StrEnum):
    ACL = "acl"
    QUOTA = "quota"
    CONFIG = "config"
    OFFSET = "offset"
    #: A mark on a copy whose items have been in the ledger since its creation. The copies of 0.5 lack it.
    TRACKED = "tracked"
    #: A mark on a copy that has all records that the source had when the copied offsets of groups were read.
    REACHED = "reached"
    #: A mark on a topic that was switched by force, as for a rehearsal.
    FORCED = "forced"
    #: The offset below which a partition was copied across gaps, and below which its keys were compared since.
    GAP = "gap"
    COMPARED = "compared"


class Item(NamedTuple):
    kind: Kind
    #: The source's cluster id for an ACL or a quota, and otherwise the topic id of the copy in hexadecimal.
    owner: str
    name: tuple[str | int | None, ...] = ()


class Change(NamedTuple):
    """None is the value of an item that does not exist."""

    present: str | None
    wanted: str | None


_Values = tuple[str | None, ...]
Written = Mapping[Item, _Values]


def is_ours(written: Written, item: Item, value: str | None) -> bool:
    """Return whether a mirror has left the item with this value."""
    return value in written.get(item, (None,))


class Ledger:
    """All methods raise BackupError and KafkaError. The first call creates the topic."""

    def __init__(self, destination: BackupAdmin) -> None:
        self._destination = destination
        self._reader: RecordReader | None = None
        self._written: dict[Item, _Values] = {}
        self._missing_copies: set[str] = set()

    async def read(self) -> dict[Item, _Values]:
        """Calls must not overlap."""
        try:
            async for record in (await self._open()).read():
                # Other clients may have written to the topic.
                with suppress(ValueError, TypeError):
                    self._replay(record.key or b"", record.value)
        except KafkaError:
            # The topic may have been deleted.
            self._reader = None
            raise
        return dict(self._written)

    async def around(self, read_present: Callable[[], Awaitable[T]]) -> tuple[T, Written]:
        """Return the result of `read_present`, and the values that mirrors may have left during that call."""
        written = await self.read()
        present = await read_present()
        for item, values in (await self.read()).items():
            if written.get(item) is not values:
                written[item] = (*written.get(item, (None,)), *values)
        return present, written

    async def intend(self, changes: Mapping[Item, Change]) -> None:
        """Call this before the writes, so that the next run recognizes both values if this one is killed."""
        await self._append((item, change, ()) for item, change in changes.items())

    async def conclude(self, changes: Mapping[Item, Change], refused: Collection[Item] = ()) -> None:
        """Call this after the writes whose outcome is known."""
        await self._append(
            (item, (present,), (wanted,)) if item in refused else (item, (wanted,), (present,))
            for item, (present, wanted) in changes.items()
        )

    async def adopt(self, values: Mapping[Item, str | None], written: Written) -> None:
        """Record values as a mirror's: marks, and those on which both sides agree. None forgets an item."""
        await self._append(
            (item, (value,), (None,) if is_ours(written, item, value) else written.get(item, ()))
            for item, value in values.items()
            if not is_ours(written, item, value) or (value is not None and is_ours(written, item, None))
        )

    async def forget_deleted_copies(self, topic_ids: Iterable[Uuid], written: Written) -> None:
        """A copy counts as deleted if two calls in a row lack it, as another mirror may just have created it."""
        owners = {topic_id.hex() for topic_id in topic_ids}
        items = [item for item in written if item.kind not in (Kind.ACL, Kind.QUOTA) and item.owner not in owners]
        await self._append((item, (None,), ()) for item in items if item.owner in self._missing_copies)
        self._missing_copies = {item.owner for item in items}

    def _replay(self, key: bytes, value: bytes | None) -> None:
        kind, owner, name = json.loads(key)
        item = Item(Kind(kind), owner, tuple(name))
        if value is None:
            self._written.pop(item, None)
        else:
            added, dropped = json.loads(value)
            kept = (each for each in self._written.get(item, ()) if each not in added and each not in dropped)
            self._written[item] = (*kept, *added)[-_VALUES_MAX:]

    async def _append(self, entries: Iterable[tuple[Item, _Values, _Values]]) -> None:
        """Each entry has the values to add, and those to drop."""
        batches, size_bytes = list[list[NewRecord]](), _BATCH_BYTES
        for item, added, dropped in entries:
            if size_bytes >= _BATCH_BYTES:
                batches.append([])
                size_bytes = 0
            key, value = json.dumps(item).encode(), json.dumps([added, dropped]).encode()
            batches[-1].append(NewRecord(key, None if added == (None,) else value, timestamp=-1))
            size_bytes += len(key) + len(value)
        for records in batches:
            await self._destination.append_batch(_KEY, (await self._open()).topic_id, build_batch(records))

    async def _open(self) -> RecordReader:
        if self._reader is None:
            admin = self._destination
            replicas = min(3, len((await admin.describe_cluster()).brokers))
            topic = NewTopic(name=LEDGER_TOPIC, partitions=1, replication_factor=replicas, configs=_CONFIGS)
            try:
                await admin.create_topic(await with_safe_min_isr(admin, topic))
            except KafkaError as error:
                if error.code is not ErrorCode.TOPIC_ALREADY_EXISTS:
                    raise
            topic_id = (await admin.wait_for_topic(LEDGER_TOPIC)).topic_id
            if self._reader is None:
                self._reader, self._written = RecordReader(admin, _KEY, topic_id), {}
        return self._reader
