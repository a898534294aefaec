"""Names the likely cause of a failure, from the requests that the program has sent. No I/O."""

from enum import Enum
from typing import Final, NamedTuple

from client.wording import without_advice
from cluster.errors import KafkaError
from cluster.ids import TopicPartition
from cluster.records.batch import parse_header, records_of
from cluster.wire.messages.share_fetch import AcknowledgeType
from testkit.proxy.calls import Call
from testkit.verdict.findings import Verdict


class Habit(Enum):
    """A wrong habit of a program, with its cure."""

    LATEST = "without a committed offset, the consumer starts at the end -> set auto.offset.reset=earliest"
    REUSED_SEQUENCE = (
        "the broker takes a new batch for a retry, and drops it -> send one batch at a time, or use another release of "
        "the library"
    )
    EARLY_MARKER = (
        "an input is skipped because it was marked as done before its work was stored -> store the marker in the same "
        "transaction as the work, or after it"
    )
    COMMIT_AT_EXIT = (
        "a failed write ends the program, which commits its input as it closes -> turn off automatic commits, and "
        "commit only stored records"
    )
    EARLY_ANSWER = "the service answers before its record is stored -> wait for each delivery's result, and check it"
    COMMIT_AT_CLOSE = (
        "closing the consumer commits unfinished work -> empty all buffers and flush() before the last commit"
    )
    OVERTAKING_COMMIT = (
        "an offset is committed before earlier records are done -> commit only up to the first unfinished record"
    )
    UNAWAITED_WRITE = (
        "the write to one topic is not awaited -> wait for the result of every delivery, also of dead letters, before "
        "the input counts as done"
    )
    IGNORED_ERROR = "a failed write is ignored -> check each delivery's result, and retry or exit without committing"
    EARLY_COMMIT = (
        "offsets are committed before the work is done -> turn off automatic commits, and commit only once buffers, "
        "workers and flush() have finished"
    )
    NO_REWIND = "the consumer continues after a failed commit or an abort -> seek to the committed offsets, or exit"
    DELIVERY_LIMIT = (
        "the share group gives up records that are released too often -> wait before a release, or give the group a "
        "dead-letter topic"
    )
    WEAK_ACKS = "a write counts as done before it is replicated -> set acks=all, and check each delivery's result"
    UNCOMMITTED_READS = "aborted records are processed -> set isolation.level=read_committed"
    NO_IDEMPOTENCE = "a retry is stored again -> set enable.idempotence=true, and leave retries to the library"
    REPEATED_TRANSACTION = "a commit with an unknown outcome is taken as failed -> retry the commit, not the work"
    NO_FENCING = (
        "a former owner of the partitions can still commit its transaction -> send the offsets with the consumer's "
        "group metadata, or use one transactional.id for each input partition"
    )
    OFFSETS_OUTSIDE = (
        "offsets are committed outside the transaction -> send them to the transaction, and turn off automatic commits"
    )
    NO_TRANSACTION = "output and offsets are not one transaction -> send the offsets to the transaction, or store by id"
    REPEATED_WRITE = "the program repeats a write whose outcome is unknown -> leave retries to an idempotent producer"
    UNFINISHED_AT_REVOCATION = (
        "unfinished work is committed or dropped at a revocation -> finish it and flush() before the commit"
    )
    STALE_WRITE = (
        "a late write of the former owner replaces newer data -> write only if the stored offset or version is older"
    )
    FORMER_OWNER = "the former owner still writes -> send the offsets to the transaction, or store by id"
    COUNTED_OFFSETS = "offsets are taken to have no gaps -> commit the last record's offset plus one"

    def text(self, *, is_sink: bool) -> str:
        """Return the habit with the cure for a topic, or with that for a database or an API."""
        if is_sink and self in _CURES_AT_A_SINK:
            return f"{without_advice(self.value)} -> {_CURES_AT_A_SINK[self]}"
        return self.value


_STORE_BY_ID: Final = "store by the record's id: with a unique key and an upsert, or with an idempotency key"
_CURES_AT_A_SINK: Final = {
    Habit.EARLY_ANSWER: "answer only after the write has succeeded",
    Habit.COMMIT_AT_CLOSE: "store all buffered records before the last commit",
    Habit.IGNORED_ERROR: (
        "retry until the write succeeds, exit without committing, or send the record to a dead-letter topic; a "
        "framework's default handler may skip the record after its last attempt"
    ),
    Habit.EARLY_COMMIT: "turn off automatic commits, and commit only once the write has succeeded",
    Habit.UNFINISHED_AT_REVOCATION: "store it before the commit",
    Habit.NO_TRANSACTION: _STORE_BY_ID,
    Habit.REPEATED_WRITE: _STORE_BY_ID,
    Habit.FORMER_OWNER: _STORE_BY_ID,
}
#: These habits of a producer explain nothing in a database or an API.
_OF_PRODUCERS: Final = (
    Habit.REUSED_SEQUENCE,
    Habit.WEAK_ACKS,
    Habit.NO_IDEMPOTENCE,
    Habit.NO_FENCING,
    Habit.OFFSETS_OUTSIDE,
)
#: The requests always show these habits, so a program without the fact does not have them.
_ALWAYS_SEEN: Final = (
    Habit.LATEST,
    Habit.WEAK_ACKS,
    Habit.UNCOMMITTED_READS,
    Habit.OFFSETS_OUTSIDE,
    Habit.REPEATED_TRANSACTION,
)


#: The habits that can explain each verdict, with the most specific first.
_EXPLANATIONS: Final = {
    Verdict.LOST: (
        Habit.LATEST,
        Habit.REUSED_SEQUENCE,
        Habit.EARLY_MARKER,
        Habit.UNAWAITED_WRITE,
        Habit.EARLY_ANSWER,
        Habit.COMMIT_AT_EXIT,
        Habit.COMMIT_AT_CLOSE,
        Habit.OVERTAKING_COMMIT,
        Habit.IGNORED_ERROR,
        Habit.EARLY_COMMIT,
        Habit.NO_REWIND,
        Habit.DELIVERY_LIMIT,
        Habit.WEAK_ACKS,
        Habit.OFFSETS_OUTSIDE,
    ),
    Verdict.DOUBLED: (
        Habit.UNCOMMITTED_READS,
        Habit.NO_IDEMPOTENCE,
        Habit.REPEATED_TRANSACTION,
        Habit.NO_FENCING,
        Habit.OFFSETS_OUTSIDE,
        Habit.NO_TRANSACTION,
    ),
}
_FAILURES: Final = ("refuse", "error", "lose-response")
#: The limit of `group.share.delivery.count.limit`, which the cluster of the scenarios uses.
DELIVERIES_MAX: Final = 25


class Cause(NamedTuple):
    """A habit, with the fact that points to it."""

    habit: Habit
    fact: str


class Evidence:
    """The facts in one trial's requests that point to wrong habits. A fact alone is no failure."""

    def __init__(self) -> None:
        self.reads_uncommitted = False
        #: Whether the program has got SIGTERM.
        self.is_stopping = False
        self.has_failed_write = False
        self.has_committed_during_faults = False
        self._facts: dict[Habit, str] = {}
        #: The contents of the batches that brokers have got, by producer, epoch, partition and sequence.
        self._sequences: dict[tuple[int, int, TopicPartition, int], int] = {}
        self._unanswered: set[tuple[TopicPartition, int]] = set()
        self._positions: dict[TopicPartition, int] = {}
        self._releases: dict[tuple[object, int, int], int] = {}
        #: The action of the fault that has hit the last write, if any.
        self._last_write_fault = ""
        #: Whether the program has written nothing since it first committed past a failed write.
        self._may_be_closing = False
        self._has_failed_since_start = False
        #: Whether a start has committed after its own failed write, and after SIGTERM.
        self._has_committed_after_failure = False
        self._has_committed_at_stop = False
        self._has_aborted = False
        self._has_lost_commit_response = False
        self._apis: set[str] = set()

    def note(self, habit: Habit, fact: str) -> None:
        self._facts.setdefault(habit, fact)

    def cause_of(self, verdict: Verdict, *, is_sink: bool = False) -> Cause | None:
        """`is_sink` says that the records are lost or doubled in a database or an API."""
        habits = (each for each in _EXPLANATIONS[verdict] if not (is_sink and each in _OF_PRODUCERS))
        return next((Cause(each, self._facts[each]) for each in habits if each in self._facts), None)

    def possible(self, usual: Habit, *, is_sink: bool) -> Habit | None:
        """Return a scenario's usual habit if the requests allow it, or else the habit that remains."""
        # If a program commits nothing after the fault, the commit that loses records has come before it.
        others = [Habit.EARLY_COMMIT] if usual in (Habit.IGNORED_ERROR, Habit.COMMIT_AT_CLOSE) else []
        return next((each for each in (usual, *others) if self.allows(each, is_sink=is_sink)), None)

    def allows(self, habit: Habit, *, is_sink: bool) -> bool:
        """Return whether the program can have a habit, although no fact points to it."""
        match habit:
            case Habit.IGNORED_ERROR:
                return self._has_committed_after_failure
            case Habit.COMMIT_AT_CLOSE:
                return self._has_committed_at_stop and self.has_committed_during_faults
            case Habit.EARLY_COMMIT | Habit.OVERTAKING_COMMIT:
                return self.has_committed_during_faults
            case Habit.EARLY_MARKER:
                return is_sink
            case Habit.NO_TRANSACTION | Habit.FORMER_OWNER:
                return is_sink or "TxnOffsetCommit" not in self._apis
        return habit not in _ALWAYS_SEEN

    def on_write(self, action: str) -> None:
        """Note a write to a topic or a sink. `action` is that of its fault, or empty."""
        self._last_write_fault = action
        self.has_failed_write |= action in _FAILURES
        self._has_failed_since_start |= action in _FAILURES
        self._may_be_closing = False

    def on_start(self) -> None:
        self.is_stopping = self._has_failed_since_start = False

    def on_exit(self) -> None:
        """Note that the program has ended by itself."""
        if self._may_be_closing and Habit.IGNORED_ERROR in self._facts:
            del self._facts[Habit.IGNORED_ERROR]
            self.note(Habit.COMMIT_AT_EXIT, "offsets were committed after a failed write, and then the program ended")
        self._may_be_closing = False
        self._last_write_fault = ""

    def on_commit(self, *, is_write_held: bool, is_answer: bool = False) -> None:
        """Note that the program has called some input done: by a commit, or by its answer to a caller."""
        done = "an id was accepted" if is_answer else "offsets were committed"
        self._has_committed_after_failure |= self._has_failed_since_start
        self._has_committed_at_stop |= self.is_stopping
        if self._last_write_fault in _FAILURES:
            self._may_be_closing |= not is_answer and Habit.IGNORED_ERROR not in self._facts
            self.note(Habit.IGNORED_ERROR, f"{done} after a failed write, and before any further write")
        elif is_write_held and is_answer:
            self.note(Habit.EARLY_ANSWER, f"{done} while a write had no response")
        elif is_write_held and self.is_stopping:
            self.note(Habit.COMMIT_AT_CLOSE, f"{done} after SIGTERM, while a write had no response")
        elif is_write_held and not self._last_write_fault:
            self.note(Habit.OVERTAKING_COMMIT, f"{done} after later writes, while an earlier one had no response")
        elif is_write_held:
            self.note(Habit.EARLY_COMMIT, f"{done} while a write had no response")

    def on_request(self, call: Call, action: str) -> None:
        """`action` is that of the request's fault, or empty."""
        self._apis.add(call.api)
        match call.api:
            case "Produce":
                self._read_produce(call, action)
            case "Fetch":
                self._read_fetch(call)
            case "EndTxn":
                if call.body.committed and self._has_aborted:
                    self.note(Habit.NO_REWIND, "a transaction was committed after an abort, and no input read again")
                self._has_aborted |= not call.body.committed
                self._has_lost_commit_response |= action == "lose-response"
            case "TxnOffsetCommit":
                for disproved in (Habit.NO_TRANSACTION, Habit.OFFSETS_OUTSIDE):
                    self._facts.pop(disproved, None)
                if not call.body.member_id and "JoinGroup" in self._apis:
                    self.note(Habit.NO_FENCING, "TxnOffsetCommit names no member of the group")
            case "ShareFetch" | "ShareAcknowledge":
                self._read_releases(call)
        if {"OffsetCommit", "EndTxn"} <= self._apis and "TxnOffsetCommit" not in self._apis:
            self.note(Habit.OFFSETS_OUTSIDE, "the program sent EndTxn and OffsetCommit, but no TxnOffsetCommit")

    def _read_produce(self, call: Call, action: str) -> None:
        for topic, entry in call.entries:
            for each in entry.partition_data:
                try:
                    header = parse_header(each.records or b"")
                except KafkaError:
                    continue
                key = TopicPartition(topic, each.index)
                content = hash(bytes(records_of(each.records, header)))
                if header.producer_id < 0:
                    if (key, content) in self._unanswered:
                        self.note(Habit.NO_IDEMPOTENCE, f"a batch for {topic}/{each.index} came twice without an id")
                    if action == "lose-response":
                        self._unanswered.add((key, content))
                elif action in ("", "lose-response"):
                    sequence = (header.producer_id, header.producer_epoch, key, header.base_sequence)
                    if self._sequences.setdefault(sequence, content) != content:
                        fact = f"sequence {header.base_sequence} of {topic}/{each.index} was sent with two contents"
                        self.note(Habit.REUSED_SEQUENCE, fact)

    def _read_fetch(self, call: Call) -> None:
        self.reads_uncommitted |= not call.body.isolation_level
        for topic, entry in call.entries:
            for each in entry.partitions:
                key = TopicPartition(topic, each.partition)
                if each.fetch_offset < self._positions.get(key, 0):
                    self._has_aborted = False
                    fact = f"{topic}/{each.partition} was read again from offset {each.fetch_offset}"
                    if self._has_lost_commit_response:
                        self.note(Habit.REPEATED_TRANSACTION, f"{fact}, after the response to EndTxn was lost")
                    elif "TxnOffsetCommit" not in self._apis:
                        self.note(Habit.NO_TRANSACTION, f"{fact}, and no offsets were sent to a transaction")
                self._positions[key] = each.fetch_offset

    def _read_releases(self, call: Call) -> None:
        for topic in call.body.topics:
            for partition in topic.partitions:
                for batch in partition.acknowledgement_batches:
                    if AcknowledgeType.RELEASE in batch.acknowledge_types:
                        key = (topic.topic_id, partition.partition_index, batch.first_offset)
                        self._releases[key] = self._releases.get(key, 0) + 1
                        if 2 * self._releases[key] > DELIVERIES_MAX:
                            self.note(Habit.DELIVERY_LIMIT, f"offset {batch.first_offset} was released again and again")
