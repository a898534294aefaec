"""Find the boundaries of frames, each an int32 size and that many bytes. Sizes are checked before any allocation.

An invalid size usually means that another protocol connected to the wrong port, so the error names that protocol.
Source: the protocol guide.
"""

from dataclasses import dataclass
from struct import Struct
from typing import Final, NamedTuple

from cluster.seams import Buffer

SIZE_SIZE: Final = 4
_SIZE: Final = Struct(">i")


@dataclass(frozen=True, slots=True)
class NeedMore:
    """The frame is incomplete. Retry when at least `size_bytes` bytes are available from its start."""

    size_bytes: int


class Frame(NamedTuple):
    """A complete frame: its content is `buffer[start:end]`, the next one starts at `end`."""

    start: int
    end: int


class FrameError(Exception):
    """The data is not a valid frame, so the connection must be closed. The message describes the data."""


_OTHER_PROTOCOLS: Final = (
    (b"\x16\x03", "a TLS client on a listener without TLS"),
    (b"\x15\x03", "a TLS alert on a listener without TLS"),
    (b"GET ", "an HTTP client"),
    (b"POST", "an HTTP client"),
    (b"PUT ", "an HTTP client"),
    (b"HEAD", "an HTTP client"),
    (b"DELE", "an HTTP client"),
    (b"OPTI", "an HTTP client"),
    (b"CONN", "an HTTP client"),
    (b"HTTP", "an HTTP server"),
    (b"PRI ", "an HTTP/2 or gRPC client"),
    (b"PROX", "a PROXY protocol header"),
    (b"\r\n\r\n", "a PROXY protocol header"),
    (b"SSH-", "an SSH client"),
)


def find_frame(buffer: Buffer, position: int, end: int, size_max: int, size_min: int = 1) -> Frame | NeedMore:
    """Find the frame whose size prefix is at `position`. See `frame_size`."""
    size = frame_size(buffer, position, end, size_max, size_min)
    return NeedMore(size) if position + size > end else Frame(position + SIZE_SIZE, position + size)


def frame_size(buffer: Buffer, position: int, end: int, size_max: int, size_min: int) -> int:
    """Return how many bytes the frame at `position` is known to need, with its prefix. `buffer` is filled up to `end`.

    Raises FrameError as soon as the size is known to be outside `size_min` to `size_max`, inclusive. Raw SASL tokens
    need a minimum of 0.
    """
    if end - position < SIZE_SIZE:
        return SIZE_SIZE
    size: int = _SIZE.unpack_from(buffer, position)[0]
    if not size_min <= size <= size_max:
        raise FrameError(_explain(bytes(buffer[position : position + SIZE_SIZE]), size, size_max))
    return SIZE_SIZE + size


def _explain(first_bytes: bytes, size: int, size_max: int) -> str:
    for prefix, description in _OTHER_PROTOCOLS:
        if first_bytes.startswith(prefix):
            return f"this is {description}: the first bytes are {first_bytes!r}"
    if size > size_max:
        return f"a frame of {size} bytes is larger than the limit of {size_max}"
    return f"a frame of {size} bytes is impossible"
