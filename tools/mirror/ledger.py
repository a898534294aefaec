"""Remembers what mirrors have written at the destination, so that they overwrite nothing else.

An *item* is an ACL, a quota, a config of a mirrored topic, or a group's offset in such a topic. The ledger has the
values that an item may have from a mirror: one, or several while a write is under way. Each record of the ledger's
topic adds and drops values, so that the records of mirrors that run at once merge. See docs/adr/0008-mirror.md.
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
from cluster.metadata.topic_names import MIRROR_LEDGER
from cluster.records.record import NewRecord, build_batch
from tools.copying.calls import BackupAdmin
from tools.copying.records import RecordReader

T = TypeVar("T")

LEDGER_TOPIC: Final = MIRROR_LEDGER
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
    """The kind of an item: something that a mirror writes at the destination, or a fact that it notes there."""

    ACL = "acl"
    QUOTA = "quota"
    CONFIG = "config"
    GROUP_CONFIG = "group config"
    OFFSET = "offset"
    #: The source has a selected topic of this name that the mirror could not create.
    UNCOPIED = "uncopied"
    #: The ledger has had this mirrored topic's items since the topic was created. Topics mirrored by 0.5 lack this.
    TRACKED = "tracked"
    #: This mirrored topic has all records that its source had when the mirror read the groups' offsets.
    REACHED = "reached"
    #: This topic was switched by force, as for a rehearsal.
    FORCED = "forced"
    #: Below this offset, the source had compacted records of the partition before the mirror read them.
    GAP = "gap"
    #: Below this offset, the mirror has since compared the partition's keys with those of the source.
    COMPARED = "compared"
    #: How far the partition's records have been searched for schema ids.
    SEARCHED = "searched"


#: The owner of these items is the source's cluster id.
_OF_CLUSTER: Final = (Kind.ACL, Kind.QUOTA, Kind.GROUP_CONFIG, Kind.UNCOPIED)


class Item(NamedTuple):
    """The key of one entry of the ledger."""

    kind: Kind
    #: The source's cluster id, or the id of the mirrored topic in hexadecimal.
    owner: str
    name: tuple[str | int | None, ...] = ()


class Change(NamedTuple):
    """A write that a mirror makes to an item: the value that the item has, and the value that it is to get.

    None is the value of an item that does not exist.
    """

    present: str | None
    wanted: str | None


_Values = tuple[str | None, ...]
Written = Mapping[Item, _Values]


def is_ours(written: Written, item: Item, value: str | None) -> bool:
    """Return whether a mirror has left the item with this value."""
    return value in written.get(item, (None,))


class Ledger:
    """A reader and writer of the topic in which mirrors record the values that they have written.

    All methods raise BackupError and KafkaError. The first call creates the topic.
    """

    def __init__(self, destination: BackupAdmin) -> None:
        self._destination = destination
        self._reader: RecordReader | None = None
        self._written: dict[Item, _Values] = {}
        self._missing_copies: set[str] = set()

    async def read(self) -> dict[Item, _Values]:
        """Return the values that each item may have from a mirror. Calls must not overlap."""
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
        """Record both values of each change before its write, so that the next run recognizes either after a kill."""
        await self._append((item, change, ()) for item, change in changes.items())

    async def conclude(self, changes: Mapping[Item, Change], refused: Collection[Item] = ()) -> None:
        """Record the outcome of writes: each item has its wanted value, or its former value if it is in `refused`."""
        await self._append(
            (item, (present,), (wanted,)) if item in refused else (item, (wanted,), (present,))
            for item, (present, wanted) in changes.items()
        )

    async def adopt(self, values: Mapping[Item, str | None], written: Written) -> None:
        """Record values as written by a mirror, without a write to the item itself.

        The callers pass facts such as `Kind.TRACKED`, and values in which the source and the destination already agree.
        The value None removes an item from the ledger.
        """
        entries: list[tuple[Item, _Values, _Values]] = []
        for item, value in values.items():
            if not is_ours(written, item, value):
                entries.append((item, (value,), written.get(item, ())))
            elif value is not None and is_ours(written, item, None):
                # The value is known, but the ledger still allows for an item that does not exist.
                entries.append((item, (value,), (None,)))
        await self._append(entries)

    async def forget_deleted_copies(self, topic_ids: Iterable[Uuid], written: Written) -> None:
        """Remove the items of mirrored topics that no longer exist. `topic_ids` are the topics that do.

        A topic counts as deleted only if two calls in a row lack it, as another mirror may just have created it.
        """
        owners = {topic_id.hex() for topic_id in topic_ids}
        items = [item for item in written if item.kind not in _OF_CLUSTER and item.owner not in owners]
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
        """Write one record for each entry, which consists of an item, the values to add and the values to drop."""
        batches: list[list[NewRecord]] = []
        size_bytes = 0
        for item, added, dropped in entries:
            if not batches or size_bytes >= _BATCH_BYTES:
                batches.append([])
                size_bytes = 0
            key = json.dumps(item).encode()
            value = json.dumps([added, dropped]).encode()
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
                self._reader = RecordReader(admin, _KEY, topic_id)
                self._written = {}
        return self._reader
