"""The client's side of a share session with one broker, as a state machine. No I/O or clock.

It tracks the session's epoch and partitions, the records that the member holds, and the acknowledgements that are not
sent yet. One request is in flight at a time, except for `empty_request`.
Source: KIP-932, KIP-1222 (renewal).
"""

from collections.abc import Collection, Iterable, Mapping
from typing import Final

from client.config import ShareConsumerConfig
from cluster.ids import TopicIdPartition, Uuid
from cluster.wire.messages.share_fetch import (
    CLOSE_EPOCH,
    OPEN_EPOCH,
    AcknowledgementBatch,
    AcknowledgeType,
    AcquireMode,
    ForgottenShareTopic,
    ShareAcknowledgeRequest,
    ShareFetchRequest,
    ShareTopic,
    ShareTopicPartition,
    next_session_epoch,
)

#: Locks are renewed this many times per lock duration, so that one late renewal does not lose them.
_RENEWALS_PER_LOCK: Final = 3

#: The type and the reason of each offset, and whether its record has failed by itself.
Acknowledgements = dict[TopicIdPartition, dict[int, tuple[AcknowledgeType, str, bool]]]


class ShareSession:
    """Each method that returns a request advances the epoch, so the request must be sent."""

    def __init__(self, config: ShareConsumerConfig, member_id: str) -> None:
        self._config = config
        self._member_id = member_id
        self._epoch = OPEN_EPOCH
        self._partitions: set[TopicIdPartition] = set()
        #: The offsets whose locks are renewed, each with the monotonic time at which it was acquired or taken.
        self._held: dict[TopicIdPartition, dict[int, int]] = {}
        self._unsent: Acknowledgements = {}
        self._unseen: Acknowledgements = {}
        self._lock_duration_ms = 0
        #: It is higher for a session from which the application has taken a record more recently.
        self.turn = 0
        #: When the next renewal is due. None if no record is held.
        self.renew_at_ms: int | None = None
        #: Whether the session has ended. Its records can then no longer be acknowledged.
        self.is_lost = False

    @property
    def is_open(self) -> bool:
        return self._epoch != OPEN_EPOCH

    @property
    def has_unsent(self) -> bool:
        return bool(self._unsent)

    @property
    def has_unseen(self) -> bool:
        return bool(self._unseen)

    def on_acquired(self, key: TopicIdPartition, offsets: Iterable[int], lock_duration_ms: int, now_ms: int) -> None:
        self._held.setdefault(key, {}).update(dict.fromkeys(offsets, now_ms))
        self._lock_duration_ms = lock_duration_ms
        if self.renew_at_ms is None:
            self.renew_at_ms = now_ms + lock_duration_ms // _RENEWALS_PER_LOCK

    def on_taken(self, key: TopicIdPartition, offset: int, now_ms: int, turn: int) -> None:
        """The application has taken the record, so its max.poll.interval.ms starts again."""
        self.turn = turn
        held = self._held.get(key)
        if held and offset in held:
            held[offset] = now_ms

    def acknowledge(
        self, key: TopicIdPartition, offset: int, kind: AcknowledgeType, reason: str = "", *, has_failed: bool = False
    ) -> None:
        self._held.get(key, {}).pop(offset, None)
        self._unsent.setdefault(key, {})[offset] = (kind, reason, has_failed)

    def give_back(self, key: TopicIdPartition, offset: int) -> None:
        """Queue the release of a record that the application has not taken, for `unseen_request`."""
        self._held.get(key, {}).pop(offset, None)
        self._unseen.setdefault(key, {})[offset] = (AcknowledgeType.RELEASE, "", False)

    def stop_renewing(self, key: TopicIdPartition) -> None:
        self._held.pop(key, None)

    def fetch_request(self, partitions: Collection[TopicIdPartition], max_records: int) -> ShareFetchRequest:
        """Return a fetch from `partitions`, which carries the unsent acknowledgements."""
        acknowledgements, self._unsent = self._unsent, {}
        named: Acknowledgements = {key: {} for key in partitions if key not in self._partitions} | acknowledgements
        # Naming a partition in an acknowledgement adds it to the session.
        forgotten = (self._partitions | acknowledgements.keys()).difference(partitions)
        self._partitions = set(partitions)
        return ShareFetchRequest(
            group_id=self._config.group_id,
            member_id=self._member_id,
            share_session_epoch=self._take_epoch(),
            max_wait_ms=self._config.fetch_max_wait_ms,
            min_bytes=1,
            # A limit of 0 would acquire nothing, where any other limit allows one batch.
            max_bytes=max(self._config.fetch_max_bytes, 1),
            max_records=max_records,
            batch_size=max_records,
            share_acquire_mode=AcquireMode[self._config.share_acquire_mode.upper()],
            topics=_topics(named),
            forgotten_topics_data=[
                ForgottenShareTopic(topic_id=each, partitions=numbers) for each, numbers in _by_topic(forgotten).items()
            ],
        )

    def acknowledge_request(self, *, close: bool = False) -> ShareAcknowledgeRequest:
        acknowledgements, self._unsent = self._unsent, {}
        return self._acknowledge_request(acknowledgements, CLOSE_EPOCH if close else self._take_epoch())

    def empty_request(self) -> ShareAcknowledgeRequest:
        """Return a request that may follow a fetch in flight. Blumfeld's brokers then end that fetch at once."""
        return self._acknowledge_request({}, self._take_epoch())

    def unseen_request(self) -> ShareAcknowledgeRequest:
        releases, self._unseen = self._unseen, {}
        request = self._acknowledge_request(releases, self._take_epoch())
        request.is_unseen = True
        return request

    def renew_request(self, now_ms: int) -> ShareAcknowledgeRequest | None:
        """Return a renewal of the records held for less than max.poll.interval.ms, or None if there are none.

        It carries no other acknowledgements, because they would fail together with it.
        """
        since_ms = now_ms - self._config.max_poll_interval_ms
        recent = (
            (key, {offset: at_ms for offset, at_ms in held.items() if at_ms > since_ms})
            for key, held in self._held.items()
        )
        self._held = {key: held for key, held in recent if held}
        if not self._held:
            self.renew_at_ms = None
            return None
        self.renew_at_ms = now_ms + self._lock_duration_ms // _RENEWALS_PER_LOCK
        renewals = {key: dict.fromkeys(held, (AcknowledgeType.RENEW, "", False)) for key, held in self._held.items()}
        request = self._acknowledge_request(renewals, self._take_epoch())
        request.is_renew_ack = True
        return request

    def _acknowledge_request(self, acknowledgements: Acknowledgements, epoch: int) -> ShareAcknowledgeRequest:
        return ShareAcknowledgeRequest(
            group_id=self._config.group_id,
            member_id=self._member_id,
            share_session_epoch=epoch,
            topics=_topics(acknowledgements),
        )

    def _take_epoch(self) -> int:
        epoch, self._epoch = self._epoch, next_session_epoch(self._epoch)
        return epoch


def _by_topic(keys: Iterable[TopicIdPartition]) -> dict[Uuid, list[int]]:
    numbers: dict[Uuid, list[int]] = {}
    for topic_id, number in sorted(keys):
        numbers.setdefault(topic_id, []).append(number)
    return numbers


def _topics(acknowledgements: Acknowledgements) -> list[ShareTopic]:
    return [
        ShareTopic(
            topic_id=topic_id,
            partitions=[
                ShareTopicPartition(
                    partition_index=number,
                    acknowledgement_batches=_batches(acknowledgements[TopicIdPartition(topic_id, number)]),
                )
                for number in numbers
            ],
        )
        for topic_id, numbers in _by_topic(acknowledgements).items()
    ]


def _batches(outcomes: Mapping[int, tuple[AcknowledgeType, str, bool]]) -> list[AcknowledgementBatch]:
    """Return one batch for each run of consecutive offsets with the same type and reason."""
    batches: list[AcknowledgementBatch] = []
    previous = None
    for offset, outcome in sorted(outcomes.items()):
        if outcome == previous and batches[-1].last_offset + 1 == offset:
            # One exception may have ended the blocks of all these records.
            batches[-1].last_offset, batches[-1].is_own_failure = offset, False
        else:
            kind, reason, has_failed = previous = outcome
            batches.append(
                AcknowledgementBatch(first_offset=offset, last_offset=offset, acknowledge_types=[kind], reason=reason)
            )
            batches[-1].is_own_failure = has_failed
    return batches
