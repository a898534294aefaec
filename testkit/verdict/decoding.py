"""Turns records into outputs. Keys and values that have a schema become JSON, as `blumfeld consume` prints them."""

from collections.abc import Sequence
from contextlib import suppress

from client import ConsumerRecord, SchemaRegistry
from client.schemas.records.as_json import JsonDecoder, RegistryUnavailable
from testkit.verdict.fields import Output
from testkit.verdict.findings import Undecided


class OutputDecoder:
    """A decoder of records, which blocks while it fetches a schema."""

    def __init__(self, registry: SchemaRegistry) -> None:
        self._decoders = {field: JsonDecoder(registry, field, warn=lambda _: None) for field in ("key", "value")}

    def decode(self, records: Sequence[ConsumerRecord]) -> list[Output]:
        """Raises Undecided."""
        return [
            Output(
                each.topic,
                self._as_json(each, "key", each.key),
                self._as_json(each, "value", each.value),
                tuple((name, value) for name, value in each.headers),
            )
            for each in records
        ]

    def _as_json(self, record: ConsumerRecord, field: str, data: bytes | None) -> bytes | None:
        # Any binary data may look as if it had a schema id.
        with suppress(ValueError):
            try:
                decoded = self._decoders[field].decode(data, record.headers, record.topic)
            except RegistryUnavailable as error:
                raise Undecided(f"the records of {record.topic} cannot be decoded: {error}") from None
            if decoded is not None:
                return decoded.text.encode()
        return data
