"""A producer's transactions: what to ask the coordinator next, and what its answers mean for the one that is open.

Owns everything about a transaction that must not go wrong: who the producer is, what belongs to the transaction, when
it may end, and which errors an abort cures. A state machine: time is passed in, requests are handed out one at a time,
and nothing is sent here. Records themselves are the accumulator's; it says when none of them is under way.

There are two protocols. In version 1 every partition and group is added to the transaction before anything is sent for
it. In version 2 the brokers do that when the first records or offsets arrive, and each end of a transaction brings a
new epoch, so that what arrives late belongs to nothing.

Source: KIP-98, KIP-360 (a new epoch after an error), KIP-447 (offsets of a group), KIP-890 (version 2).
"""

from collections import deque
from collections.abc import Mapping
from dataclasses import dataclass
from enum import Enum, IntEnum, auto
from typing import Final

from client.errors import AbortableError, ClientError, FatalError, error_code, failure
from client.group.membership import COORDINATOR_GONE, Identity
from client.group.protocol import by_topic
from client.offsets import OffsetAndMetadata
from client.producer.accumulator import ProducerId
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition
from cluster.wire.messages.transactions import (
    AddOffsetsToTxnRequest,
    AddOffsetsToTxnResponse,
    AddPartitionsToTxnRequest,
    AddPartitionsToTxnResponse,
    AddPartitionsToTxnTopic,
    EndTxnRequest,
    EndTxnResponse,
    InitProducerIdRequest,
    InitProducerIdResponse,
    TxnOffsetCommitRequest,
    TxnOffsetCommitRequestPartition,
    TxnOffsetCommitRequestTopic,
    TxnOffsetCommitResponse,
)
from cluster.wire.schema import Response

TransactionRequest = (
    InitProducerIdRequest | AddPartitionsToTxnRequest | AddOffsetsToTxnRequest | TxnOffsetCommitRequest | EndTxnRequest
)

#: transaction.version: with it brokers add partitions and groups to a transaction by themselves.
IMPLICIT_JOINING: Final = 2
#: The last versions of requests that say nothing about joining, and the last that clients send at all.
_VERSION_MAX: Final[Mapping[type[TransactionRequest], tuple[int, int]]] = {
    InitProducerIdRequest: (5, 5),
    AddPartitionsToTxnRequest: (3, 3),
    AddOffsetsToTxnRequest: (4, 4),
    TxnOffsetCommitRequest: (4, 5),
    EndTxnRequest: (4, 5),
}
#: The transaction before is still being completed, which takes a moment.
COMPLETING_MS: Final = 20


class Phase(Enum):
    """Of the current transaction."""

    #: There is none.
    IDLE = auto()
    OPEN = auto()
    COMMITTING = auto()
    ABORTING = auto()


class _Verdict(IntEnum):
    """What an error means, the worst last."""

    FINE = auto()
    TRY_AGAIN = auto()
    #: The coordinator is another broker by now.
    TRY_ELSEWHERE = auto()
    ABORTABLE = auto()
    #: The coordinator does not know this producer: there is nothing to be aborted, and it needs another id.
    FORGOTTEN = auto()
    FATAL = auto()


_FENCED: Final = frozenset({ErrorCode.PRODUCER_FENCED, ErrorCode.INVALID_PRODUCER_EPOCH})
_FORGOTTEN: Final = frozenset({ErrorCode.UNKNOWN_PRODUCER_ID, ErrorCode.INVALID_PRODUCER_ID_MAPPING})
_FATAL: Final = frozenset(
    {
        ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
        ErrorCode.CLUSTER_AUTHORIZATION_FAILED,
        ErrorCode.INVALID_TXN_STATE,
        ErrorCode.UNSUPPORTED_VERSION,
        ErrorCode.UNSUPPORTED_FOR_MESSAGE_FORMAT,
    }
)
#: For a batch of records: an old epoch may as well come of a transaction that took too long, which an abort will tell.
_FATAL_FOR_RECORDS: Final = _FATAL - {ErrorCode.INVALID_TXN_STATE} | {ErrorCode.PRODUCER_FENCED}


class OffsetsToSend:
    """Offsets of one group that the transaction is to commit. `is_done` when the group's coordinator has them."""

    __slots__ = ("group", "has_joined", "is_done", "offsets")

    def __init__(self, group: Identity, offsets: Mapping[TopicPartition, OffsetAndMetadata]) -> None:
        self.group = group
        #: Those that the coordinator does not have yet.
        self.offsets = dict(offsets)
        #: Whether the group was added to the transaction.
        self.has_joined = False
        self.is_done = not offsets


@dataclass(frozen=True, slots=True, kw_only=True)
class TransactionSettings:
    """The meanings are those of the producer's configuration."""

    transactional_id: str
    transaction_timeout_ms: int
    retry_backoff_ms: int


class Transactions:
    """Of one producer, one after the other."""

    def __init__(self, settings: TransactionSettings) -> None:
        self._settings = settings
        self.phase = Phase.IDLE
        #: Counts the transactions, so that who waited can tell whether it is still the same one.
        self.number = 0
        #: Under which the records of the open transaction are written; None until the coordinator gave one.
        self.producer: ProducerId | None = None
        #: transaction.version of the open transaction, or the last one; 0 before the first.
        self.version = 0
        #: Why this producer is over.
        self.fatal: FatalError | None = None
        #: Why the open transaction can only be aborted.
        self.broken: AbortableError | None = None
        #: The latest error that another attempt may cure, until one succeeds.
        self.trouble: KafkaError | None = None
        #: The number of the latest transaction that was committed.
        self.committed = 0
        #: Somebody asked for a commit, and did not hear yet what became of it.
        self._owes_outcome = False
        #: The producer id, or a new epoch of it, is to be asked for.
        self._wants_producer = False
        #: Records may be under way that were given up: what follows needs another epoch.
        self._needs_new_epoch = False
        self._is_forgotten = False
        #: The coordinator may know of this transaction, so that it has to be told of its end.
        self._has_started = False
        self._joined: set[TopicPartition] = set()
        self._to_join: set[TopicPartition] = set()
        self._offsets: deque[OffsetsToSend] = deque()
        self._in_flight: TransactionRequest | None = None
        #: A request of version 1 that would begin the transaction, and was not answered.
        self._unsure_start: TransactionRequest | None = None
        #: Whether the coordinator was told to end the transaction, and whether it may have done so without a word.
        self._end_was_sent = False
        self._end_is_unsure = False
        self._not_before_ms = 0

    # What the user wants.

    def begin(self, version: int) -> bool:
        """Open a transaction; `version` is the cluster's transaction.version now.

        False when that has to wait, for a producer id or the end of an abort: call it again after every change. Raises
        FatalError, or ClientError(INVALID_TXN_STATE) when there is a transaction already.
        """
        self._raise_fatal()
        if self.phase is Phase.OPEN:
            raise self._misused("a transaction is open already", "commit or abort it first")
        if self.phase is Phase.COMMITTING or self._owes_outcome:
            # Also when it is known by now: who did not hear of it would do the same work again.
            raise self._misused(
                "it was not told yet whether the last transaction is committed", "call commit() again, which will tell"
            )
        if self.phase is Phase.ABORTING:
            return False
        if version >= IMPLICIT_JOINING > self.version > 0:
            # What was sent by the old rules must not count for a transaction by the new ones.
            self._needs_new_epoch = True
            self.version = version
        if self.producer is None or self._needs_new_epoch:
            self._wants_producer = True
            return False
        self.version = version
        self.phase = Phase.OPEN
        self.number += 1
        return True

    def check_open(self) -> None:
        """Raises what keeps records and offsets from the transaction: FatalError, AbortableError, INVALID_TXN_STATE."""
        self._raise_fatal()
        if self.broken is not None:
            raise self.broken
        if self.phase is not Phase.OPEN:
            reason = "no transaction is open" if self.phase is Phase.IDLE else "the transaction is being ended"
            raise self._misused(reason, "call begin() first")

    def enlist(self, partition: TopicPartition) -> None:
        """Records of this partition belong to the open transaction. Raises as `check_open` does."""
        if partition in self._joined and self.phase is Phase.OPEN and self.broken is None:
            return
        self.check_open()
        if self.version >= IMPLICIT_JOINING:
            self._joined.add(partition)
        else:
            self._to_join.add(partition)

    def on_records_sent(self) -> None:
        """Records of the transaction have left, and may have begun it.

        A coordinator that is still completing the transaction before takes the end of one that never began for that of
        a producer of old.
        """
        self._has_started = True

    def may_send(self, partition: TopicPartition) -> bool:
        """Whether the records of a partition may be sent now."""
        return partition in self._joined and self.fatal is None

    def send_offsets(self, group: Identity, offsets: Mapping[TopicPartition, OffsetAndMetadata]) -> OffsetsToSend:
        """Commit these offsets with the transaction. Raises as `check_open` does."""
        self.check_open()
        wanted = OffsetsToSend(group, offsets)
        if not wanted.is_done:
            self._offsets.append(wanted)
        return wanted

    def commit(self) -> None:
        """End the transaction with everything that was sent. May be called again to hear what became of it.

        Raises AbortableError when something of it is missing: then nothing will be committed.
        """
        self._raise_fatal()
        if self.phase is Phase.OPEN or self.phase is Phase.COMMITTING:
            if self.broken is not None:
                raise self.broken
            self.phase = Phase.COMMITTING
            self._owes_outcome = True
        elif not self._owes_outcome:
            raise self._misused("no transaction is open", "call begin() first")

    def on_committed_told(self, number: int) -> None:
        """Whoever asked for the commit of a transaction hears now that it is over.

        Raises ClientError(INVALID_TXN_STATE) when somebody else aborted it meanwhile.
        """
        if self.committed != number:
            raise self._misused("the transaction was aborted before it could be committed", "begin it again")
        self._owes_outcome = False

    def abort(self) -> None:
        """End the transaction as if it had never been. May be called again to wait for the end."""
        self._raise_fatal()
        if self.phase is Phase.IDLE:
            raise self._misused("no transaction is open", "call begin() first")
        if not self.can_abort:
            raise self._misused(
                "the coordinator may have committed the transaction already", "call commit() again, which will tell"
            )
        self.phase = Phase.ABORTING
        self.broken = None
        self._owes_outcome = False
        self._to_join.clear()
        self._offsets.clear()

    @property
    def can_abort(self) -> bool:
        """Whether there is a transaction that is certainly not committed."""
        if self.phase is Phase.IDLE or self.fatal is not None:
            return False
        if self.phase is not Phase.COMMITTING or self.broken is not None:
            return True
        return not self._end_was_sent and not isinstance(self._in_flight, EndTxnRequest)

    @property
    def outlook(self) -> tuple[int, Phase, AbortableError | None, FatalError | None]:
        """What decides about those who wait for a transaction."""
        return self.number, self.phase, self.broken, self.fatal

    def on_records_failed(self, error: KafkaError, *, were_sent: bool) -> None:
        """Records of the transaction were given up, so that it cannot be committed."""
        assert not (self.phase is Phase.COMMITTING and self._end_was_sent), "it ends when all records are written"
        if error.code in _FATAL_FOR_RECORDS:
            self._fail(error)
            return
        # They may yet arrive. A new epoch keeps them from being taken for records of the next transaction.
        self._needs_new_epoch = self._needs_new_epoch or were_sent
        self._break(error)

    # What is to be sent.

    def next_request(self, now_ms: int, *, is_drained: bool) -> TransactionRequest | None:
        """What to ask now; the answer goes to `on_answer`. `is_drained` when no record is waiting or under way."""
        if self._in_flight is not None or self.fatal is not None or now_ms < self._not_before_ms:
            return None
        self._in_flight = self._next(is_drained)
        return self._in_flight

    def wake_ms(self, now_ms: int) -> int | None:
        """When to look again though nothing happened."""
        return self._not_before_ms if self._in_flight is None and now_ms < self._not_before_ms else None

    def version_max(self, request: TransactionRequest) -> int:
        """The highest version of a request that means what the open transaction needs."""
        return _VERSION_MAX[type(request)][self.version >= IMPLICIT_JOINING]

    def _next(self, is_drained: bool) -> TransactionRequest | None:
        if self.phase is Phase.IDLE:
            return self._identify() if self._wants_producer else None
        is_good = self.phase is not Phase.ABORTING and self.broken is None
        if is_good and self._to_join:
            return self._join_partitions()
        if is_good and self._offsets:
            first = self._offsets[0]
            implicit = self.version >= IMPLICIT_JOINING
            self._has_started = self._has_started or implicit
            return self._commit_offsets(first) if implicit or first.has_joined else self._join_group(first)
        if not is_drained or (self.phase is Phase.COMMITTING and not is_good) or self.phase is Phase.OPEN:
            return None
        if self._is_forgotten:
            self._finish()
        elif not self._has_started and self._unsure_start is not None:
            # The coordinator refuses to end what never began, and must hear of the end of what did: so ask again.
            return self._unsure_start
        elif not self._has_started:
            self._finish()
        else:
            producer = self._known_producer()
            return EndTxnRequest(
                transactional_id=self._settings.transactional_id,
                producer_id=producer.producer_id,
                producer_epoch=producer.epoch,
                committed=self.phase is Phase.COMMITTING,
            )
        return self._identify() if self._wants_producer else None

    def _identify(self) -> InitProducerIdRequest:
        request = InitProducerIdRequest(
            transactional_id=self._settings.transactional_id,
            transaction_timeout_ms=self._settings.transaction_timeout_ms,
        )
        if self.producer is not None:
            request.producer_id, request.producer_epoch = self.producer
        return request

    def _join_partitions(self) -> AddPartitionsToTxnRequest:
        producer = self._known_producer()
        return AddPartitionsToTxnRequest(
            v3_and_below_transactional_id=self._settings.transactional_id,
            v3_and_below_producer_id=producer.producer_id,
            v3_and_below_producer_epoch=producer.epoch,
            v3_and_below_topics=[
                AddPartitionsToTxnTopic(name=name, partitions=numbers) for name, numbers in by_topic(self._to_join)
            ],
        )

    def _join_group(self, wanted: OffsetsToSend) -> AddOffsetsToTxnRequest:
        producer = self._known_producer()
        return AddOffsetsToTxnRequest(
            transactional_id=self._settings.transactional_id,
            producer_id=producer.producer_id,
            producer_epoch=producer.epoch,
            group_id=wanted.group.group_id,
        )

    def _commit_offsets(self, wanted: OffsetsToSend) -> TxnOffsetCommitRequest:
        producer = self._known_producer()
        return TxnOffsetCommitRequest(
            transactional_id=self._settings.transactional_id,
            group_id=wanted.group.group_id,
            producer_id=producer.producer_id,
            producer_epoch=producer.epoch,
            generation_id=wanted.group.generation,
            member_id=wanted.group.member_id,
            group_instance_id=wanted.group.group_instance_id,
            topics=[
                TxnOffsetCommitRequestTopic(
                    name=name,
                    partitions=[
                        _offset_to_commit(number, wanted.offsets[TopicPartition(name, number)]) for number in numbers
                    ],
                )
                for name, numbers in by_topic(wanted.offsets)
            ],
        )

    # What comes back.

    def on_answer(self, answer: Response | KafkaError, now_ms: int, *, was_sent: bool = True) -> bool:
        """Take in what came of the request. Whether its coordinator has to be looked up again.

        `was_sent` is False when it is certain that no coordinator has seen it.
        """
        request, self._in_flight = self._in_flight, None
        assert request is not None
        codes = _codes(request, answer)
        # Of several errors the worst counts; that a partition was not tried, because of another one, is none.
        worst = max(
            codes,
            key=lambda code: (_verdict(request, code), code is not ErrorCode.OPERATION_NOT_ATTEMPTED),
            default=ErrorCode.NONE,
        )
        verdict = _verdict(request, worst)
        if was_sent:
            self._remember_doubts(request, answer, worst, verdict)
        if isinstance(answer, TxnOffsetCommitResponse):
            self._on_offsets(answer)
        if verdict is _Verdict.FINE:
            self.trouble = None
            self._on_success(request, answer)
            return False
        error = answer if isinstance(answer, KafkaError) else failure(worst, self._subject(request))
        if verdict <= _Verdict.TRY_ELSEWHERE:
            self.trouble = error
            is_short = worst is ErrorCode.CONCURRENT_TRANSACTIONS
            backoff_ms = self._settings.retry_backoff_ms
            self._not_before_ms = now_ms + (min(COMPLETING_MS, backoff_ms) if is_short else backoff_ms)
            return verdict is _Verdict.TRY_ELSEWHERE
        if verdict is _Verdict.FATAL or self._must_not_go_on(request, verdict):
            self._fail(error)
            return False
        if verdict is _Verdict.FORGOTTEN:
            self._is_forgotten = self._needs_new_epoch = True
        self._break(error)
        return False

    def _remember_doubts(
        self, request: TransactionRequest, answer: Response | KafkaError, code: ErrorCode, verdict: _Verdict
    ) -> None:
        """What had no answer may have been carried out; so may that over which a coordinator lost its office."""
        no_answer = verdict is _Verdict.TRY_ELSEWHERE or (
            isinstance(answer, KafkaError) and verdict is _Verdict.TRY_AGAIN
        )
        if isinstance(request, EndTxnRequest):
            self._end_was_sent = True
            self._end_is_unsure = self._end_is_unsure or no_answer or code is ErrorCode.UNKNOWN_SERVER_ERROR
        elif isinstance(request, AddPartitionsToTxnRequest | AddOffsetsToTxnRequest):
            if no_answer:
                self._unsure_start = request
            elif verdict is not _Verdict.TRY_AGAIN:
                self._unsure_start = None

    def _must_not_go_on(self, request: TransactionRequest, verdict: _Verdict) -> bool:
        """Whether an error that an abort cures usually is the end here."""
        if not isinstance(request, EndTxnRequest):
            return False
        # A refusal after an unknown outcome proves nothing: the earlier attempt may have committed the transaction.
        return self._end_is_unsure if self.phase is Phase.COMMITTING else verdict is _Verdict.ABORTABLE

    def _on_success(self, request: TransactionRequest, answer: Response | KafkaError) -> None:
        match answer:
            case InitProducerIdResponse():
                self.producer = ProducerId(answer.producer_id, answer.producer_epoch)
                self._wants_producer = self._needs_new_epoch = False
            case AddPartitionsToTxnResponse():
                assert isinstance(request, AddPartitionsToTxnRequest)
                self._has_started = True
                added = {
                    TopicPartition(topic.name, number)
                    for topic in request.v3_and_below_topics
                    for number in topic.partitions
                }
                self._joined |= added
                self._to_join -= added
            case AddOffsetsToTxnResponse():
                self._has_started = True
                if self._offsets:
                    self._offsets[0].has_joined = True
            case TxnOffsetCommitResponse():
                pass
            case EndTxnResponse():
                if answer.producer_id >= 0:
                    self.producer = ProducerId(answer.producer_id, answer.producer_epoch)
                    self._needs_new_epoch = False
                self._finish()

    def _on_offsets(self, answer: TxnOffsetCommitResponse) -> None:
        if not self._offsets:
            return
        wanted = self._offsets[0]
        for topic in answer.topics:
            for told in topic.partitions:
                if told.error_code == ErrorCode.NONE:
                    wanted.offsets.pop(TopicPartition(topic.name, told.partition_index), None)
        if not wanted.offsets:
            wanted.is_done = True
            self._offsets.popleft()
        elif all(told.error_code == ErrorCode.NONE for topic in answer.topics for told in topic.partitions):
            self._break(failure(ErrorCode.UNKNOWN_SERVER_ERROR, wanted.group.group_id, "the answer is incomplete"))

    # What follows.

    def _finish(self) -> None:
        if self.phase is Phase.COMMITTING:
            self.committed = self.number
        self.phase = Phase.IDLE
        self.broken = None
        # Asked for at once, so that the next transaction need not wait for it.
        self._wants_producer = self._needs_new_epoch
        self._is_forgotten = self._has_started = self._end_was_sent = self._end_is_unsure = False
        self._unsure_start = None
        self._joined.clear()
        self._to_join.clear()
        self._offsets.clear()

    def _break(self, error: KafkaError) -> None:
        """The open transaction cannot be committed. While it is being aborted that is no news."""
        if self.phase in (Phase.OPEN, Phase.COMMITTING) and self.broken is None:
            self.broken = AbortableError.because(error, self._settings.transactional_id)

    def _fail(self, error: KafkaError) -> None:
        if self.fatal is not None:
            return
        if error.code in _FENCED:
            error = failure(ErrorCode.PRODUCER_FENCED)
        told = FatalError.because(error, self._settings.transactional_id)
        if self.phase is Phase.COMMITTING and self._end_is_unsure:
            told = FatalError(
                told.code,
                f"{told.message}; the commit had no answer before that, so that it may or may not have happened",
                subject=told.subject,
                advice="read what was written, with isolation.level=read_committed, before you write it again",
            )
        self.fatal = told

    def _raise_fatal(self) -> None:
        if self.fatal is not None:
            raise self.fatal

    def _misused(self, reason: str, advice: str) -> ClientError:
        return ClientError(ErrorCode.INVALID_TXN_STATE, reason, subject=self._settings.transactional_id, advice=advice)

    def _known_producer(self) -> ProducerId:
        assert self.producer is not None
        return self.producer

    def _subject(self, request: TransactionRequest) -> str:
        if isinstance(request, AddOffsetsToTxnRequest | TxnOffsetCommitRequest):
            return request.group_id
        return self._settings.transactional_id


def _offset_to_commit(number: int, offset: OffsetAndMetadata) -> TxnOffsetCommitRequestPartition:
    return TxnOffsetCommitRequestPartition(
        partition_index=number,
        committed_offset=offset.offset,
        committed_leader_epoch=offset.leader_epoch,
        committed_metadata=offset.metadata,
    )


def _codes(request: TransactionRequest, answer: Response | KafkaError) -> list[ErrorCode]:
    """What an answer says, of each partition where it says it so."""
    match answer:
        case KafkaError():
            return [answer.code]
        case AddPartitionsToTxnResponse():
            return [
                error_code(each.partition_error_code)
                for topic in answer.results_by_topic_v3_and_below
                for each in topic.results_by_partition
            ]
        case TxnOffsetCommitResponse():
            return [error_code(each.error_code) for topic in answer.topics for each in topic.partitions]
        case InitProducerIdResponse() | AddOffsetsToTxnResponse() | EndTxnResponse():
            return [error_code(answer.error_code)]
    raise AssertionError(f"{answer} answers no {request}")


def _verdict(request: TransactionRequest, code: ErrorCode) -> _Verdict:
    if code is ErrorCode.NONE:
        return _Verdict.FINE
    if code in COORDINATOR_GONE:
        return _Verdict.TRY_ELSEWHERE
    if code.retriable:
        return _Verdict.TRY_AGAIN
    if code in _FENCED or code in _FATAL or isinstance(request, InitProducerIdRequest):
        return _Verdict.FATAL
    if code in _FORGOTTEN:
        return _Verdict.FORGOTTEN
    if code is ErrorCode.TRANSACTION_ABORTABLE or not isinstance(request, EndTxnRequest):
        # Differs from Kafka: an error that is not known is no reason to give up the producer, as an abort undoes
        # whatever came of it.
        return _Verdict.ABORTABLE
    return _Verdict.FATAL
