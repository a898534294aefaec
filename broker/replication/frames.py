"""Frames of the replication stream: a header, followed by record batches that are not copied into it.

The layout is described in `replication.proto`. The bytes come from another node, so lengths are checked before use.
"""

from collections.abc import Iterable, Sequence
from struct import Struct
from typing import Final, TypeVar

from google.protobuf.message import DecodeError, Message

from cluster.rpc.replication_pb2 import FollowerFrame, LeaderFrame
from cluster.seams import Buffer

FOLLOW_METHOD = "replication.Replication/Follow"

_LENGTH: Final = Struct(">I")
_LENGTH_SIZE: Final = 4
#: The flag in the first four bytes that marks a short frame, which has fixed-size rows instead of protobuf.
_SHORT: Final = 1 << 31
_LEADER_ROW: Final = Struct(">IqqI")
_LEADER_ROW_SIZE: Final = 24
_FOLLOWER_ROW: Final = Struct(">Iq")
_FOLLOWER_ROW_SIZE: Final = 12

_Header = TypeVar("_Header", bound=Message)
#: One partition in a leader's frame: handle, high watermark, log start offset, and a view of its batches.
PartitionPart = tuple[int, int, int, memoryview]
#: Like `PartitionPart`, but with the length of the batches instead of the view.
LeaderRow = tuple[int, int, int, int]
#: A handle, and the follower's end offset for that partition.
Acknowledgement = tuple[int, int]


class FrameError(ValueError):
    """The peer sent an invalid frame."""


def encode_frame(header: Message, payload: Sequence[Buffer] = ()) -> bytes:
    head = header.SerializeToString()
    return b"".join((_LENGTH.pack(len(head)), head, *payload))


def decode_follower_frame(frame: Buffer) -> FollowerFrame:
    """Decode a follower's protobuf frame. Raises FrameError."""
    header, payload = _split(frame, FollowerFrame)
    if payload or len(header.ack_handles) != len(header.ack_offsets):
        raise FrameError("a follower frame has a payload, or unequal numbers of ack handles and offsets")
    return header


def encode_leader_header(header: LeaderFrame, rows: list[LeaderRow]) -> bytes:
    """Add `rows` to `header`, and return the encoded bytes that precede the batches."""
    for handle, high_watermark, log_start, length in rows:
        header.handles.append(handle)
        header.high_watermarks.append(high_watermark)
        header.log_start_offsets.append(log_start)
        header.lengths.append(length)
    return encode_frame(header)


def decode_leader_frame(frame: Buffer) -> tuple[LeaderFrame, list[PartitionPart]]:
    """Return the header and the parts of all partitions. Raises FrameError."""
    header, payload = _split(frame, LeaderFrame)
    try:
        rows = list(zip(header.handles, header.high_watermarks, header.log_start_offsets, header.lengths, strict=True))
    except ValueError:
        raise FrameError("the per-partition lists of a leader frame differ in length") from None
    return header, _with_batches(rows, payload, 0)


def is_short(frame: Buffer) -> bool:
    """Return whether the frame has fixed-size rows instead of a protobuf header."""
    return len(frame) >= _LENGTH_SIZE and frame[0] >= 0x80


def encode_short_leader_header(rows: list[LeaderRow]) -> bytes:
    """Return the encoded bytes that precede the batches."""
    pieces = [_LENGTH.pack(_SHORT | len(rows))]
    for handle, high_watermark, log_start, length in rows:
        pieces.append(_LEADER_ROW.pack(handle, high_watermark, log_start, length))
    return b"".join(pieces)


def decode_short_leader_frame(frame: Buffer) -> list[PartitionPart]:
    """Return the parts of all partitions in a leader's short frame. Raises FrameError."""
    end = _end_of_rows(frame, _LEADER_ROW_SIZE)
    view = frame if isinstance(frame, memoryview) else memoryview(frame)
    return _with_batches(_LEADER_ROW.iter_unpack(view[_LENGTH_SIZE:end]), view, end)


def encode_short_follower_frame(offsets_by_handle: dict[int, int]) -> bytes:
    pieces = [_LENGTH.pack(_SHORT | len(offsets_by_handle))]
    for handle, end_offset in offsets_by_handle.items():
        pieces.append(_FOLLOWER_ROW.pack(handle, end_offset))
    return b"".join(pieces)


def decode_short_follower_frame(frame: Buffer) -> list[Acknowledgement]:
    """Return the acknowledgements in a follower's short frame. Raises FrameError."""
    end = _end_of_rows(frame, _FOLLOWER_ROW_SIZE)
    if end != len(frame):
        raise FrameError("a follower frame must not have a payload")
    return list(_FOLLOWER_ROW.iter_unpack(frame[_LENGTH_SIZE:]))


def _end_of_rows(frame: Buffer, row_size: int) -> int:
    first: int = _LENGTH.unpack_from(frame)[0]
    count = first ^ _SHORT
    end = _LENGTH_SIZE + count * row_size
    if end > len(frame):
        raise FrameError(f"{count} rows do not fit in a frame of {len(frame)} bytes")
    return end


def _with_batches(rows: Iterable[LeaderRow], view: memoryview, start: int) -> list[PartitionPart]:
    """Pair each row with its batches, which must exactly fill `view` from `start` on."""
    parts = []
    position = start
    for handle, high_watermark, log_start, length in rows:
        parts.append((handle, high_watermark, log_start, view[position : position + length]))
        position += length
    if position != len(view):
        raise FrameError(f"a leader frame has {len(view) - start} bytes of batches, but announced {position - start}")
    return parts


def _split(frame: Buffer, kind: type[_Header]) -> tuple[_Header, memoryview]:
    view = memoryview(frame)
    if len(view) < _LENGTH_SIZE:
        raise FrameError(f"a frame of {len(view)} bytes is too short")
    (length,) = _LENGTH.unpack_from(view)
    end = _LENGTH_SIZE + length
    if end > len(view):
        raise FrameError(f"a header of {length} bytes does not fit in a frame of {len(view)}")
    try:
        return kind.FromString(bytes(view[_LENGTH_SIZE:end])), view[end:]
    except DecodeError as error:
        raise FrameError(str(error)) from None
