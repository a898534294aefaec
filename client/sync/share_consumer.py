"""The blocking share consumer. While jobs are quick, the caller's thread takes fetched records without the loop."""

import signal
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from functools import partial
from typing import Generic

from client.arguments import check_timeout
from client.config import Setting, merge_settings
from client.consumer.health import ConsumerHealth
from client.consumer.run.options import ThreadOptions, takes_options
from client.serializers import AnyDeserializer, KeyT, ValueT
from client.share import consumer
from client.share.record import ShareRecord, keep_alive
from client.sync.facade import Facade, blocking
from client.sync.handler_threads import run_in_threads
from cluster.errors import KafkaError


class ShareConsumer(Facade[consumer.ShareConsumer[KeyT, ValueT]], Generic[KeyT, ValueT]):
    """See `blumfeld.ShareConsumer`. Iteration waits for records until the consumer is stopped or closed."""

    def __init__(
        self,
        config: Mapping[str, Setting] | None = None,
        /,
        *,
        key_deserializer: AnyDeserializer[KeyT] | None = None,
        value_deserializer: AnyDeserializer[ValueT] | None = None,
        **settings: Setting,
    ) -> None:
        merged = merge_settings(config, settings)
        super().__init__(
            lambda: consumer.ShareConsumer(
                merged, key_deserializer=key_deserializer, value_deserializer=value_deserializer
            ),
            "share consumer",
        )

    def close(self, *, timeout_ms: int = 30_000) -> None:
        """See `blumfeld.ShareConsumer.close`."""
        check_timeout(timeout_ms)
        try:
            self._close(lambda inner: inner.close(timeout_ms=timeout_ms))
        finally:
            self._client.reader.signals.restore()

    def _flush_at_exit(self, timeout_ms: int | None) -> None:
        # Failed acknowledgements are logged where they fail.
        with suppress(KafkaError, ValueError):
            self.commit(timeout_ms=timeout_ms)

    def subscribe(self, topics: str | Iterable[str]) -> None:
        """See `blumfeld.ShareConsumer.subscribe`."""
        subscribe = partial(self._inner.subscribe, topics)
        self._thread.call(subscribe)
        self._fork_obstacle = "the parent process uses it: create the consumer in the child"

    def stop(self) -> None:
        """See `blumfeld.ShareConsumer.stop`."""
        self._inner.stop()

    @property
    def is_stopped(self) -> bool:
        """See `blumfeld.ShareConsumer.is_stopped`."""
        return self._inner.is_stopped

    def stop_on(self, *signals: signal.Signals) -> None:
        """See `blumfeld.ShareConsumer.stop_on`."""
        self._inner.stop_on(*signals)

    @property
    def trouble(self) -> KafkaError | None:
        """See `blumfeld.ShareConsumer.trouble`."""
        return self._inner.trouble

    def health(self) -> ConsumerHealth:
        """See `blumfeld.ShareConsumer.health`."""
        return self._inner.health()

    @takes_options(ThreadOptions)
    def run(self, handler: Callable[[ShareRecord[KeyT, ValueT]], object], options: ThreadOptions) -> None:
        """See `blumfeld.ShareConsumer.run`. Each handler runs in a daemon thread, which cannot be cancelled."""
        run_in_threads(self._inner.runs, self._thread, handler, options)

    def poll(self, timeout_ms: int = 1000, *, max_records: int | None = None) -> list[ShareRecord[KeyT, ValueT]]:
        """See `blumfeld.ShareConsumer.poll`."""
        inner = self._inner
        records = self._thread.wait(inner.poll(timeout_ms, max_records=max_records))
        for record in records:
            keep_alive(record, self)
        return records

    def next_record(self) -> ShareRecord[KeyT, ValueT] | None:
        """See `blumfeld.ShareConsumer.next_record`."""
        inner = self._inner
        if self._thread.is_stopped:  # in a forked child, `close` stops only the facade
            return None
        try:
            record = inner.reader.take_fetched() or self._thread.wait(inner.next_record())
        except ValueError:
            if inner.reader.is_closed:
                return None
            raise
        if record is not None:
            keep_alive(record, self)
        return record

    def __iter__(self) -> Iterator[ShareRecord[KeyT, ValueT]]:
        return iter(self.next_record, None)

    commit = blocking(consumer.ShareConsumer.commit)
