"""Lines of standard input, or of a file, while an event loop goes on.

Owns the thread that waits for input: a terminal or a pipe may be silent for hours, and neither may hold up the sending
of records or the end of the command. At most a few pieces are read ahead.
"""

import asyncio
import codecs
import os
import threading
from collections.abc import AsyncIterator
from concurrent.futures import CancelledError
from contextlib import suppress
from typing import IO, Final

from client.threads import start_on

_PIECE_SIZE: Final = 256 * 1024
_PIECES_AHEAD: Final = 4


async def read_pieces(source: IO[bytes]) -> AsyncIterator[bytes]:
    """What `source` brings, as it comes, until its end. Raises OSError."""
    loop = asyncio.get_running_loop()
    pieces: asyncio.Queue[bytes | OSError] = asyncio.Queue(_PIECES_AHEAD)
    read = _reader(source)

    def pump() -> None:
        # The loop may end meanwhile: then nobody listens any more.
        with suppress(RuntimeError, CancelledError):
            while True:
                piece: bytes | OSError
                try:
                    piece = read()
                except OSError as error:
                    piece = error
                start_on(loop, pieces.put(piece)).result()
                if not piece or isinstance(piece, OSError):
                    return

    # A daemon: at the end of the command it may be waiting for input that never comes.
    threading.Thread(target=pump, name="standard input", daemon=True).start()
    while True:
        piece = await pieces.get()
        if isinstance(piece, OSError):
            raise piece
        if not piece:
            return
        yield piece


async def read_lines(
    source: IO[bytes], line_size_max: int, delimiter: bytes = b"\n", *, exact: bool = False
) -> AsyncIterator[list[bytes]]:
    """Lines without their ends, as many at a time as came together; the last may lack its end.

    Lines are those of a text: a byte-order mark and carriage returns at their ends are no part of them, and UTF-16
    becomes UTF-8. With `exact` they are bytes. Raises ValueError for a line of more than `line_size_max` bytes, and
    OSError.
    """
    end = b"" if exact else b"\r"
    rest = b""
    async for piece in read_pieces(source) if exact else _as_utf8(read_pieces(source)):
        lines = (rest + piece).split(delimiter)
        rest = lines.pop()
        if lines:
            yield [line.removesuffix(end) for line in lines]
        if len(rest) > line_size_max:
            raise ValueError(f"a line has more than {line_size_max} bytes")
    if rest:
        yield [rest.removesuffix(end)]


async def _as_utf8(pieces: AsyncIterator[bytes]) -> AsyncIterator[bytes]:
    """What programs of Windows write may begin with a mark that tells its encoding. Raises ValueError."""
    begin = b""
    decoder: codecs.IncrementalDecoder | None = None
    is_begun = False
    async for piece in pieces:
        if not is_begun:
            begin += piece
            if len(begin) < len(codecs.BOM_UTF8) and codecs.BOM_UTF8.startswith(begin):
                continue
            is_begun, piece = True, begin.removeprefix(codecs.BOM_UTF8)
            if begin.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
                decoder = codecs.getincrementaldecoder("utf-16")()
        try:
            yield piece if decoder is None else decoder.decode(piece).encode()
        except UnicodeError:
            raise ValueError("it begins as UTF-16 and goes on as something else") from None
    if not is_begun and begin:
        yield begin


class _Reader:
    """Reads what there is, without Python's buffers: their lock would be held by the thread when the process ends."""

    def __init__(self, descriptor: int) -> None:
        self._descriptor = descriptor

    def __call__(self) -> bytes:
        return os.read(self._descriptor, _PIECE_SIZE)


class _BufferedReader:
    """For sources that are no files of the operating system."""

    def __init__(self, source: IO[bytes]) -> None:
        self._source = source

    def __call__(self) -> bytes:
        return self._source.read(_PIECE_SIZE)


def _reader(source: IO[bytes]) -> _Reader | _BufferedReader:
    try:
        return _Reader(source.fileno())
    except OSError:
        return _BufferedReader(source)
