"""Decodes the records of searches with the schema registry, beside the event loop."""

import asyncio
import threading
import time
from collections.abc import Sequence
from typing import Final, NamedTuple

from client.consumer.record_reader import ConsumerRecord
from client.schemas.records.as_json import Decoded, JsonDecoder
from client.schemas.records.decodings import DECODINGS, WITH_REGISTRY, plain_text
from tools.http.arguments import Arguments
from tools.registry_target import RegistryTarget
from tools.reports.record_filter import RecordFilter


class Plain(NamedTuple):
    """The result of a decoding that needs no registry."""

    decoding: str
    text: bytes


#: A decoded key or value, the reason why it cannot be decoded, or None if it has no schema id.
Outcome = Decoded | Plain | str | None
#: The decodings of key and value.
Decodings = tuple[str, str]
AUTOMATIC: Final = ("auto", "auto")


class DecodedRecord(NamedTuple):
    key: Outcome = None
    value: Outcome = None

    def applied_to(self, record: ConsumerRecord) -> ConsumerRecord:
        return record._replace(key=readable(record.key, self.key), value=readable(record.value, self.value))

    def problem_for(self, wanted: RecordFilter) -> str | None:
        """Return why the key or value that the filter searches could not be decoded."""
        searched = (self.value if wanted.text or wanted.field else None, self.key if wanted.key else None)
        return next((each for each in searched if isinstance(each, str)), None)


NOT_DECODED: Final = DecodedRecord()
#: Schemas are kept this long, because a registry whose topic was deleted gives their ids to other schemas.
_KEPT_S: Final = 30.0


def decodings_of(arguments: Arguments) -> Decodings:
    return arguments.choice("key_as", DECODINGS, "auto"), arguments.choice("value_as", DECODINGS, "auto")


def readable(data: bytes | None, outcome: Outcome) -> bytes | None:
    """Return the decoded text of a key or value if there is one, and else its bytes."""
    if isinstance(outcome, Plain):
        return outcome.text
    return outcome.text.encode() if isinstance(outcome, Decoded) else data


class RecordDecoding:
    """Keeps the schemas between searches."""

    def __init__(self, registry: RegistryTarget) -> None:
        self._registry = registry
        self._address: str | None = None
        self._decoders: dict[str, JsonDecoder] = {}
        self._expires_s = 0.0
        self._lock = threading.Lock()

    async def decode(self, records: Sequence[ConsumerRecord], decodings: Decodings = AUTOMATIC) -> list[DecodedRecord]:
        """Return one result for each record. Raises ConfigError."""
        return await asyncio.to_thread(self._decode_all, records, *decodings) if records else []

    def _decode_all(self, records: Sequence[ConsumerRecord], key_as: str, value_as: str) -> list[DecodedRecord]:
        with self._lock:
            # A local cluster's registry may get its address after the console has started.
            address = self._registry.address()
            if address is None:
                self._address, self._decoders = None, {}
            elif address != self._address or time.monotonic() > self._expires_s:
                client = self._registry.open()
                self._decoders = {field: JsonDecoder(client, field) for field in DecodedRecord._fields}
                self._address, self._expires_s = address, time.monotonic() + _KEPT_S
            return [
                DecodedRecord(self._decode(each, "key", key_as), self._decode(each, "value", value_as))
                for each in records
            ]

    def _decode(self, record: ConsumerRecord, field: str, decoding: str) -> Outcome:
        if (data := getattr(record, field)) is None:
            return None
        try:
            if decoding not in WITH_REGISTRY:
                return Plain(decoding, plain_text(data, decoding))
            if not self._decoders:
                return "no schema registry is known" if decoding == "schema" else None
            return self._decoders[field].decode(data, record.headers, record.topic, is_certain=decoding == "schema")
        except ValueError as error:
            return str(error)
