"""Writes the records that `run` gives up to a dead-letter topic, with the headers of a share group's dead letters."""

from typing import Final

from client.config import ConsumerConfig, Setting
from client.consumer.record_reader import ConsumerRecord
from client.errors import ClientError
from client.network.client import Cluster
from client.producer.closing import close_quietly
from client.producer.copying_producer import CopyingProducer
from client.replay_headers import REPLAY_PREFIX
from client.wording import describe_exception
from cluster.errors import ErrorCode

_HEADER_PREFIX: Final = "__dlq.errors."
_EXCEPTION_CHARS_MAX: Final = 500
#: How long a topic that is being created may be reported as missing.
_CHECK_MS: Final = 3000
_UNUSABLE: Final = frozenset(
    {ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, ErrorCode.INVALID_TOPIC_EXCEPTION, ErrorCode.TOPIC_AUTHORIZATION_FAILED}
)


class DeadLetters:
    """Has a producer of its own, with the addresses and credentials of the consumer's `cluster`."""

    def __init__(self, cluster: Cluster, config: ConsumerConfig, topic: str) -> None:
        self.topic = topic
        self._group_id = config.group_id
        self._cluster = Cluster(
            cluster.config, auto_create=config.allow_auto_create_topics, clock=cluster.clock, rng=cluster.rng
        )
        settings: dict[str, Setting] = {
            "bootstrap.servers": [str(server) for server in config.bootstrap_servers],
            "request.timeout.ms": config.request_timeout_ms,
            "retry.backoff.ms": config.retry_backoff_ms,
            "retry.backoff.max.ms": config.retry_backoff_max_ms,
            # Only the topic limits a dead letter's size.
            "max.request.size": config.receive_message_max_bytes,
            "buffer.memory": config.receive_message_max_bytes,
        }
        self._producer = CopyingProducer(settings, {}, cluster=self._cluster)

    async def check_topic(self) -> None:
        """Raise ClientError if a broker says that the topic cannot be used. An unreachable cluster is no error here."""
        try:
            await self._cluster.wait_for_topic(self.topic, self._cluster.deadline(_CHECK_MS), may_create=True)
        except ClientError as error:
            if error.code in _UNUSABLE:
                raise error.with_message(f"the dead-letter topic cannot be used: {error.message}") from None

    async def write(self, record: ConsumerRecord, error: BaseException, attempts: int) -> None:
        """Return once the in-sync replicas have the record, which is not deserialized. Raises KafkaError."""
        added = {
            "topic": record.topic,
            "partition": record.partition,
            "offset": record.offset,
            "consumer.group": self._group_id,
            "delivery.count": attempts,
            "exception": describe_exception(error)[:_EXCEPTION_CHARS_MAX],
        }
        headers = [header for header in record.headers if not header[0].startswith((_HEADER_PREFIX, REPLAY_PREFIX))]
        headers += [(_HEADER_PREFIX + name, str(value).encode(errors="replace")) for name, value in added.items()]
        await self._producer.send_and_wait(self.topic, record.value, key=record.key, headers=headers)

    async def close(self) -> None:
        """A write that has not ended is abandoned: its record is unacknowledged, and will be read again."""
        await close_quietly(self._producer, timeout_ms=0)
