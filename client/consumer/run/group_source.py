"""The records of a consumer group, or of a manual assignment, for a worker.

A record is done when its ticket is acknowledged, and the automatic commits stop at the first open ticket. A partition
that must move first waits for its running handlers, while the others are still read.

The number of dead letters in a row is the metadata of each committed offset. A partition's next owner continues from
that number, so restarts and rebalances during an outage make no further dead letters.
"""

import asyncio
import re
import sys
from collections.abc import Collection
from functools import partial
from operator import attrgetter
from typing import TYPE_CHECKING, Any, Final

from client.config import ConsumerConfig
from client.consumer.decoder import RecordDecoder
from client.consumer.reader import Reader
from client.consumer.record_reader import ConsumerRecord
from client.consumer.run.batch_scheduler import BatchScheduler
from client.consumer.run.handlers import Steps, span_of
from client.consumer.run.jobs import Job
from client.consumer.run.options import BatchOptions, RunOptions
from client.consumer.run.record_scheduler import RecordScheduler
from client.consumer.run.source import LAST_COMMIT_MS, READ_MS, NoDeadLetter
from client.consumer.run.status import RunTotals, Standing, Standings
from client.consumer.run.worker import SLOW_HANDLER_ADVICE, source_of_handler
from client.group.membership import Callback, Revoked
from client.network.retry import Deadline
from client.replay_headers import is_for_other_group
from client.wording import describe_exception
from cluster.config.values import ConfigError
from cluster.errors import KafkaError
from cluster.ids import TopicPartition

if TYPE_CHECKING:
    from client.consumer.run.dead_letters import DeadLetters

#: How often a revocation looks whether its handlers have ended.
_REVOCATION_CHECK_MS: Final = 50
#: While enough jobs are ready, reads are so far apart. A full window would otherwise cost a read for each record.
_BACKLOG_MS: Final = 20
#: For batches, a read takes the records of so many polls, because it costs more than its records do.
_POLLS_AT_ONCE: Final = 4
#: Health sees only commits, so there are at least so many within `stall_ms`.
_COMMITS_PER_STALL: Final = 6
_ROW_PREFIX: Final = "blumfeld.dead_letters_in_a_row="


class GroupSource:
    """A `Source`, and the `RecordHolder` of its reader."""

    def __init__(self, reader: Reader, options: RunOptions | BatchOptions) -> None:
        _check_reader(reader)
        config, totals, decoder = reader.config, reader.status.totals, reader.decoder.for_run()
        self._reader, self._config, self._options, self._totals = reader, config, options, totals
        self.handler_wait_ms, self.stall_ms = config.handler_wait_ms, options.stall_ms
        self._records_max = config.max_poll_records
        self._takes_batches = isinstance(options, BatchOptions)
        span = span_of(config, config.group_id, takes_batches=self._takes_batches)
        letters_max = None if options.dead_letter_topic is None else options.dead_letters_in_a_row
        self.steps: Steps
        self.scheduler: RecordScheduler | BatchScheduler
        if isinstance(options, BatchOptions):
            window_records = config.acknowledgement_window_records
            self.scheduler = BatchScheduler(options, totals, letters_max=letters_max, window_records=window_records)
            self.steps = Steps(partial(_decode_batch, decoder), span)
            self._records_max *= _POLLS_AT_ONCE
            self.stall_ms += options.max_wait_ms
        else:
            self.scheduler = RecordScheduler(
                options,
                totals,
                order=options.order,
                concurrency=options.concurrency,
                retries=options.retries,
                letters_max=letters_max,
            )
            self.steps = Steps(None if decoder.is_identity else decoder.decode, span)
        self._dead_letters: DeadLetters | None = None
        self._read_count = 0
        #: The revocation that waits for handlers, and the end of that wait.
        self._revocation: tuple[Revoked, Deadline] | None = None
        #: The partitions of the last check of health.
        self._watched: Collection[TopicPartition | None] = ()

    def wakeup(self) -> None:
        self._reader.wakeup()

    async def open(self) -> None:
        reader = self._reader
        reader.hand_over(self)
        reader.progress.commit_metadata = partial(_row_metadata, self._totals)
        reader.commits.interval_ms = min(self._config.auto_commit_interval_ms, self.stall_ms // _COMMITS_PER_STALL)
        reader.rebalances.prefer_consumer_protocol()
        if (topic := self._options.dead_letter_topic) is not None:
            # Imported late because it loads the producer.
            from client.consumer.run.dead_letters import DeadLetters

            self._dead_letters = DeadLetters(reader.cluster, self._config, topic)
            await self._dead_letters.check_topic()

    async def close(self) -> None:
        reader = self._reader
        reader.hand_over(None)
        reader.commits.interval_ms = self._config.auto_commit_interval_ms
        try:
            if self._dead_letters is not None:
                await self._dead_letters.close()
            if not reader.is_closed:
                await reader.commits.commit_automatically(reader.cluster.deadline(LAST_COMMIT_MS))
        finally:
            if not reader.is_closed:
                reader.rebalances.on_run_ended()

    # Reading.

    async def read(self) -> None:
        reader, scheduler = self._reader, self.scheduler
        if scheduler.ready_count > 2 * scheduler.concurrency and self._read_count < self._records_max:
            await reader.clock.sleep_ms(_BACKLOG_MS)
        elif scheduler.ready_count and self._takes_batches:
            await asyncio.sleep(0)
        await reader.cluster.background.let_run()
        timeout_ms = _REVOCATION_CHECK_MS
        if self._revocation is None:
            timeout_ms = max(timeout_ms, min(READ_MS, reader.commits.interval_ms))
        self._read_count = 0
        if not reader.is_stopped:
            await reader.wait_for(self._take, self._may_start, reader.cluster.deadline(timeout_ms), was_stopped=False)

    def _take(self) -> bool:
        """Move records from the fetcher to the scheduler. Return whether there were any."""
        reader, scheduler, assignment = self._reader, self.scheduler, self._reader.fetcher.assignment
        if (letters := self._dead_letters) is not None and any(each.topic == letters.topic for each in assignment):
            raise ValueError(f"dead_letter_topic is {letters.topic}, which this consumer reads: choose another topic")
        if scheduler.is_stopped:
            return False
        self._take_over_row()
        scheduler.partition_count = max(1, len(assignment))
        if self._revocation is not None and self._revocation[0] is not reader.rebalances.next_callback:
            self._revocation = None
        records = reader.progress.take(self._records_max, self._room, shares_tickets=self._takes_batches)
        for_others = [
            record
            for record in filter(attrgetter("headers"), records)
            if is_for_other_group(reader.group_id, record.topic, record.key, record.value, record.headers)
        ]
        scheduler.add(records, for_others, reader.clock.now_ms())
        self._read_count = len(records)
        return bool(records)

    def _room(self, partition: TopicPartition) -> int:
        is_leaving = self._revocation is not None and partition in self._revocation[0].partitions
        if is_leaving or not self.scheduler.has_room(partition):
            return 0
        if self._takes_batches and (self.scheduler.running or self.scheduler.ready_count):
            # Batches keep the order of the reads, so in a backlog each read must have records of all partitions.
            return max(1, self._records_max // self.scheduler.partition_count)
        return sys.maxsize

    def _may_start(self, callback: Callback) -> bool:
        if not isinstance(callback, Revoked):
            return True
        if self._revocation is None or self._revocation[0] is not callback:
            self._revocation = callback, self._reader.cluster.deadline(self.handler_wait_ms)
            self.on_revoked(callback.partitions)
        return not (self.scheduler.is_running(callback.partitions) and self._revocation[1].remaining_ms())

    # The methods of `RecordHolder`.

    def on_revoked(self, partitions: Collection[TopicPartition]) -> None:
        self.scheduler.revoke(partitions)
        self.wakeup()

    def has_records_in_flight(self, partitions: Collection[TopicPartition]) -> bool:
        return self.scheduler.is_running(partitions)

    @property
    def is_caller_a_handler(self) -> bool:
        return source_of_handler.get() is self

    def on_given_up(self, partitions: Collection[TopicPartition]) -> None:
        for job in self.scheduler.running:
            if job.is_in(partitions):
                self._reader.cluster.problems.warn(
                    ("running", job.partition),
                    f"the handler is still running for {job.place}, whose partition this consumer has given up, so "
                    f"the record will be read again -> {SLOW_HANDLER_ADVICE}",
                )

    # Dead letters.

    async def give_up(self, job: Job, error: Exception) -> str:
        if self._dead_letters is None:
            raise NoDeadLetter("-> fix the handler, or pass dead_letter_topic to continue after such records")
        try:
            await self._dead_letters.write(job.records[0], error, job.attempts)
        except (Exception, asyncio.CancelledError) as cause:
            raise NoDeadLetter(f"its dead letter could not be written: {describe_exception(cause)}") from None
        self._totals.dead_records += 1
        if self._totals.dead_letters_in_a_row:
            self._reader.clock.call_later_ms(0, self._commit_row)
        return f"is now in the dead-letter topic {self._dead_letters.topic}"

    def _commit_row(self) -> None:
        """Even a killed process must leave its number of dead letters in a row. Automatic commits retry this."""
        if not (self.scheduler.is_stopped or self._reader.is_stopped):
            commits = self._reader.commits
            commits.send_in_background(commits.begin(None), lambda *_: None)

    def _take_over_row(self) -> None:
        found = self._reader.commits.found_metadata
        while found:
            if row := re.fullmatch(re.escape(_ROW_PREFIX) + "([0-9]{1,10})", found.pop()):
                self._totals.dead_letters_in_a_row = max(self._totals.dead_letters_in_a_row, int(row[1]))

    # Health.

    def standings(self) -> Standings:
        reader, now_ms = self._reader, self._reader.clock.now_ms()
        statuses, session = reader.fetcher.statuses(), reader.rebalances.session
        standings: dict[TopicPartition | None, Standing] = {}
        is_joining = session is not None and session.state(now_ms) != "stable"
        if is_joining and not statuses:
            # An eager rebalance takes all partitions, and usually gives most of them back.
            standings = dict.fromkeys(self._watched, Standing(None, is_waiting=True))
        is_unknown = (is_joining and not statuses) or reader.rebalances.missing_topics.trouble is not None
        standings[None] = Standing(None, is_unknown)
        for partition, status in statuses.items():
            committed, end = reader.commits.offsets.get(partition), reader.end_offsets.latest(partition, status, now_ms)
            is_done = committed is not None and end is not None and committed >= end
            standings[partition] = Standing(committed, not (is_done or status.is_paused))
        self._watched = standings.keys()
        return standings

    def known_cause(self, partition: TopicPartition | None) -> KafkaError | None:
        return self._reader.reporter.known_cause(partition)


def _row_metadata(totals: RunTotals) -> str:
    return f"{_ROW_PREFIX}{totals.dead_letters_in_a_row}" if totals.dead_letters_in_a_row else ""


def _decode_batch(decoder: RecordDecoder, records: list[ConsumerRecord]) -> list[ConsumerRecord[Any, Any]]:
    """The handler may change its list."""
    return records.copy() if decoder.is_identity else list(map(decoder.decode, records))


def _check_reader(reader: Reader) -> None:
    reader.check_open()
    reader.check_not_in_listener("run")
    _check_settings(reader.config)
    if reader.rebalances.session is None and not reader.fetcher.assignment:
        raise ValueError("run() has nothing to read: call subscribe or assign first")
    if not reader.progress.is_explicit and reader.has_polled:
        raise ConfigError("run() cannot follow a poll in the implicit mode: set acknowledgement.mode=explicit")


def _check_settings(config: ConsumerConfig) -> None:
    """Raise ConfigError for a setting with which `run` could not keep its promises."""
    if not config.group_id:
        raise ConfigError("run() needs group.id, for which the offsets are committed")
    for setting, is_set in (
        ("acknowledgement.mode=implicit", config.names_implicit_mode),
        ("enable.auto.commit=false", not config.enable_auto_commit),
        ("enable.auto.offset.store=false", not config.enable_auto_offset_store),
    ):
        if is_set:
            raise ConfigError(
                f"run() cannot be used with {setting}: remove that setting, "
                "because run() commits each record itself, and only after its handler has returned"
            )
