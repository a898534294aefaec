"""What `produce` does: lines in, acknowledgements counted. Imported when it runs."""

import asyncio
import sys
from collections.abc import AsyncIterator, Coroutine
from dataclasses import dataclass
from typing import IO, Any, Final

import click

from client.cli.failures import CommandFailed, describe, exit_code_of
from client.cli.options import Target
from client.cli.output import count
from client.cli.records.deleted_topics import Absence
from client.cli.records.standard_input import read_lines
from client.cli.terminal import say
from client.config import PRODUCER_KEYS, producer_config
from client.errors import AbortableError, failure
from client.network.client import Cluster
from client.producer.producer import Producer
from cluster.errors import ErrorCode, KafkaError
from cluster.host.clock import SystemClock

_PROGRESS_MS: Final = 500
_LOOK_S: Final = 0.5
#: How long records must wait before it is told why.
_TROUBLE_MS: Final = 2000
#: Below, a rate says more about who types than about what sends.
_RATE_RECORDS_MIN: Final = 1000
#: How long an interrupted command waits for what it has sent.
_LAST_FLUSH_MS: Final = 2000
_WHO_HAS_IT: Final = {-1: "every in-sync replica", 1: "the leader", 0: "nobody (acks=0)"}


@dataclass(frozen=True, slots=True, kw_only=True)
class Shape:
    """How a line becomes a record."""

    topic: str
    separator: bytes | None
    key: bytes | None
    headers: tuple[tuple[str, bytes | None], ...]
    partition: int | None
    tombstones: bool
    #: A line without the separator is a value, an empty one is nothing, and with `tombstones` an empty key is null.
    like_kcat: bool = False

    def is_nothing(self, line: bytes) -> bool:
        """Whether a line is there for the eye alone: between keys and values, that is one without either."""
        if self.like_kcat:
            return not line
        return self.separator is not None and not line.strip() and self.separator not in line

    def split(self, line: bytes, number: int) -> tuple[bytes | None, bytes | None]:
        """(key, value) of a line. Raises CommandFailed for one without the separator."""
        key, value = self.key, line
        if self.separator is not None:
            before, found, after = line.partition(self.separator)
            if found:
                key, value = before, after
            elif not self.like_kcat:
                raise CommandFailed(f"line {number} has no {self.separator.decode()!r} between key and value")
        if self.tombstones:
            return key or (None if self.like_kcat else key), value or None
        return key, value


@dataclass(frozen=True, slots=True, kw_only=True)
class Input:
    """Where records come from: `files`, each of which is a record, or else the pieces of `source`."""

    source: IO[bytes]
    #: What ends a piece. Behind a line the carriage return of Windows goes too, unless `exact`.
    delimiter: bytes = b"\n"
    exact: bool = False
    files: tuple[str, ...] = ()
    #: None for no limit.
    records_max: int | None = None
    #: Hears every value that was sent.
    tee: IO[bytes] | None = None

    async def batches(self, size_bytes_max: int) -> AsyncIterator[list[bytes]]:
        """Raises ValueError for a piece that is too large, and OSError."""
        if not self.files:
            async for pieces in read_lines(self.source, size_bytes_max, self.delimiter, exact=self.exact):
                yield pieces
        for name in self.files:
            yield [_content(name, size_bytes_max)]


def _content(name: str, size_bytes_max: int) -> bytes:
    with open(name, "rb") as file:
        content = file.read(size_bytes_max + 1)
    if len(content) > size_bytes_max:
        raise ValueError(f"{name} has more than {size_bytes_max} bytes")
    return content


class _Progress:
    """Tells on the standard error how far it is: again and again on a terminal, at the end in any case."""

    def __init__(self, producer: Producer, topic: str, acks: int, *, quiet: bool, transactional: bool) -> None:
        self._counters = producer.counters
        self.topic = topic
        self._acks = acks
        self._quiet = quiet
        self._is_terminal = sys.stderr.isatty() and not quiet
        self._clock = SystemClock()
        self._began_ms = self._told_ms = self._clock.now_ms()
        self.sent = 0
        #: How many records are in committed transactions; None where they count when they are acknowledged.
        self.committed = 0 if transactional else None

    def tell(self) -> None:
        now_ms = self._clock.now_ms()
        if self._is_terminal and now_ms - self._told_ms >= _PROGRESS_MS:
            self._told_ms = now_ms
            told = f"{self.sent:,} sent, {self._counters.acknowledged:,} acknowledged{self._rate(now_ms)}"
            click.echo(f"\r{told:<70}", nl=False, err=True)

    def warn(self, text: str) -> None:
        if not self._quiet:
            say(text, err=True)

    def conclude(self, ending: str = "") -> None:
        if self._is_terminal and self._told_ms != self._began_ms:
            click.echo("\r" + " " * 70 + "\r", nl=False, err=True)
        if self._quiet and not ending:
            return
        written = self._counters.acknowledged if self.committed is None else self.committed
        how = f"acknowledged by {_WHO_HAS_IT[self._acks]}" if self.committed is None else "committed"
        missing = f", {self.sent - written:,} not" if written < self.sent else ""
        click.echo(
            f"{ending}{count(self.sent, 'record')} to {self.topic}: {written:,} {how}{missing}"
            f"{self._rate(self._clock.now_ms())}",
            err=True,
        )

    def _rate(self, now_ms: int) -> str:
        passed_ms = now_ms - self._began_ms
        if passed_ms < _PROGRESS_MS or self._counters.acknowledged < _RATE_RECORDS_MIN:
            return ""
        return f", {self._counters.acknowledged * 1000 // passed_ms:,} a second"


class _Commits:
    """When records count: as soon as they are acknowledged, or with a transactional id when they are committed."""

    def __init__(self, producer: Producer, progress: _Progress, every: int | None) -> None:
        """Transactions have `every` records, or are as long as the input."""
        self._producer = producer
        self._progress = progress
        self._every = every

    async def begin(self) -> None:
        if self._progress.committed is not None:
            await self._producer.begin()

    async def on_sent(self) -> None:
        """A record more was sent."""
        committed = self._progress.committed
        if committed is not None and self._every is not None and self._progress.sent - committed >= self._every:
            await self.end()
            await self.begin()

    async def end(self) -> None:
        """Raises CommandFailed when the transaction cannot be committed."""
        if self._progress.committed is None:
            await self._producer.flush()
            return
        try:
            await self._producer.commit()
        except AbortableError as error:
            cause = error.__cause__ if isinstance(error.__cause__, KafkaError) else error
            raise CommandFailed(describe(cause), exit_code_of(cause)) from None
        self._progress.committed = self._progress.sent


async def produce(
    target: Target,
    shape: Shape,
    given_input: Input,
    settings: dict[str, str],
    *,
    create_topic: bool,
    quiet: bool,
    commit_every: int | None = None,
) -> None:
    # The topic is looked up first; what blocks later is an election, and that is waited out as deliveries are.
    patience = str(target.timeout_ms) if target.is_timeout_given else PRODUCER_KEYS["delivery.timeout.ms"].default or ""
    given = target.config(PRODUCER_KEYS, delivery_timeout_ms=patience, max_block_ms=patience, **settings)
    config = producer_config(given)
    cluster = Cluster(config, auto_create=create_topic)
    producer = Producer(given, cluster=cluster)
    progress = _Progress(producer, shape.topic, config.acks, quiet=quiet, transactional=bool(config.transactional_id))
    commits = _Commits(producer, progress, commit_every)
    try:
        await cluster.open(target.timeout_ms)
        await _find_topic(cluster, shape.topic, target.timeout_ms, create_topic=create_topic)
        if sys.stdin.isatty() and not given_input.files and given_input.source.fileno() == 0 and not quiet:
            click.echo("a record a line; end with Ctrl-D", err=True)
        await _watched(
            _send_all(producer, shape, given_input, progress, commits, config.max_request_size),
            producer,
            cluster,
            progress,
        )
    except asyncio.CancelledError:
        await _give_up(producer, progress)
        raise
    except BaseException:
        await producer.close(timeout_ms=_LAST_FLUSH_MS)
        if progress.sent:
            progress.conclude("failed: ")
        raise
    await producer.close()
    error = producer.counters.first_error
    progress.conclude("failed: " if error is not None else "")
    if error is not None:
        # Who waited in vain wants to hear for what, and not only that more time can be allowed.
        raise CommandFailed(describe(error) if error.__cause__ is None else str(error), exit_code_of(error))


async def _watched(
    sending: Coroutine[Any, Any, None], producer: Producer, cluster: Cluster, progress: _Progress
) -> None:
    """See `sending` to its end, say what holds it up, and end it when the topic is no longer there.

    Raises CommandFailed.
    """
    work = asyncio.ensure_future(sending)
    clock = SystemClock()
    since_ms, told = clock.now_ms(), False
    absence = Absence(cluster, (progress.topic,))
    try:
        while not (await asyncio.wait((work,), timeout=_LOOK_S))[0]:
            now_ms = clock.now_ms()
            trouble = producer.trouble
            if trouble is None:
                since_ms, told = now_ms, False
            elif not told and now_ms - since_ms >= _TROUBLE_MS:
                told = True
                progress.warn(f"still trying: {describe(trouble)}")
            absence.check()
        await work
    finally:
        work.cancel()


async def _find_topic(cluster: Cluster, topic: str, timeout_ms: int, *, create_topic: bool) -> None:
    """A topic that is not there is told at once, and not when a record has waited for it."""
    deadline = cluster.deadline(timeout_ms)
    if create_topic:
        await cluster.wait_for_topic(topic, deadline)
        return
    try:
        await cluster.retrying(lambda: cluster.topic(topic, deadline), deadline)
    except KafkaError as error:
        if error.code is not ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
            raise
        told = describe(failure(error.code, topic)).partition(" -> ")[0]
        raise CommandFailed(
            f"{told} -> make it: blumfeld topic create {topic}; or let the cluster make it: --create-topic",
            exit_code_of(error),
        ) from None


async def _send_all(
    producer: Producer,
    shape: Shape,
    given_input: Input,
    progress: _Progress,
    commits: _Commits,
    record_size_max: int,
) -> None:
    """Until the input ends, or a record has failed."""
    await commits.begin()
    try:
        async for lines in given_input.batches(record_size_max):
            for line in lines:
                if shape.is_nothing(line):
                    continue
                key, value = shape.split(line, progress.sent + 1)
                await producer.send(shape.topic, value, key=key, partition=shape.partition, headers=shape.headers)
                progress.sent += 1
                await commits.on_sent()
                if given_input.tee is not None:
                    given_input.tee.write(value or b"")
                if progress.sent == given_input.records_max:
                    await commits.end()
                    return
            progress.tell()
            if producer.counters.first_error is not None:
                return
        await commits.end()
    except ValueError as error:
        raise CommandFailed(f"line {progress.sent + 1}: {error}; records are limited by max.request.size") from None
    except OSError as error:
        raise CommandFailed(f"the input cannot be read: {error.strerror}: {error.filename or 'it'}") from None


async def _give_up(producer: Producer, progress: _Progress) -> None:
    """Interrupted: what was read is sent if that is a matter of moments, and what became of it is told."""
    await producer.close(timeout_ms=_LAST_FLUSH_MS)
    progress.conclude("interrupted: ")
