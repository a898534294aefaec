"""The frames of the replication stream with a broker before release 0.11.0.

A frame begins with a big-endian uint32. If its highest bit is set, the other bits count the rows of a short frame that
follow. Otherwise it is the length of the protobuf message that follows. A leader's batches come last.
"""

from struct import Struct
from typing import Final

from broker.replication import frames
from broker.replication.frames import (
    FOLLOWER_ROW,
    LEADER_ROW,
    Acknowledgement,
    FrameError,
    Framing,
    LeaderRow,
    PartitionPart,
)
from cluster.rpc.replication_pb2 import FollowerFrame, LeaderFrame
from cluster.seams import Buffer, Stream

_PREFIX: Final = Struct(">I")
_SHORT: Final = 1 << 31


def framing_of(stream: Stream) -> Framing:
    return EARLIER_FRAMING if stream.has_earlier_path else frames.DECLARED_FRAMING


def _encode_leader(message: LeaderFrame | None, rows: list[LeaderRow]) -> bytes:
    if message is None:
        return _short([LEADER_ROW.pack(*row) for row in rows])
    return _with_length(frames.with_rows(message, rows).SerializeToString())


def _decode_leader(frame: Buffer) -> tuple[LeaderFrame | None, list[PartitionPart]]:
    is_short, head, batches = _split(frame, LEADER_ROW)
    if is_short:
        return None, frames.with_batches(LEADER_ROW.iter_unpack(head), batches)
    message = frames.parse(LeaderFrame, head)
    return message, frames.with_batches(frames.rows_in(message), batches)


def _encode_follower(message: FollowerFrame | None, offsets: dict[int, int]) -> bytes:
    if message is None:
        return _short([FOLLOWER_ROW.pack(*row) for row in offsets.items()])
    return _with_length(frames.with_offsets(message, offsets).SerializeToString())


def _decode_follower(frame: Buffer) -> tuple[FollowerFrame | None, list[Acknowledgement]]:
    is_short, head, rest = _split(frame, FOLLOWER_ROW)
    if rest:
        raise FrameError("a follower frame must not have a payload")
    if is_short:
        return None, list(FOLLOWER_ROW.iter_unpack(head))
    message = frames.parse(FollowerFrame, head)
    return message, frames.acknowledgements_in(message)


EARLIER_FRAMING: Final = Framing(_encode_leader, _decode_leader, _encode_follower, _decode_follower)


def _short(rows: list[bytes]) -> bytes:
    return _PREFIX.pack(_SHORT | len(rows)) + b"".join(rows)


def _with_length(message: bytes) -> bytes:
    return _PREFIX.pack(len(message)) + message


def _split(frame: Buffer, row: Struct) -> tuple[bool, memoryview, memoryview]:
    """Return whether the frame is short, its rows or its message, and the rest."""
    view = memoryview(frame)
    if len(view) < _PREFIX.size:
        raise FrameError(f"a frame of {len(view)} bytes is too short")
    prefix: int = _PREFIX.unpack_from(view)[0]
    is_short = prefix >= _SHORT
    end = _PREFIX.size + ((prefix - _SHORT) * row.size if is_short else prefix)
    if end > len(view):
        raise FrameError(f"a header of {end} bytes does not fit in a frame of {len(view)}")
    return is_short, view[_PREFIX.size : end], view[end:]
