"""The invariants of share groups (Q1 to Q4, Q6), checked against the requests and responses of the workers.

A deposed leader that has not heard of its successor may still deliver records, as in Kafka. So a delivery is checked
only if its broker was the true leader, in one epoch, from the request to the response.

- Q1 a record has one holder
- Q2 no record is delivered after its confirmation
- Q3 delivery counts rise within the limit
- Q4 every record ends
- Q6 retry delays are kept
"""

from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass, field

from cluster.ids import TopicPartition
from cluster.wire.messages.share_fetch import AcknowledgeType
from tests.sim.simulator.loop import Violation

#: Brokers measure locks in whole milliseconds.
_CLOCK_MARGIN_S = 0.01


@dataclass(eq=False)
class Session:
    """A share session as a worker knows it."""

    worker: str
    holds: dict = field(default_factory=dict)
    #: (time, text) of deliveries to others that are wrong if this session was still alive at that time.
    suspicions: list = field(default_factory=list)


@dataclass
class Hold:
    session: Session
    #: The broker and the leader epoch, or None if that broker was not the true leader.
    leadership: tuple[int, int] | None
    delivery_count: int
    #: The lock lasts at least until then.
    until_s: float


class ShareModel:
    """The methods raise Violation. A record is a pair of partition and offset."""

    def __init__(
        self, lock_s: float, delivery_limit: int, retry_delay_s: float, clocks_jump: Callable[[], bool]
    ) -> None:
        #: The stored end of a delay is a wall time, so a jump of the clocks may shorten the delay.
        self._clocks_jump = clocks_jump
        self._retry_delay_s = retry_delay_s
        self._lock_s = lock_s
        self._delivery_limit = delivery_limit
        self._holds = defaultdict(list)
        #: Record -> when its acceptance or rejection was confirmed.
        self._done_s = {}
        #: Record -> when a release was confirmed, and the delivery count that was released.
        self._released = {}
        #: Record -> the earliest end of the retry delay of a confirmed release.
        self._retry_at_s = {}
        #: The records that a worker has tried to accept, whatever the outcome.
        self._maybe_accepted = set()
        #: Record -> the workers that have tried to reject it, whatever the outcome.
        self._rejecters = defaultdict(set)

    def on_response(self, session: Session, sent_s: float) -> None:
        """The session was alive when a request was sent."""
        for delivered_s, text in session.suspicions:
            if delivered_s < sent_s:
                raise Violation(f"Q1: {text}, while {session.worker} held it")

    def on_delivery(self, session: Session, record, count: int, leadership, sent_s: float, now_s: float) -> None:
        text = f"{record[0]} offset {record[1]} was delivered to {session.worker} with count {count}"
        if count > self._delivery_limit:
            raise Violation(f"Q3: {text}, above the limit of {self._delivery_limit}")
        if leadership is not None:
            if self._done_s.get(record, now_s) < sent_s:
                raise Violation(f"Q2: {text}, after its acceptance or rejection was confirmed")
            released_s, released_count = self._released.get(record, (now_s, 0))
            if released_s < sent_s and count <= released_count:
                raise Violation(f"Q3: {text}, after the release of delivery {released_count} was confirmed")
            if released_s < sent_s and now_s < self._retry_at_s[record] and not self._clocks_jump():
                raise Violation(f"Q6: {text}, {self._retry_at_s[record] - now_s:.3f} s before its retry delay ended")
            for other in self._holds[record]:
                if other.leadership == leadership and other.delivery_count == count:
                    raise Violation(f"Q1: {text}, and by the same leader to {other.session.worker}")
                if other.leadership == leadership and other.delivery_count < count and now_s < other.until_s:
                    other.session.suspicions.append((now_s, text))
        hold = session.holds[record] = Hold(session, leadership, count, sent_s + self._lock_s - _CLOCK_MARGIN_S)
        self._holds[record].append(hold)

    def on_acknowledging(self, session: Session, record, kind: AcknowledgeType) -> None:
        if kind is not AcknowledgeType.RENEW:
            for hold in self._holds[record]:
                if hold.session.worker == session.worker:
                    hold.until_s = 0.0
        if kind is AcknowledgeType.ACCEPT:
            self._maybe_accepted.add(record)
        elif kind is AcknowledgeType.REJECT:
            self._rejecters[record].add(session.worker)

    def on_unseen(self, session: Session, record) -> None:
        """The worker undoes a delivery, so the same leader may repeat it with the same count."""
        for hold in self._holds[record]:
            if hold.session.worker == session.worker and hold.delivery_count == session.holds[record].delivery_count:
                hold.leadership = None

    def on_confirmed(self, session: Session, record, kind: AcknowledgeType, sent_s: float, now_s: float) -> None:
        hold = session.holds[record]
        if kind is AcknowledgeType.RENEW:
            # Only a renewal of a lock that certainly had not expired certainly extends this hold.
            if now_s < hold.until_s:
                hold.until_s = sent_s + self._lock_s - _CLOCK_MARGIN_S
        elif kind is AcknowledgeType.RELEASE:
            self._released[record] = (now_s, hold.delivery_count)
            self._retry_at_s[record] = sent_s + self._retry_delay_s * 2 ** (hold.delivery_count - 1) - _CLOCK_MARGIN_S
        else:
            self._done_s.setdefault(record, now_s)

    def rejected_counts(self, record) -> set[int]:
        """Return the delivery counts at which the record may have been rejected."""
        return {hold.delivery_count for hold in self._holds[record] if hold.session.worker in self._rejecters[record]}

    def never_accepted(self, partition: TopicPartition, offsets) -> list[int]:
        return [offset for offset in offsets if (partition, offset) not in self._maybe_accepted]

    def check_complete(self, partition: TopicPartition, offsets, given_up: int) -> None:
        """The group is past all of `offsets`, so each must be accepted or counted as given up."""
        missing = self.never_accepted(partition, offsets)
        if len(missing) > given_up:
            raise Violation(f"Q4: nobody accepted {missing[:20]} of {partition}, but only {given_up} were given up")
