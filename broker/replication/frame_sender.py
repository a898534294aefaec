"""Sends the frames of one replication stream whenever its session has one."""

import asyncio
from collections.abc import Callable, Sequence

from cluster.seams import Payload, Stream
from cluster.tasks.wakeup import Wakeup

Frame = bytes | Sequence[Payload]


class FrameSender:
    """Sends frames on `stream`. `next_frame` returns the pending frame or None; call `wake` when there may be one.

    The frame is built and sent in the next event loop iteration, so it includes everything queued until then. The task
    that executes `run` is only involved when the stream's send window is full.
    """

    def __init__(self, stream: Stream, next_frame: Callable[[], Frame | None]) -> None:
        self._stream = stream
        self._next_frame = next_frame
        self._loop = asyncio.get_running_loop()
        self._is_woken = False
        #: The frame that the task must send, or the error that it must raise.
        self._pending: Frame | Exception | None = None
        self._has_pending = Wakeup()

    def wake(self) -> None:
        if not self._is_woken:
            self._is_woken = True
            self._loop.call_soon(self._send_now)

    def close(self) -> None:
        """Drop `next_frame`. Its session refers to `wake`, and that cycle would keep the connection's buffers."""
        self._next_frame = lambda: None

    def _send_now(self) -> None:
        if self._pending is not None:
            # `run` sends the next frame when it has finished with this one.
            return
        self._is_woken = False
        try:
            frame = self._next_frame()
        except AssertionError:
            raise
        except Exception as error:
            self._pending = error
        else:
            if frame is None or (isinstance(frame, bytes) and self._stream.try_send(frame)):
                return
            self._pending = frame
        self._has_pending.set()

    async def run(self) -> None:
        """Send until the stream ends. Raises StreamBroken, and the errors of `next_frame`."""
        while True:
            await self._has_pending.wait()
            pending = self._pending
            if isinstance(pending, Exception):
                raise pending
            if pending is not None:
                await (self._stream.send(pending) if isinstance(pending, bytes) else self._stream.send_pieces(pending))
            self._pending = None
            if self._is_woken:
                self._send_now()
