"""The table's public API, and the consumer that fills it.

The consumer has auto.offset.reset=none, so a recreated topic, a truncated log and skipped records all raise an error.
After any error the table loads the whole topic again, and then replaces its contents in one step.
"""

import asyncio
from collections.abc import Mapping
from types import TracebackType
from typing import Final, Self

from client.arguments import check_name, check_timeout
from client.config import Setting, consumer_config, merge_settings, with_defaults, without_keys
from client.consumer.consumer import Consumer
from client.consumer.decoder import RecordDecoder
from client.errors import ClientError, closed_error, disconnected, timed_out
from client.network.client import Cluster
from client.network.metadata import TopicMetadata
from client.network.retry import Backoff
from client.offsets import LATEST, READ_UNCOMMITTED, list_offsets
from client.serializers import AnyDeserializer, KeyT, ValueT
from client.table.contents import Contents, TableView
from client.table.freshness import OPEN_TRANSACTION_ADVICE, Freshness
from client.wording import describe_exception
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition

#: These replace the program's settings, which may be those of its other consumers.
_FIXED: Final[dict[str, Setting]] = {
    "group.id": "",
    "group.instance.id": "",
    "acknowledgement.mode": "implicit",
    "enable.auto.offset.store": True,
    "auto.offset.reset": "none",
    "allow.auto.create.topics": False,
}
#: Only a refresh of the metadata finds a new partition.
_DEFAULTS: Final[dict[str, Setting]] = {"metadata.max.age.ms": 5000, "max.poll.records": 5000}
#: A broker may not know a topic yet that has just been created.
_NEW_TOPIC_MS: Final = 2000
#: A poll does not return for a transaction's marker, which may be all that is left to load.
_LOADING_POLL_MS: Final = 20
_FOLLOWING_POLL_MS: Final = 1000
_OPEN_RETRIES_MAX: Final = 5
_RELOAD_BACKOFF_MS_MAX: Final = 10_000
_ADVICE: Final = "write a valid value or a tombstone for this key"


class Table(TableView[KeyT, ValueT]):
    """A compacted topic as a read-only mapping: `async with Table(settings, "prices") as prices`.

    It keeps the newest value of each key in memory, and follows the topic in the background, without a group. A
    tombstone removes its key, as does the deletion of the key's record. A record without a key is ignored. It never
    creates its topic.

    Keys and values are bytes, unless a deserializer converts them. A str finds the key with its bytes. Each read calls
    the value's deserializer, and raises DeserializationError if the key's newest value cannot be decoded.

    It takes a consumer's settings, and ignores those of groups and offsets. The constructor raises ConfigError.
    """

    def __init__(
        self,
        config: Mapping[str, Setting] | None = None,
        /,
        topic: str = "",
        *,
        key_deserializer: AnyDeserializer[KeyT] | None = None,
        value_deserializer: AnyDeserializer[ValueT] | None = None,
        **settings: Setting,
    ) -> None:
        given = with_defaults(without_keys(merge_settings(config, settings), _FIXED), _DEFAULTS) | _FIXED
        check_name("topic", topic)
        if not topic:
            raise TypeError('a table needs its topic: Table(settings, "prices")')
        self._topic = topic
        self._decoder = RecordDecoder(key_deserializer, value_deserializer, _ADVICE)
        self._decodes_keys = key_deserializer is not None
        self._cluster = Cluster(consumer_config(given))
        self._consumer = Consumer(given, cluster=self._cluster)
        self._follower = self._cluster.background.job(self._follow_for_ever, "table follower")
        self._opening = asyncio.Lock()
        #: None until the table is open.
        self._current: Contents | None = None
        self._freshness: Freshness | None = None
        #: The metadata from which the assignment was made.
        self._assigned: TopicMetadata | None = None
        #: Why the contents are being loaded again, or None if they follow the topic.
        self._outdated: KafkaError | None = None

    async def __aenter__(self) -> Self:
        try:
            await self.open()
        except BaseException:
            await self.close()
            raise
        return self

    async def __aexit__(
        self, exc_type: type[BaseException] | None, exc: BaseException | None, traceback: TracebackType | None
    ) -> None:
        await self.close()

    async def open(self, *, timeout_ms: int | None = None) -> None:
        """Return once the table has every record that was acknowledged before this call. Idempotent.

        That includes waiting for open transactions. Raises KafkaError if the topic is missing or cannot be read, or if
        no record arrives for `timeout_ms` (default: default.api.timeout.ms).
        """
        check_timeout(timeout_ms)
        async with self._opening:
            if self._consumer.is_stopped:
                raise closed_error("table")
            if self._current is None:
                await self._load_first(timeout_ms)
                self._follower.start()

    async def close(self) -> None:
        """Stop following the topic, and disconnect. Reading then raises ValueError. Idempotent."""
        self._follower.stop()
        await self._consumer.close()

    @property
    def trouble(self) -> KafkaError | None:
        """The reason why the table may differ from its topic, or None. Any thread may read it.

        It is a broker that has not responded for about five seconds, records that stay unread for that long, as behind
        an open transaction, a missing topic, a denial, a key that cannot be decoded, or a reload, as after the topic
        was recreated. Meanwhile the table keeps its last values, and the trouble ends once it has caught up. A table
        that is not open has trouble too.
        """
        if self._current is None or self._freshness is None or self._consumer.is_stopped:
            return disconnected(self._topic, "the table is not open", "")
        staleness = self._outdated or self._consumer.trouble or self._freshness.trouble
        return staleness or next(iter(self._current.bad_keys.copy().values()), None)

    @property
    def _contents(self) -> Contents:
        if not self._cluster.fork_mark[0]:
            self._cluster.check_process()
        if self._consumer.is_stopped:
            raise closed_error("table")
        if self._current is None:
            raise RuntimeError("the table is not open: use it in `async with`, or await its `open()`")
        return self._current

    async def _load_first(self, timeout_ms: int | None) -> None:
        """Compaction or retention may remove records that the table is about to read."""
        for _ in range(_OPEN_RETRIES_MAX):
            try:
                return await self._load(timeout_ms)
            except KafkaError as error:
                if error.code is not ErrorCode.OFFSET_OUT_OF_RANGE:
                    raise
        return await self._load(timeout_ms)

    async def _load(self, timeout_ms: int | None) -> None:
        consumer, cluster = self._consumer, self._cluster
        consumer.assign(())
        self._assign(await self._find_topic(timeout_ms))
        # The last stable offset would leave out the committed records behind an open transaction.
        wanted = dict.fromkeys(consumer.assignment, LATEST)
        ends = await list_offsets(cluster, wanted, READ_UNCOMMITTED, cluster.deadline(timeout_ms))
        contents, deadline = Contents(self._decoder, decodes_keys=self._decodes_keys), cluster.deadline(timeout_ms)
        for partition, end in ends.items():
            if isinstance(end, KafkaError):
                raise end
            while await consumer.position(partition, timeout_ms=timeout_ms) < end.offset:
                if polled := await consumer.getmany(_LOADING_POLL_MS):
                    deadline = cluster.deadline(timeout_ms)
                elif not deadline.remaining_ms():
                    reason = f"the table has got no record for {deadline.timeout_ms} ms"
                    subject = f"{self._topic}/{partition.partition}"
                    raise consumer.trouble or timed_out(subject, reason, OPEN_TRANSACTION_ADVICE)
                for each, records in polled.items():
                    contents.load(each.partition, records)
        contents.finish_loading()
        now_ms, wall_ms = cluster.clock.now_ms(), cluster.clock.wall_ms()
        self._freshness = Freshness(self._topic, contents, cluster.config.metadata_max_age_ms, now_ms, wall_ms)
        if self._outdated is not None:
            self._freshness.on_trouble(self._outdated, now_ms)
        self._current, self._outdated = contents, None
        self._warn_of_bad_keys(contents)

    async def _find_topic(self, timeout_ms: int | None) -> TopicMetadata:
        try:
            return await self._consumer.partitions_for(self._topic, timeout_ms=timeout_ms)
        except KafkaError as error:
            if error.code is not ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
                raise
        wait_ms = self._cluster.deadline(timeout_ms).cap(_NEW_TOPIC_MS)
        return await self._cluster.wait_for_topic(self._topic, self._cluster.deadline(wait_ms))

    def _assign(self, metadata: TopicMetadata) -> None:
        """A broker with outdated metadata may report fewer partitions than are assigned."""
        consumer, self._assigned = self._consumer, metadata
        if new := {TopicPartition(self._topic, number) for number in metadata.partitions} - consumer.assignment:
            consumer.assign(consumer.assignment | new)
            consumer.seek_to_beginning(*new)

    async def _follow_for_ever(self) -> None:
        cluster = self._cluster
        backoff = Backoff(cluster.config.retry_backoff_ms, _RELOAD_BACKOFF_MS_MAX, cluster.rng)
        while True:
            try:
                if self._outdated is None:
                    await self._follow()
                    backoff.reset()
                else:
                    await self._load(None)
            except Exception as error:
                self._outdated = _reload_error(self._topic, error)
                cluster.problems.warn("table", str(self._outdated))
                await cluster.clock.sleep_ms(backoff.next_ms())

    async def _follow(self) -> None:
        consumer, contents, clock = self._consumer, self._contents, self._cluster.clock
        end_ms = clock.now_ms() + _FOLLOWING_POLL_MS
        while (remaining_ms := end_ms - clock.now_ms()) > 0:
            contents.apply(await consumer.poll(remaining_ms))
        metadata, freshness, now_ms = self._cluster.metadata.topics.get(self._topic), self._freshness, clock.now_ms()
        assert freshness is not None
        freshness.on_wall_clock(clock.wall_ms())
        if metadata is not None and metadata is not self._assigned:
            self._assign(metadata)
            freshness.on_assigned(now_ms)
        if (trouble := consumer.trouble) is not None:
            freshness.on_trouble(trouble, now_ms)
        freshness.on_applied(consumer.reader.fetcher.statuses(), now_ms)
        if freshness.trouble is not None:
            self._cluster.request_refresh()
        self._warn_of_bad_keys(contents)

    def _warn_of_bad_keys(self, contents: Contents) -> None:
        if (error := next(iter(contents.bad_keys.values()), None)) is not None:
            self._cluster.problems.warn("table key", f"the table leaves out a record: {error}")


def _reload_error(topic: str, cause: Exception) -> ClientError:
    """A consumer's advice to seek does not apply to a table."""
    if not isinstance(cause, ClientError):
        error = ClientError(ErrorCode.UNKNOWN_SERVER_ERROR, describe_exception(cause), subject=topic)
    elif cause.code is ErrorCode.OFFSET_OUT_OF_RANGE:
        error = ClientError(cause.code, "the topic was recreated, or records were removed from it", subject=topic)
    else:
        error = cause
    error = error.with_message(f"the table keeps its last values until it is loaded again: {error.message}")
    error.__cause__ = cause
    return error
