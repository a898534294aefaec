"""The consumer's side of a fetch session (KIP-227), which spares a broker the work for idle partitions. No I/O.

The fetcher builds full requests and gets full responses. Only what changed is sent in between.
"""

from copy import copy
from typing import Final

from cluster.errors import ErrorCode
from cluster.ids import Uuid
from cluster.wire.messages.fetch import (
    NEW_SESSION_EPOCH,
    NO_SESSION,
    SESSION_NUMBER_MAX,
    FetchableTopicResponse,
    FetchPartition,
    FetchRequest,
    FetchResponse,
    FetchTopic,
    ForgottenTopic,
    PartitionData,
)

#: With fewer partitions a session saves little, and a broker has room for only so many sessions.
PARTITIONS_MIN: Final = 16

#: A partition's topic name, topic id and number.
_Key = tuple[str, Uuid, int]


class FetchSession:
    """The session with one broker, for one request at a time. After a request without a response it starts anew."""

    def __init__(self, partitions_min: int = PARTITIONS_MIN) -> None:
        self._partitions_min = partitions_min
        self._session_id = NO_SESSION
        self._next_epoch = NEW_SESSION_EPOCH
        #: The epoch of the last request, or None if that was outside a session.
        self._sent_epoch: int | None = None
        #: The fields that the broker has for each partition.
        self._requested: dict[_Key, tuple[int, ...]] = {}
        #: What the broker means when it omits a partition.
        self._unchanged: dict[_Key, PartitionData] = {}

    def shorten(self, full: FetchRequest) -> FetchRequest:
        """Return the request to send in place of `full`."""
        self._sent_epoch = None
        if self._session_id == NO_SESSION and sum(len(each.partitions) for each in full.topics) < self._partitions_min:
            return full
        before = self._requested
        self._requested = now = {
            (topic.topic, topic.topic_id, item.partition): _fields(item)
            for topic in full.topics
            for item in topic.partitions
        }
        dropped = [key for key in before if key not in now]
        topic_ids = {topic.topic: topic.topic_id for topic in full.topics}
        # In a version without ids, a topic that was created anew would be both added and forgotten.
        is_recreated = any(topic_ids.get(name, topic_id) != topic_id for name, topic_id, _ in dropped)
        request = copy(full)
        request.session_id = self._session_id
        request.session_epoch = self._sent_epoch = NEW_SESSION_EPOCH if is_recreated else self._next_epoch
        self._next_epoch = NEW_SESSION_EPOCH
        if request.session_epoch == NEW_SESSION_EPOCH:
            self._unchanged = {}
            return request
        changed = []
        for topic in full.topics:
            name, topic_id = topic.topic, topic.topic_id
            items = [
                item for item in topic.partitions if before.get(key := (name, topic_id, item.partition)) != now[key]
            ]
            if items:
                changed.append(FetchTopic(topic=name, topic_id=topic_id, partitions=items))
        request.topics = changed
        request.forgotten_topics_data = [
            ForgottenTopic(topic=name, topic_id=topic_id, partitions=[number]) for name, topic_id, number in dropped
        ]
        for key in dropped:
            self._unchanged.pop(key, None)
        return request

    def complete(self, full: FetchRequest, response: FetchResponse) -> None:
        """Add the partitions that the broker omitted to its `response` to the shortened `full`."""
        if self._sent_epoch is None or response.error_code != ErrorCode.NONE:
            return
        self._session_id = response.session_id
        # A throttled broker may withhold the first response, on which the others build.
        if response.session_id == NO_SESSION or (self._sent_epoch == NEW_SESSION_EPOCH and not response.responses):
            return
        self._next_epoch = self._sent_epoch % SESSION_NUMBER_MAX + 1
        received: dict[str | Uuid, dict[int, PartitionData]] = {}
        for each in response.responses:
            received.setdefault(each.topic or each.topic_id, {}).update(
                (data.partition_index, data) for data in each.partitions
            )
        response.responses = [
            self._complete_topic(topic, received.get(topic.topic) or received.get(topic.topic_id, {}))
            for topic in full.topics
        ]

    def _complete_topic(self, topic: FetchTopic, received: dict[int, PartitionData]) -> FetchableTopicResponse:
        partitions = []
        for item in topic.partitions:
            key = topic.topic, topic.topic_id, item.partition
            data = received.get(item.partition)
            if data is None:
                data = self._unchanged.get(key)
            elif data.error_code == ErrorCode.NONE:
                self._unchanged[key] = PartitionData(
                    partition_index=item.partition,
                    high_watermark=data.high_watermark,
                    last_stable_offset=data.last_stable_offset,
                    log_start_offset=data.log_start_offset,
                )
            if data is not None:
                partitions.append(data)
        return FetchableTopicResponse(topic=topic.topic, topic_id=topic.topic_id, partitions=partitions)


def _fields(item: FetchPartition) -> tuple[int, ...]:
    return item.fetch_offset, item.current_leader_epoch, item.last_fetched_epoch, item.partition_max_bytes
