"""Frames of the replication stream, which are the messages of `replication.proto`.

The tags and lengths of the `bytes` fields are written by hand, so that batches go from their file to the socket. A
short frame, which has only such fields, is also read by hand, and its batches are not copied. The protobuf library
reads every other frame. The bytes come from another node, so lengths are checked before use.
"""

from collections.abc import Iterable
from functools import lru_cache
from struct import Struct
from typing import Final, TypeVar

from google.protobuf.message import DecodeError, Message

from cluster.rpc.replication_pb2 import FollowerFrame, LeaderFrame
from cluster.seams import Buffer
from cluster.wire.primitives import decode_uvarint, encode_uvarint

FOLLOW_METHOD = "blumfeld.replication.Replication/Follow"

LEADER_ROW: Final = Struct(">IqqI")
FOLLOWER_ROW: Final = Struct(">Iq")
#: A tag is the field's number and the wire type of `bytes`. The rows have the same number in both messages.
_ROWS: Final = 7 << 3 | 2
_BATCHES: Final = 8 << 3 | 2

_Frame = TypeVar("_Frame", bound=Message)
#: One partition in a leader's frame: handle, high watermark, log start offset, and a view of its batches.
PartitionPart = tuple[int, int, int, memoryview]
#: Like `PartitionPart`, but with the length of the batches instead of the view.
LeaderRow = tuple[int, int, int, int]
#: A handle, and the follower's end offset for that partition.
Acknowledgement = tuple[int, int]


class FrameError(ValueError):
    """The peer sent an invalid frame."""


@lru_cache(maxsize=256)
def _rows_prefix(size: int) -> bytes:
    return b"%c%b" % (_ROWS, encode_uvarint(size))


def encode_leader(message: LeaderFrame | None, rows: list[LeaderRow]) -> bytes:
    """Return the bytes that precede the batches. Without a message, the frame is a short one."""
    if message is not None:
        fields = _with_rows(message, rows).SerializeToString()
        return b"%b%c%b" % (fields, _BATCHES, encode_uvarint(sum(message.lengths)))
    pieces, size = [], 0
    for handle, high_watermark, log_start, length in rows:
        pieces.append(LEADER_ROW.pack(handle, high_watermark, log_start, length))
        size += length
    packed = b"".join(pieces)
    return b"%b%b%c%b" % (_rows_prefix(len(packed)), packed, _BATCHES, encode_uvarint(size))


def decode_leader(frame: Buffer) -> tuple[LeaderFrame | None, list[PartitionPart]]:
    """Return the message, which is None for a short frame, and the partitions. Raises FrameError."""
    view = memoryview(frame)
    try:
        rows_size, rows_at = decode_uvarint(view, 1)
        rows_end = rows_at + rows_size
        size, batches_at = decode_uvarint(view, rows_end + 1)
        is_short = view[0] == _ROWS and view[rows_end] == _BATCHES and batches_at + size == len(view)
    except (IndexError, ValueError):
        is_short = False
    if is_short and not rows_size % LEADER_ROW.size:
        return None, _with_batches(LEADER_ROW.iter_unpack(view[rows_at:rows_end]), view[batches_at:])
    message = _parse(LeaderFrame, view)
    return message, _with_batches(_rows_in(message), memoryview(message.batches))


def encode_follower(message: FollowerFrame | None, offsets: dict[int, int]) -> bytes:
    """Return a frame that acknowledges the end offsets, by handle. Without a message, the frame is a short one."""
    if message is not None:
        return _with_offsets(message, offsets).SerializeToString()
    packed = b"".join(map(FOLLOWER_ROW.pack, offsets.keys(), offsets.values()))
    return _rows_prefix(len(packed)) + packed


def decode_follower(frame: Buffer) -> tuple[FollowerFrame | None, list[Acknowledgement]]:
    """Return the message, which is None for a short frame, and the acknowledgements. Raises FrameError."""
    # The prefix is shorter than a row.
    rows_at = len(frame) % FOLLOWER_ROW.size
    if frame[:rows_at] == _rows_prefix(len(frame) - rows_at):
        return None, list(FOLLOWER_ROW.iter_unpack(frame[rows_at:]))
    message = _parse(FollowerFrame, frame)
    return message, _acknowledgements_in(message)


def _parse(kind: type[_Frame], data: Buffer) -> _Frame:
    try:
        return kind.FromString(bytes(data))
    except DecodeError as error:
        raise FrameError(str(error)) from None


def _with_rows(message: LeaderFrame, rows: list[LeaderRow]) -> LeaderFrame:
    for handle, high_watermark, log_start, length in rows:
        message.handles.append(handle)
        message.high_watermarks.append(high_watermark)
        message.log_start_offsets.append(log_start)
        message.lengths.append(length)
    return message


def _rows_in(message: LeaderFrame) -> list[LeaderRow]:
    lists = (message.handles, message.high_watermarks, message.log_start_offsets, message.lengths)
    if len(set(map(len, lists))) > 1 or len(message.rows) % LEADER_ROW.size:
        raise FrameError("a leader frame has lists of different lengths, or an incomplete row")
    return [*zip(*lists, strict=True), *LEADER_ROW.iter_unpack(message.rows)]


def _with_offsets(message: FollowerFrame, offsets: dict[int, int]) -> FollowerFrame:
    message.ack_handles.extend(offsets.keys())
    message.ack_offsets.extend(offsets.values())
    return message


def _acknowledgements_in(message: FollowerFrame) -> list[Acknowledgement]:
    if len(message.ack_handles) != len(message.ack_offsets) or len(message.rows) % FOLLOWER_ROW.size:
        raise FrameError("a follower frame has unequal numbers of ack handles and offsets, or an incomplete row")
    return [*zip(message.ack_handles, message.ack_offsets, strict=True), *FOLLOWER_ROW.iter_unpack(message.rows)]


def _with_batches(rows: Iterable[LeaderRow], batches: memoryview) -> list[PartitionPart]:
    """Pair each row with its batches. The rows must use up all of `batches`."""
    parts = []
    position = 0
    for handle, high_watermark, log_start, length in rows:
        parts.append((handle, high_watermark, log_start, batches[position : position + length]))
        position += length
    if position != len(batches):
        raise FrameError(f"a leader frame has {len(batches)} bytes of batches, but announced {position}")
    return parts
