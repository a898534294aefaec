"""The blocking table. The loop's thread fills it, and other threads read it without a round trip."""

from collections.abc import Mapping

from client.config import Setting, merge_settings
from client.serializers import AnyDeserializer, KeyT, ValueT
from client.sync.facade import Facade
from client.table import table
from client.table.contents import Contents, TableView
from cluster.errors import KafkaError


class Table(Facade[table.Table[KeyT, ValueT]], TableView[KeyT, ValueT]):
    """See `blumfeld.Table`. The constructor opens the table, and raises as `open` does.

    A forked child loads the topic again when it first reads the table.
    """

    def __init__(
        self,
        config: Mapping[str, Setting] | None = None,
        /,
        topic: str = "",
        *,
        key_deserializer: AnyDeserializer[KeyT] | None = None,
        value_deserializer: AnyDeserializer[ValueT] | None = None,
        **settings: Setting,
    ) -> None:
        merged = merge_settings(config, settings)
        super().__init__(
            lambda: table.Table(
                merged, topic, key_deserializer=key_deserializer, value_deserializer=value_deserializer
            ),
            "table",
        )

    def _start(self) -> None:
        super()._start()
        try:
            self._thread.wait(self._client.__aenter__())
        except BaseException:
            self._discard_client()
            raise

    def close(self) -> None:
        """See `blumfeld.Table.close`."""
        self._close(lambda inner: inner.close())

    def open(self, *, timeout_ms: int | None = None) -> None:
        """See `blumfeld.Table.open`. Only a forked child has anything to wait for."""
        inner = self._inner
        self._thread.wait(inner.open(timeout_ms=timeout_ms))

    @property
    def trouble(self) -> KafkaError | None:
        """See `blumfeld.Table.trouble`."""
        return self._inner.trouble

    @property
    def _contents(self) -> Contents:
        return self._inner._contents
