"""Decodes the records of searches with the schema registry, beside the event loop."""

import asyncio
import threading
import time
from collections.abc import Collection, Sequence
from typing import Final, NamedTuple

from client.consumer.record_reader import ConsumerRecord
from client.schemas.records.as_json import Decoded, JsonDecoder
from client.schemas.records.decodings import WITH_REGISTRY, plain_text
from tools.registry_target import RegistryTarget
from tools.reports.records import render_json
from tools.search.selection import Selection
from tools.search.undecoded import NotDecoded, Problem, describe_failure, problem_of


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
        if self is NOT_DECODED:
            return record
        return record._replace(key=readable(record.key, self.key), value=readable(record.value, self.value))

    def require(self, record: ConsumerRecord, fields: Collection[str]) -> None:
        """Raise NotDecoded if decoding has failed for any of these fields."""
        if self is NOT_DECODED:
            return
        for field, outcome in self._asdict().items():
            if field in fields and isinstance(outcome, Problem) and outcome.is_failure:
                advice = f"for the stored bytes, read the {field}s as text or hex"
                raise NotDecoded(f"{describe_failure(record, field, outcome)} -> {advice}")

    def json_line(self, record: ConsumerRecord) -> bytes:
        """Return the stored `record` as `consume --json` prints it."""
        schemas = {field: each.origin() for field, each in self._asdict().items() if isinstance(each, Decoded)}
        return render_json(self.applied_to(record), schemas)


class Match(NamedTuple):
    #: The record's index among those that were examined.
    number: int
    #: The record as it is stored.
    record: ConsumerRecord
    decoded: DecodedRecord


NOT_DECODED: Final = DecodedRecord()
#: Schemas are kept this long, because a registry whose topic was deleted gives their ids to other schemas.
_KEPT_S: Final = 30.0


def may_have_schema_id(record: ConsumerRecord) -> bool:
    """A quick test, which is false for most records without a schema."""
    key, value = record.key, record.value
    return bool(record.headers or (value and not value[0]) or (key and not key[0]))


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

    async def select(
        self,
        records: Sequence[ConsumerRecord],
        wanted: Selection,
        decodings: Decodings,
        limit: int | None = None,
        *,
        required: Collection[str] | None = None,
    ) -> list[Match]:
        """Return the records that match once they are decoded, up to `limit`. Raises ConfigError.

        With `required`, raises NotDecoded for these fields of a match, and for the fields that the filters read.
        """
        return await asyncio.to_thread(self._select, records, wanted, decodings, limit, required) if records else []

    def _select(
        self,
        records: Sequence[ConsumerRecord],
        wanted: Selection,
        decodings: Decodings,
        limit: int | None,
        required: Collection[str] | None,
    ) -> list[Match]:
        matches = []
        for number, decoded in enumerate(self._decode_all(records, *decodings)):
            record = shown = records[number]
            if decoded is not NOT_DECODED:
                shown = decoded.applied_to(record)
                wanted.count_undecoded({part: it for part, it in decoded._asdict().items() if isinstance(it, str)})
                decoded.require(record, () if required is None else wanted.fields)
            if wanted.matches(shown):
                decoded.require(record, required or ())
                matches.append(Match(number, record, decoded))
                if len(matches) == limit:
                    break
        return matches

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
            is_automatic = (key_as, value_as) == AUTOMATIC
            return [
                NOT_DECODED
                if is_automatic and not may_have_schema_id(each)
                else DecodedRecord(self._decode(each, "key", key_as), self._decode(each, "value", value_as))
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
            return problem_of(error, data, decoding)
