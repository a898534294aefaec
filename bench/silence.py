"""Measures the write outage after a leader is killed, as the longest gap between acknowledgements."""

import threading
import time
from collections.abc import Callable
from itertools import pairwise
from types import TracebackType

from confluent_kafka import KafkaError, Message, Producer

_PAUSE_S = 0.002
#: The outage is over when records have been acknowledged within this time for a period of _STABLE_S.
_PROMPT_S = 0.5
_STABLE_S = 1.5


class Trickle:
    """A context manager whose thread writes one small record every 2 ms with acks=all."""

    def __init__(self, bootstrap: str, topic: str) -> None:
        self._topic = topic
        # Without the limit each record is a request, and a new JVM may never catch up with them.
        settings = {"acks": "all", "linger.ms": 0, "max.in.flight": 5}
        self._producer = Producer({"bootstrap.servers": bootstrap, "log_level": 0, **settings})
        self._ack_times: list[float] = []
        self._failed = 0
        self._late_at = 0.0
        self._ended = threading.Event()
        self._thread = threading.Thread(target=self._run)

    def __enter__(self) -> "Trickle":
        self._thread.start()
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None) -> None:
        self._ended.set()
        self._thread.join()

    def silence_after(self, fault: Callable[[], None], timeout_s: float) -> float:
        """Call `fault`, and return the longest time in seconds without an acknowledgement after it."""
        fault_at = time.monotonic()
        fault()
        self._late_at = time.monotonic()
        while time.monotonic() < self._late_at + _STABLE_S:
            if time.monotonic() > fault_at + timeout_s:
                raise RuntimeError(f"writes did not resume within {timeout_s:.0f} s")
            time.sleep(0.05)
        if self._failed:
            raise RuntimeError(f"{self._failed} records failed")
        ack_times = [fault_at, *(acked_at for acked_at in list(self._ack_times) if acked_at > fault_at)]
        return max(later - earlier for earlier, later in pairwise(ack_times))

    def _run(self) -> None:
        while not self._ended.wait(_PAUSE_S):
            sent = time.monotonic()
            self._producer.produce(self._topic, b"x" * 100, on_delivery=self._delivery_callback(sent))
            self._producer.poll(0)
            if self._ack_times and sent - self._ack_times[-1] > _PROMPT_S:
                self._late_at = sent
        self._producer.flush(30)

    def _delivery_callback(self, sent: float) -> Callable[[KafkaError | None, Message], None]:
        def on_delivery(error: KafkaError | None, message: Message) -> None:
            now = time.monotonic()
            if error is not None:
                self._failed += 1
                return
            self._ack_times.append(now)
            if now - sent > _PROMPT_S:
                self._late_at = now

        return on_delivery
