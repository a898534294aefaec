"""Where a connection receives frames: in place, and without memory for what is only announced."""

from typing import Final

#: Bytes that there is room for while no longer frame comes.
RECEIVE_SIZE: Final = 64 * 1024
#: How fast the buffer grows under a long frame, so that an announced size alone costs nothing.
_GROWTH: Final = 4


class ReceiveBuffer:
    """What was received lies in `view` up to `end`. Whoever has taken whole frames from its front calls `keep`.

    A long frame is received up to its end, so that whatever follows it starts at the front and nothing long is ever
    moved.
    """

    __slots__ = ("_limit", "end", "view")

    def __init__(self, size: int = RECEIVE_SIZE) -> None:
        self.view = memoryview(bytearray(size))
        #: 0 <= end <= _limit <= len(view): received, and how far to receive next.
        self.end = 0
        self._limit = size

    def room(self) -> memoryview:
        """Where the next bytes go."""
        return self.view[self.end : self._limit]

    def keep(self, position: int, need: int) -> None:
        """Move what follows `position` to the front, and make room for the frame of `need` bytes that begins there."""
        if position == self.end < self._limit <= RECEIVE_SIZE and need <= self._limit:
            # As mostly: nothing follows.
            self.end = 0
            return
        if len(self.view) < RECEIVE_SIZE and (need > len(self.view) or self.end == len(self.view)):
            # More comes than a smaller buffer has room for.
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
            # In whole steps, as the next frame is often a little longer.
            size = min(need + -need % RECEIVE_SIZE, size * _GROWTH)
            self.resize(size)
        self._limit = min(need, size)

    def resize(self, size: int) -> None:
        """Take a new buffer, as a view may still hold the old one. Keeps what was received."""
        buffer = bytearray(size)
        buffer[: self.end] = self.view[: self.end]
        self.view = memoryview(buffer)
        self._limit = min(self._limit, size)
