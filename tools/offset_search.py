"""Resolves a position such as `beginning`, `-10` or `10m` to an offset in each partition."""

from collections.abc import Mapping
from typing import Protocol, assert_never

from client.errors import ClientError
from client.offsets import OffsetAndTimestamp
from cluster.errors import ErrorCode
from cluster.ids import TopicPartition
from tools.positions import AtOffset, Beginning, End, Last, Position, Since


class Offsets(Protocol):
    """The offset lookups of a consumer."""

    async def beginning_offsets(self, partitions: list[TopicPartition], /) -> dict[TopicPartition, int]: ...

    async def offsets_for_times(
        self, times: Mapping[TopicPartition, int], /
    ) -> dict[TopicPartition, OffsetAndTimestamp | None]: ...


async def offsets_at(
    source: Offsets, position: Position, ends: Mapping[TopicPartition, int]
) -> dict[TopicPartition, int]:
    """Return the offset of `position` in each partition of `ends`. Raises KafkaError if it is out of range."""
    match position:
        case End():
            return dict(ends)
        case Beginning():
            return await source.beginning_offsets(list(ends))
        case AtOffset(offset=offset):
            await _check_offset(source, offset, ends)
            return dict.fromkeys(ends, offset)
        case Last(records=records):
            beginnings = await source.beginning_offsets(list(ends))
            return {partition: max(beginnings[partition], end - records) for partition, end in ends.items()}
        case Since(timestamp_ms=timestamp_ms):
            results = await source.offsets_for_times(dict.fromkeys(ends, timestamp_ms))
            offsets = {}
            for partition, end in ends.items():
                first = results[partition]
                offsets[partition] = end if first is None else first.offset
            return offsets
        case _:
            assert_never(position)


async def _check_offset(source: Offsets, offset: int, ends: Mapping[TopicPartition, int]) -> None:
    """Raise ClientError if `offset` is outside the range of any partition."""
    beginnings = await source.beginning_offsets(list(ends))
    for partition, end in ends.items():
        start = beginnings[partition]
        if not start <= offset <= end:
            contents = f"offsets {start} to {end - 1}" if start < end else f"no records; the next one gets offset {end}"
            raise ClientError(
                ErrorCode.OFFSET_OUT_OF_RANGE,
                f"there is no offset {offset}: the partition holds {contents}",
                subject=f"{partition.topic}/{partition.partition}",
                advice="choose another offset, or the beginning, or another partition",
            )
