"""Records the TLS handshakes of a port."""

import asyncio


class FakeHandshakeObserver:
    def __init__(self) -> None:
        self.warnings: asyncio.Queue[str] = asyncio.Queue()
        self.count = 0
        self.full = False
        self.is_worth_waiting = False

    def must_wait(self, listener: str, host: str) -> bool:
        return self.full and self.is_worth_waiting

    def has_capacity(self, listener: str, host: str) -> bool:
        return not self.full

    def on_handshake(self, client: str, listener: str, host: str) -> bool:
        self.count += not self.full
        return not self.full

    def on_handshake_failure(self, listener: str, host: str) -> None:
        self.count -= 1

    def warn(self, text: str) -> None:
        self.warnings.put_nowait(text)
