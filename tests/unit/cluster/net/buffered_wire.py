"""A transport whose bytes the test delivers."""

import asyncio


class Wire(asyncio.Transport):
    """A transport that buffers written bytes until the test delivers them."""

    def __init__(self) -> None:
        super().__init__()
        self.written = bytearray()
        self.writes = 0
        self.is_closed = False

    def write(self, data) -> None:
        self.writes += 1
        if not self.is_closed:
            self.written += data

    def writelines(self, parts) -> None:
        self.write(b"".join(parts))

    def set_write_buffer_limits(self, high=None, low=None) -> None:
        pass

    def close(self) -> None:
        self.is_closed = True

    abort = close
