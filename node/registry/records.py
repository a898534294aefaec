"""The records of the topic `_schemas`, in the format of Confluent's registry: keys and values are JSON without spaces.

Compaction compares the bytes of keys, so the order of a key's fields is part of the format.
"""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple

from node.registry.content import Content, Json, without_nulls

#: Other registries skip records with this key. Its value here holds the highest id of each context.
NOOP_KEY: Final = b'{"keytype":"NOOP","magic":0}'


class Record(NamedTuple):
    key: bytes
    #: None removes the key.
    value: bytes | None


class Change(NamedTuple):
    """A decision: the records to append as one batch, and the response once they are committed."""

    result: Any
    records: Sequence[Record] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class Entry:
    """One version of a subject."""

    subject: str
    version: int
    id: int
    content: Content
    is_deleted: bool = False
    #: The time of the record in milliseconds since the Unix epoch; None until the record has been written.
    timestamp_ms: int | None = None
    #: What `spellings` has computed from the schema. It stays true, as a version outlives those that refer to it.
    digests: dict[object, bytes] = field(default_factory=dict, init=False, compare=False, repr=False)


def schema_key(subject: str, version: int) -> bytes:
    return _encode({"keytype": "SCHEMA", "subject": subject, "version": version, "magic": 1})


def scope_key(key_type: str, scope: str | None) -> bytes:
    """Return the key of a CONFIG, MODE or DELETE_SUBJECT record."""
    return _encode({"keytype": key_type, "subject": scope, "magic": 0})


def context_key(context: str) -> bytes:
    return _encode({"keytype": "CONTEXT", "tenant": "default", "context": context, "magic": 0})


def schema_record(entry: Entry) -> Record:
    place = {"subject": entry.subject, "version": entry.version, "id": entry.id}
    value = place | entry.content.to_json() | {"deleted": entry.is_deleted}
    return Record(schema_key(entry.subject, entry.version), _encode(value))


def scope_record(key_type: str, scope: str | None, fields: Json) -> Record:
    return Record(scope_key(key_type, scope), _encode(without_nulls(subject=scope) | fields))


def context_record(context: str) -> Record:
    return Record(context_key(context), _encode({"tenant": "default", "context": context}))


def highest_ids_record(highest_ids: Mapping[str, int]) -> Record:
    return Record(NOOP_KEY, _encode({"highestIds": dict(sorted(highest_ids.items()))}))


def highest_id_in(records: Sequence[Record]) -> int:
    """Return the highest schema id in records that this module has built, or 0."""
    schemas = (value for key, value in records if value and json.loads(key)["keytype"] == "SCHEMA")
    return max((json.loads(each)["id"] for each in schemas), default=0)


def _encode(fields: Json) -> bytes:
    return json.dumps(fields, separators=(",", ":"), ensure_ascii=False).encode(errors="backslashreplace")
