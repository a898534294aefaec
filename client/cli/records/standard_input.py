"""Reads standard input or a file without blocking the event loop.

A thread does the reading, because a terminal or pipe can stay idle for hours and must not delay sending or exiting. It
reads at most a few chunks ahead.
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
    """Yield chunks from `source` as they arrive, until end of file. Raises OSError."""
    loop = asyncio.get_running_loop()
    pieces: asyncio.Queue[bytes | OSError] = asyncio.Queue(_PIECES_AHEAD)
    read = _reader(source)

    def pump() -> None:
        # The event loop may be closed while this thread is reading.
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

    # A daemon thread, because it may still be blocked in a read when the command ends.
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
    """Yield lists of lines without their delimiters, as they arrive. The last line need not end with a delimiter.

    Unless `exact` is set, a byte-order mark and trailing carriage returns are removed and UTF-16 is converted to UTF-8.
    Raises ValueError for a line longer than `line_size_max` bytes, and OSError.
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
    """Strip a byte-order mark, which Windows programs often write, and convert UTF-16 to UTF-8. Raises ValueError."""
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
            raise ValueError("it begins as UTF-16 but is not valid UTF-16") from None
    if not is_begun and begin:
        yield begin


class _Reader:
    """Reads a file descriptor directly. A buffered read would still hold Python's buffer lock when the process
    exits.
    """

    def __init__(self, descriptor: int) -> None:
        self._descriptor = descriptor

    def __call__(self) -> bytes:
        return os.read(self._descriptor, _PIECE_SIZE)


class _BufferedReader:
    """Reads a source that has no file descriptor."""

    def __init__(self, source: IO[bytes]) -> None:
        self._source = source

    def __call__(self) -> bytes:
        return self._source.read(_PIECE_SIZE)


def _reader(source: IO[bytes]) -> _Reader | _BufferedReader:
    try:
        return _Reader(source.fileno())
    except OSError:
        return _BufferedReader(source)
