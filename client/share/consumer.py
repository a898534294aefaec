"""`ShareConsumer`: a worker that takes records from topics as from a queue, as a member of a share group (KIP-932)."""

import signal
from collections.abc import Awaitable, Callable, Iterable, Mapping
from functools import partial
from types import TracebackType
from typing import Generic, Self

from client.arguments import check_integer
from client.config import Setting, merge_settings, share_consumer_config
from client.consumer.decoder import RecordDecoder
from client.consumer.health import ConsumerHealth
from client.consumer.run.options import ConcurrentOptions, takes_options
from client.consumer.run.runs import Runs
from client.network.client import Cluster
from client.serializers import AnyDeserializer, KeyT, ValueT
from client.share.queue_source import QueueSource
from client.share.reader import ShareReader
from client.share.record import ShareRecord
from cluster.errors import KafkaError


class ShareConsumer(Generic[KeyT, ValueT]):
    """Takes records that no other member of group.id holds. Any number of members can share a partition.

    Use it from one event loop, with `async with`. Call `subscribe`, then let `run` give each job to a handler. For a
    loop of your own, iterate or call `poll`, and accept, release or reject each `ShareRecord`. Locks are renewed in the
    background, for up to max.poll.interval.ms. A record is delivered at least once, and in no particular order.
    """

    def __init__(
        self,
        config: Mapping[str, Setting] | None = None,
        /,
        *,
        key_deserializer: AnyDeserializer[KeyT] | None = None,
        value_deserializer: AnyDeserializer[ValueT] | None = None,
        cluster: Cluster | None = None,
        **settings: Setting,
    ) -> None:
        decoder = RecordDecoder(key_deserializer, value_deserializer, "to give the record up, call its reject(error)")
        own = share_consumer_config(merge_settings(config, settings))
        #: The blocking class shares these two. They are not part of the API.
        self.reader = ShareReader(own, cluster or Cluster(own), decoder)
        self.runs: Runs[ConcurrentOptions] = Runs(self.reader, partial(QueueSource, self.reader))

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, exc_type: type[BaseException] | None, exc: BaseException | None, traceback: TracebackType | None
    ) -> None:
        await self.close()

    async def close(self, *, timeout_ms: int = 30_000) -> None:
        """Send the remaining acknowledgements, release all other records and leave the group.

        A failed acknowledgement is logged but not raised; call `commit` first to learn of one. A second call waits for
        the first. The running handlers of `run` get half of `timeout_ms`.
        """
        await self.reader.close(timeout_ms)

    def subscribe(self, topics: str | Iterable[str]) -> None:
        """Join the group and take records of these topics. Replaces any earlier subscription."""
        self.reader.subscribe(topics)

    def stop(self) -> None:
        """End `run`, and iteration after the current record, which can still be acknowledged. Polls then return none.

        Any thread and any signal handler may call it.
        """
        self.reader.stop()

    @property
    def is_stopped(self) -> bool:
        """Whether `stop` or `close` was called. It ends a loop around `poll`."""
        return self.reader.is_stopped

    def stop_on(self, *signals: signal.Signals) -> None:
        """Call `stop` at the first of these signals (default: SIGTERM). Only the main thread may call this.

        The former handlers return after that signal, and with `close`.
        """
        self.reader.signals.install(signals or (signal.SIGTERM,))

    @property
    def trouble(self) -> KafkaError | None:
        """The error that keeps this consumer from working, or None. Any thread may read it.

        During `run`, there is trouble if the oldest job that it holds of a partition has been the same for `stall_ms`,
        or if for about that time all attempts have failed, a partition's jobs have been held back, or no broker has
        served it. An ended `run`, a blocked event loop and a closed consumer are trouble too. For a loop of your own,
        it is a missing topic, or a coordinator that does not respond.
        """
        return self.health().trouble

    def health(self) -> ConsumerHealth:
        """Return a snapshot for a health check. It does no I/O and does not wait, and any thread may call it."""
        return self.reader.health()

    @takes_options(ConcurrentOptions)
    async def run(
        self, handler: Callable[[ShareRecord[KeyT, ValueT]], Awaitable[object]], options: ConcurrentOptions
    ) -> None:
        """Give each job to `handler` at least once, until `stop`, and accept the jobs that are done.

        The options, the handler's sends, the signals and the health port are those of `Consumer.run`.

        A job is rejected if the handler raises `BadRecord`, or if it cannot be deserialized. After `RetryLater`, this
        worker keeps the job and retries it without limit, which uses up no attempt. After any other exception the job
        is released, so the group's settings decide its delay, its attempts and its dead-letter topic. Once
        `dead_letters_in_a_row` jobs have failed their last attempt with no success between them, further ones
        are kept and retried until a job succeeds. Jobs that first failed while later ones succeeded may not count.

        The end of `run` gives back the jobs that are not running, and waits for the others for nine tenths of
        max.poll.interval.ms. Raises the errors of `poll`, which the program must not call meanwhile.
        """
        await self.runs.run(handler, options)

    async def poll(self, timeout_ms: int = 1000, *, max_records: int | None = None) -> list[ShareRecord[KeyT, ValueT]]:
        """Return up to `max_records` (default: max.poll.records) records, or none after `timeout_ms`.

        Raises KafkaError for a failure that retries do not fix, such as a missing permission.
        """
        records_max = check_integer("max_records", max_records or self.reader.config.max_poll_records, 1)
        return await self.reader.poll(self.reader.cluster.deadline(timeout_ms), records_max, records_max)

    async def next_record(self) -> ShareRecord[KeyT, ValueT] | None:
        """Wait for one record, and return None once the consumer is stopped or closed. Iteration calls this."""
        return await self.reader.next_record()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> ShareRecord[KeyT, ValueT]:
        record = await self.next_record()
        if record is None:
            raise StopAsyncIteration
        return record

    async def commit(self, *, timeout_ms: int | None = None) -> None:
        """Wait until the brokers have stored all acknowledgements. They are also sent without this call.

        Raises KafkaError if one has failed since the last `commit`. Its record may then be delivered again.
        """
        await self.reader.commit(timeout_ms)
