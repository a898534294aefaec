from typing import Any, TypeVar

from cluster.records.record import RecordFields
from cluster.seams import Buffer

RecordT = TypeVar("RecordT", bound=tuple[object, ...])

def prepare_record(
    key: object, value: object, timestamp: int, headers: object, /
) -> tuple[RecordFields, int] | None: ...
def hash_key(key: bytes, /) -> int: ...
def append_record(
    payload: bytearray, timestamp_delta: int, offset_delta: int, key: object, value: object, headers: object, /
) -> bool: ...
def append_to_open(batches: list[Any], partition: int | None, record: Any, extra_bytes: int, /) -> Any: ...
def read_payload(
    payload: Buffer, count: int, template: RecordT, base_offset: int, base_timestamp: int, has_append_time: bool, /
) -> list[RecordT] | None: ...
