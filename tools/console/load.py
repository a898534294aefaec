"""The console's test load: the workload of `blumfeld verify`, with live figures for the page."""

import asyncio
import logging
import time
from collections import deque
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any, Final

from client.config import Setting
from client.wording import count
from cluster import PACKAGE_PREFIX
from cluster.config.values import ConfigError
from cluster.errors import KafkaError
from tools.monitor.monitor import POINTS_MAX, Monitor
from tools.monitor.timeline import Change, Source
from tools.verify.history import Kind
from tools.verify.report import Report, percentiles_ms
from tools.verify.workload import NOTABLE_STALL_S, Stall, Workload, WorkloadSettings

#: Log filters depend on this name, so it does not follow the module's.
log = logging.getLogger(f"{PACKAGE_PREFIX}node.console.load")

TOPIC: Final = "test-load"
RECORDS_PER_SECOND: Final = 150
#: The load stops by itself, because its history grows with every record.
DURATION_MAX_S: Final = 15 * 60
_STALLS_MAX: Final = 200
_RUNS_KEPT: Final = 20
_TICK_S: Final = 1.0
#: The monitor notices a new leader within this time.
_RECENT_S: Final = 3.0


class LoadRunner:
    """Runs one workload at a time, and keeps the figures of the latest."""

    def __init__(
        self, config: Mapping[str, Setting], monitor: Monitor, format_error: Callable[[KafkaError], str]
    ) -> None:
        self._format_error = format_error
        self._config = config
        self._monitor = monitor
        self._task: asyncio.Task[None] | None = None
        self._stop = asyncio.Event()
        #: "off", "starting", "running", "checking", "done" or "failed". A check is repeated while it has an error.
        self._state = "off"
        self._acks = "all"
        self._workload: Workload | None = None
        self._report: Report | None = None
        self._error: str | None = None
        #: The stalls that are shown, and all recent ones.
        self._stalls: deque[Stall] = deque(maxlen=_STALLS_MAX)
        self._recent_stalls: list[Stall] = []
        self._leaders: dict[int, int] = {}
        self._latencies: deque[dict[str, float]] = deque(maxlen=POINTS_MAX)
        #: The writes below this number are already in `_latencies`.
        self._measured = 0
        self._began_s = self._ended_s = 0.0
        #: The last views of the runs before the latest, oldest first.
        self.earlier_runs: deque[dict[str, Any]] = deque(maxlen=_RUNS_KEPT)

    @property
    def is_active(self) -> bool:
        return self._task is not None and not self._task.done()

    def start(self, acks: str) -> None:
        """Start a run, unless one is active."""
        if self.is_active:
            return
        if self._workload is not None:
            self.earlier_runs.append(self.view())
        self._state, self._workload, self._report, self._error, self._measured = "starting", None, None, None, 0
        self._acks = acks
        self._stalls.clear()
        self._recent_stalls.clear()
        self._latencies.clear()
        self._stop.clear()
        settings = WorkloadSettings(
            topic=TOPIC, records_per_second=RECORDS_PER_SECOND, acks=acks, idempotent=acks == "all", timeout_ms=20_000
        )
        self._task = asyncio.create_task(self._run(settings))

    def stop(self) -> None:
        """Stop writing. The run then reads everything back and reports. A check that has failed is given up."""
        self._stop.set()
        if self._task is not None and self._state == "checking" and self._error is not None:
            self._task.cancel()
            self._state, self._error = "failed", "the check was given up, so whether records were lost is unknown"

    async def abandon(self, reason: str) -> None:
        """End an active run without a check."""
        if self.is_active:
            if self._state == "running" and self._workload is not None:
                self._end_writing(self._workload)
            await self.close()
            self._state, self._error = "failed", reason

    async def close(self) -> None:
        if self._task is not None:
            self._task.cancel()
            await asyncio.wait([self._task])

    def view(self) -> dict[str, Any]:
        """Return the state of the run as JSON data. Times are in milliseconds since the Unix epoch."""
        view: dict[str, Any] = {"state": self._state, "topic": TOPIC, "rate": RECORDS_PER_SECOND, "error": self._error}
        view["acks"] = self._acks
        if (workload := self._workload) is None:
            return view
        is_running = self._state == "running"
        stalls = [*self._stalls, *(workload.current_stalls() if is_running else ())]
        longest_s = max((stall.duration_s for stall in stalls), default=0.0)
        return view | {
            "partitions": workload.partition_count,
            "began_ms": _wall_ms(self._began_s),
            "ended_ms": _wall_ms(time.monotonic() if is_running else self._ended_s),
            "acknowledged": workload.acknowledged,
            "read_back": workload.acknowledged - self._report.lost if self._report else workload.read_back,
            "lost": self._report.lost if self._report else workload.lost_so_far(),
            "longest_stall_ms": round(1000 * max(longest_s, workload.longest_stall_s)),
            "stalls": [[each.partition, _wall_ms(each.began_s), round(1000 * each.duration_s)] for each in stalls],
            "latencies": list(self._latencies),
            "report": self._report and self._report.to_json(),
        }

    async def _run(self, settings: WorkloadSettings) -> None:
        try:
            async with Workload(self._config, settings, self._recent_stalls.append) as workload:
                self._state, self._workload, self._began_s = "running", workload, time.monotonic()
                self._add_event(f"test load started with acks={settings.acks}")
                self._monitor.hurry()
                while workload.is_writing and not self._stop.is_set():
                    with suppress(TimeoutError):
                        await asyncio.wait_for(self._stop.wait(), _TICK_S)
                    self._measure_latencies(workload)
                    self._report_stalls(workload)
                    if time.monotonic() > self._began_s + DURATION_MAX_S:
                        break
                self._end_writing(workload)
                self._report = report = await self._check(workload)
        except (KafkaError, ConfigError) as error:
            self._state = "failed"
            self._error = self._format_error(error) if isinstance(error, KafkaError) else str(error)
        except Exception:
            log.exception("the test load failed")
            self._state, self._error = "failed", "an unexpected error; see the console's log"
        else:
            self._state = "done"
            title = f"test load checked: {count(report.acknowledged, 'record')} acknowledged, {report.lost:,} lost"
            self._add_event(title, Source.LOSS if report.lost else Source.CLIENT)

    def _end_writing(self, workload: Workload) -> None:
        """Keep the stalls that have not ended, as they are now."""
        self._report_stalls(workload)
        self._stalls += workload.current_stalls()
        self._state, self._ended_s = "checking", time.monotonic()

    async def _check(self, workload: Workload) -> Report:
        """Repeat the check until an outage has ended. Raises KafkaError for any other failure."""
        while True:
            try:
                report = await workload.finish()
            except KafkaError as error:
                if not error.code.retriable:
                    raise
                self._error = f"the check waits for the cluster: {self._format_error(error)}"
                await asyncio.sleep(_TICK_S)
            else:
                self._error = None
                return report

    def _add_event(self, title: str, source: Source = Source.CLIENT) -> None:
        self._monitor.timeline.add(_wall_ms(time.monotonic()), source, title)

    def _measure_latencies(self, workload: Workload) -> None:
        """Add a point for the writes that have ended since the last one, up to the oldest pending write."""
        durations_s = []
        for write in workload.writes[self._measured :]:
            if write.ended_s is None:
                break
            self._measured += 1
            if write.kind is Kind.OK:
                durations_s.append(write.ended_s - write.sent_s)
        self._latencies.append({"time_ms": _wall_ms(time.monotonic()), **percentiles_ms(durations_s)})

    def _report_stalls(self, workload: Workload) -> None:
        """Show each partition's longest recent stall, if that is notable or the partition has a new leader."""
        rows = self._monitor.snapshot.partitions if self._monitor.snapshot else ()
        leaders = {row.partition: row.leader for row in rows if row.topic == TOPIC}
        moved = {number for number, leader in leaders.items() if self._leaders.get(number, leader) != leader}
        moved -= {stall.partition for stall in workload.current_stalls()}
        self._leaders = leaders
        by_duration = sorted(self._recent_stalls, key=lambda stall: stall.duration_s)
        longest = {stall.partition: stall for stall in by_duration}
        stalls = [
            stall
            for number, stall in sorted(longest.items())
            if (number in moved or stall.duration_s >= NOTABLE_STALL_S) and stall not in self._stalls
        ]
        self._recent_stalls[:] = [stall for stall in by_duration if stall.ended_s > time.monotonic() - _RECENT_S]
        if stalls:
            self._stalls += stalls
            worst = max(stalls, key=lambda stall: stall.duration_s)
            changes = [Change(text=f"{TOPIC}/{each.partition}: {1000 * each.duration_s:,.0f} ms") for each in stalls]
            title = f"writes resumed after {1000 * worst.duration_s:,.0f} ms"
            self._monitor.timeline.add(_wall_ms(worst.ended_s), Source.CLIENT, title, changes)


def _wall_ms(monotonic_s: float) -> int:
    return round(1000 * (time.time() - time.monotonic() + monotonic_s))
