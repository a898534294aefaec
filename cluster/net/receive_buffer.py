"""A receive buffer for length-prefixed frames. It grows with the data received, not with the announced size."""

from typing import Final

#: The default buffer size.
RECEIVE_SIZE: Final = 64 * 1024
#: The factor by which the buffer grows each time a large frame fills it.
_GROWTH: Final = 4


class ReceiveBuffer:
    """The received bytes are `view[:end]`. After consuming whole frames from the front, the caller must call `keep`.

    Reads stop at the end of a large frame, so the next frame starts at the front and large data is never moved.
    """

    __slots__ = ("_limit", "end", "view")

    def __init__(self, size: int = RECEIVE_SIZE) -> None:
        self.view = memoryview(bytearray(size))
        #: 0 <= end <= _limit <= len(view). `end` is the end of the received data, and the next read stops at `_limit`.
        self.end = 0
        self._limit = size

    def free_space(self) -> memoryview:
        """Return the part of the buffer into which the next bytes are received."""
        return self.view[self.end : self._limit]

    def keep(self, position: int, need: int) -> None:
        """Move the bytes from `position` on to the front, and prepare for a frame of `need` bytes there."""
        if position == self.end < self._limit <= RECEIVE_SIZE and need <= self._limit:
            # The common case: all bytes were consumed.
            self.end = 0
            return
        if len(self.view) < RECEIVE_SIZE and (need > len(self.view) or self.end == len(self.view)):
            # The initial small buffer is not enough.
            self.resize(RECEIVE_SIZE)
        view = self.view
        rest = self.end - position
        if position and rest:
            view[:rest] = view[position : self.end]
        self.end = rest
        size = len(view)
        if need <= RECEIVE_SIZE:
            self._limit = min(max(RECEIVE_SIZE, rest), size)
            return
        if rest == size:
            # Round up, because the next frame is often slightly larger.
            size = min(need + -need % RECEIVE_SIZE, size * _GROWTH)
            self.resize(size)
        self._limit = min(need, size)

    def resize(self, size: int) -> None:
        """Copy the received bytes to a new buffer. The old one cannot be resized, as views of it may still exist."""
        buffer = bytearray(size)
        buffer[: self.end] = self.view[: self.end]
        self.view = memoryview(buffer)
        self._limit = min(self._limit, size)
