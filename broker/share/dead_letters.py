"""Writes the records that a share group has given up to its dead-letter topic (KIP-1191).

A dead letter is written at least once: a new leader repeats those whose write is not stored as done. The right to
configure a group must not allow writing to any topic, so the topic has to opt in, and its name needs a prefix.
"""

import logging
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Final, NamedTuple

from broker.log.config import LogConfig
from broker.metadata.commands import Controller, submit_and_wait
from broker.metadata.live_properties import LiveProperties
from broker.metadata.topic_defaults import TopicDefaults
from broker.replication.partition import Partition
from broker.requests.peers import Peers
from broker.share.log_scan import LogAccess
from broker.share.settings import DeliverySettings
from broker.share.window import GivenUp
from cluster.config.keys import TOPIC_KEYS
from cluster.config.share_defaults import (
    DEAD_LETTER_AUTO_CREATE,
    DEAD_LETTER_OPT_IN,
    DEAD_LETTER_PREFIX,
    DEAD_LETTER_TOPIC,
    KAFKA_DEFAULTS_ENABLE,
)
from cluster.diagnostics.rate_limited_log import RateLimitedLog
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicIdPartition, format_uuid
from cluster.metadata.commands import (
    ConfigChange,
    ConfigChanges,
    ConfigOperation,
    CreateTopics,
    IncrementalAlterConfigs,
)
from cluster.metadata.image import MetadataImage, TopicImage
from cluster.metadata.records import ResourceType
from cluster.metadata.results import CommandFailed
from cluster.records.batch import parse_header
from cluster.records.record import NewRecord, Record, build_batch, decode_records
from cluster.seams import Clock, Unavailable, WouldBlock
from cluster.wire.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData

log = logging.getLogger(__name__)

_HEADER_PREFIX: Final = "__dlq.errors."
#: The causes, in Kafka's words.
_REJECTED: Final = "Offset rejected by client."
_AT_LIMIT: Final = "Offset delivery count exceeded the threshold."
#: One write ends after the record that exceeds this many bytes.
_BYTES_MAX: Final = 256 * 1024
_TIMEOUT_MS: Final = 5000
#: The pause after a failure that only an operator can fix.
_REPAIR_WAIT_MS: Final = 1000
_PROBLEMS_MAX: Final = 20
_FIX: Final = f"repair that topic, or name another: blumfeld group config GROUP --set {DEAD_LETTER_TOPIC}=TOPIC"
_PRODUCE_VERSION: Final = 11
_ACKS_ALL: Final = -1
_SIZE_ERRORS: Final = (ErrorCode.MESSAGE_TOO_LARGE, ErrorCode.RECORD_LIST_TOO_LARGE)
#: One record of a batch can cause these errors, as one without a key does in a compacted topic.
_RECORD_ERRORS: Final = (*_SIZE_ERRORS, ErrorCode.INVALID_RECORD)


class _DeadLetter(NamedTuple):
    #: The offset in the source partition.
    offset: int
    record: NewRecord


class _Failure(NamedTuple):
    text: str
    #: From when the status reports it. A change of leader ends sooner.
    shown_ms: int


class DeadLetterWriter:
    def __init__(
        self,
        *,
        peers: Peers,
        controller: Controller,
        read_log: LogAccess,
        properties: LiveProperties,
        log_config: Callable[[MetadataImage, str], LogConfig],
        clock: Clock,
    ) -> None:
        self._peers = peers
        self._controller = controller
        self._read_log = read_log
        self._properties = properties
        self._log_config = log_config
        self._clock = clock
        self._warnings = RateLimitedLog(log, clock)
        self._failures: dict[tuple[str, TopicIdPartition], _Failure] = {}

    async def write(
        self, group_id: str, source: Partition, settings: DeliverySettings, pending: Sequence[GivenUp]
    ) -> list[int]:
        """Write some of the first records of `pending`, and return the offsets that need no further attempt.

        Differs from Kafka, which drops a record if a retry cannot fix the failure. Here the record waits.
        """
        name, key = settings.dead_letter_topic, (group_id, source.key)
        if not name:
            # The user has chosen to drop these records since they were given up.
            return [each.offset for each in pending]
        try:
            topic = await self._find_topic(name)
            letters = self._build(group_id, source, settings, pending)
            done = await self._produce_some(topic, source.partition % len(topic.partitions), letters)
        except WouldBlock as blocked:
            await blocked.job.wait()
            return []
        except KafkaError as error:
            text = (
                f"share group {group_id!r} cannot write to its dead-letter topic {name!r}, so the records that it has "
                f"given up in {source.topic} wait: {error}"
            )
            self._warnings.warn(text)
            shown_ms = self._clock.now_ms() + (_TIMEOUT_MS if error.code.retriable else 0)
            earlier = self._failures.get(key)
            self._failures[key] = _Failure(text, min(shown_ms, earlier.shown_ms) if earlier else shown_ms)
            if not error.code.retriable:
                await self._clock.sleep_ms(_REPAIR_WAIT_MS)
            return []
        self.forget(group_id, source)
        return done

    def forget(self, group_id: str, source: Partition) -> None:
        """Note that no record of this share partition waits here any more."""
        self._failures.pop((group_id, source.key), None)

    def problems(self) -> list[tuple[str, str]]:
        """Return why records wait, each with the fix."""
        now_ms = self._clock.now_ms()
        texts = {each.text for each in self._failures.values() if each.shown_ms <= now_ms}
        return [(text, _FIX) for text in sorted(texts)[:_PROBLEMS_MAX]]

    async def _find_topic(self, name: str) -> TopicImage:
        """Return the topic, after creating it if that is allowed. Raises KafkaError."""
        prefix = str(self._properties.get(DEAD_LETTER_PREFIX) or "")
        if not name.startswith(prefix):
            raise KafkaError(ErrorCode.INVALID_CONFIG, f"its name must start with {prefix!r} ({DEAD_LETTER_PREFIX})")
        if self._controller.image.topic(name) is None:
            await self._create_topic(name)
        image = self._controller.image
        topic = image.topic(name)
        if topic is None:
            raise KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, "the topic is being created")
        if not TOPIC_KEYS[DEAD_LETTER_OPT_IN].parse(image.topic_config(name).get(DEAD_LETTER_OPT_IN, "false")):
            raise KafkaError(ErrorCode.INVALID_CONFIG, f"the topic needs {DEAD_LETTER_OPT_IN}=true")
        await self._lift_inherited_retention(image, name)
        return topic

    async def _lift_inherited_retention(self, image: MetadataImage, name: str) -> None:
        """Keep the brokers' retention from a topic that a client has created. Raises KafkaError."""
        config, own = self._log_config(image, name), image.topic_config(name)
        changes = tuple(
            ConfigChange(key=key, operation=ConfigOperation.SET, value="-1")
            for key, limit in (("retention.ms", config.retention_ms), ("retention.bytes", config.retention_bytes))
            if limit >= 0 and key not in own
        )
        if not changes or self._properties.get(KAFKA_DEFAULTS_ENABLE):
            return
        resource = ConfigChanges(resource_type=ResourceType.TOPIC, resource_name=name, changes=changes)
        result = await submit_and_wait(self._controller, IncrementalAlterConfigs(resources=(resource,)), _TIMEOUT_MS)
        if isinstance(result, CommandFailed):
            raise KafkaError(result.error_code, result.message)
        (altered,) = result.resources
        if altered.error_code:
            raise KafkaError(altered.error_code, altered.error_message)
        log.info("dead-letter topic %s no longer inherits the brokers' retention", name)

    async def _create_topic(self, name: str) -> None:
        if not self._properties.get(DEAD_LETTER_AUTO_CREATE):
            raise KafkaError(ErrorCode.INVALID_CONFIG, f"create the topic with {DEAD_LETTER_OPT_IN}=true")
        topic = TopicDefaults(self._properties).new_topic(self._controller.image, name)
        result = await submit_and_wait(self._controller, CreateTopics(topics=(topic,)), _TIMEOUT_MS)
        if isinstance(result, CommandFailed):
            raise KafkaError(result.error_code, result.message)
        (created,) = result.topics
        if created.error_code not in (ErrorCode.NONE, ErrorCode.TOPIC_ALREADY_EXISTS):
            raise KafkaError(created.error_code, created.error_message)

    def _build(
        self, group_id: str, source: Partition, settings: DeliverySettings, pending: Iterable[GivenUp]
    ) -> list[_DeadLetter]:
        """Return the dead letters for the first of `pending`, as many as one write takes. Raises KafkaError."""
        letters = []
        size = 0
        originals: Mapping[int, Record] = {}
        identity = {
            "cluster.id": self._controller.image.cluster_id,
            "topic.id": format_uuid(source.topic_id),
            "leader.epoch": -1 if source.role is None else source.role.leader_epoch,
        }
        for offset, delivery_count, is_rejected, reason in pending:
            if settings.copies_dead_letters and offset not in originals:
                originals = self._read_batch(source, offset)
            original = originals.get(offset)
            key, value = (None, None) if original is None else (original.key, original.value)
            origin = {
                "topic": source.topic,
                "partition": source.partition,
                "offset": offset,
                "group": group_id,
                "delivery.count": delivery_count,
                "message": _REJECTED if is_rejected else _AT_LIMIT,
            }
            # Differs from Kafka: the log's identity and the member's reason are added, and a copy includes the record's
            # own headers. A replay needs the identity to tell the original from a later record at the same offset.
            origin |= identity
            if reason and not settings.hides_reasons:
                origin["exception"] = reason
            own = () if original is None else original.headers
            headers = (
                *((f"{_HEADER_PREFIX}{name}", str(text).encode()) for name, text in origin.items()),
                *(header for header in own if not header[0].startswith(_HEADER_PREFIX)),
            )
            letters.append(_DeadLetter(offset, NewRecord(key, value, self._clock.wall_ms(), headers)))
            size += len(key or b"") + len(value or b"") + sum(len(name) + len(data or b"") for name, data in headers)
            if size >= _BYTES_MAX:
                break
        return letters

    def _read_batch(self, source: Partition, offset: int) -> dict[int, Record]:
        """Return the records of the batch that contains `offset`, by offset. It may have been deleted."""
        source.leading()
        if not source.tiers.start_offset <= offset < source.log.log_end_offset:
            return {}
        data = self._read_log(lambda: source.tiers.holding(offset).read(offset, 0, source.log.log_end_offset)).data
        return {record.offset: record for record in decode_records(data, parse_header(data))} if data else {}

    async def _produce_some(self, topic: TopicImage, number: int, letters: list[_DeadLetter]) -> list[int]:
        """Write as many of `letters` as the topic accepts in one batch, and return their offsets. Raises KafkaError."""
        while True:
            code = await self._produce(topic, number, [letter.record for letter in letters])
            first = letters[0]
            if code is ErrorCode.NONE:
                return [letter.offset for letter in letters]
            if code not in _RECORD_ERRORS:
                raise KafkaError(code)
            if len(letters) > 1:
                letters = letters[: len(letters) // 2]
            elif code in _SIZE_ERRORS and (bare := _without_copy(first.record)) != first.record:
                letters = [first._replace(record=bare)]
            else:
                raise KafkaError(code, f"the topic refuses the dead letter of offset {first.offset}")

    async def _produce(self, topic: TopicImage, number: int, records: Iterable[NewRecord]) -> ErrorCode:
        data = TopicProduceData(
            name=topic.name, partition_data=[PartitionProduceData(index=number, records=build_batch(records))]
        )
        request = ProduceRequest(acks=_ACKS_ALL, timeout_ms=_TIMEOUT_MS, topic_data=[data])
        try:
            response = await self._peers.send(topic.partitions[number].leader, request, _PRODUCE_VERSION, _TIMEOUT_MS)
        except Unavailable:
            return ErrorCode.LEADER_NOT_AVAILABLE
        return ErrorCode(response.responses[0].partition_responses[0].error_code)


def _without_copy(letter: NewRecord) -> NewRecord:
    """Return the dead letter with only the headers that say where the record is, and why it was given up."""
    headers = tuple(header for header in letter.headers if header[0].startswith(_HEADER_PREFIX))
    return NewRecord(None, None, letter.timestamp, headers)
