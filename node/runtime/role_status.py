"""The readiness and the metrics of a role, for the monitor and the readiness file. Nothing here waits for log.dir."""

import asyncio
import os
from collections.abc import Callable, Iterable, Iterator

from broker.maintenance.disk_watchdog import DiskWatchdog
from broker.server import BrokerServer
from cluster.diagnostics.metrics import Metric, limit_series
from cluster.net.identity import CertificateExpiry
from cluster.tasks import steps
from controller.server import ControllerServer
from node.monitoring.channel import Report, Request
from node.runtime.stall_watch import StallWatch
from node.runtime.violations import Violations

#: A step of the cluster's metrics is short, and on a busy broker a turn for each would exceed the monitor's timeout.
_STEPS_PER_TURN = 10


class RoleStatus:
    def __init__(
        self,
        role: str,
        server: BrokerServer | ControllerServer,
        disk_watchdog: DiskWatchdog,
        stalls: StallWatch,
        violations: Violations,
        certificate_expiries: Callable[[], list[CertificateExpiry]],
        *,
        series_max: int,
    ) -> None:
        self._role = role
        self._server = server
        self._disk_watchdog = disk_watchdog
        self._stalls = stalls
        self._violations = violations
        self._certificate_expiries = certificate_expiries
        self._series_max = series_max

    def why_not_ready(self) -> str | None:
        if self._disk_watchdog.is_hung:
            return "its disk hangs: an operation in the log directory has not completed (blumfeld.disk.timeout.ms)"
        return self._server.why_not_ready()

    async def report(self, request: Request) -> Report:
        """Respond to a request of the monitor."""
        lazy: Iterable[Metric | None] = ()
        if request is Request.METRICS:
            lazy = self._metrics()
        elif request is Request.CLUSTER_METRICS and isinstance(self._server, BrokerServer):
            lazy = await self._server.cluster_metrics()
        metrics, budget = [], steps.Budget()
        for metric in lazy:
            if metric is not None:
                metrics.append(metric)
            if budget.spend(steps.WORK_PER_STEP // _STEPS_PER_TURN if metric is None else len(metric.series)):
                await asyncio.sleep(0)
        return Report(os.getpid(), self.why_not_ready(), limit_series(metrics, self._series_max))

    def _metrics(self) -> Iterator[Metric]:
        yield from self._server.metrics()
        yield from self._stalls.metrics()
        yield self._violations.metric()
        series = [(self._role, int(self._disk_watchdog.is_hung))]
        yield Metric("blumfeld_disk_hung", "gauge", "1 while the role's disk counts as hung.", ("role",), series)
        if expiries := self._certificate_expiries():
            description = "When the first of the role's certificates and their CAs expires."
            series = [(self._role, min(expiries).at_ms // 1000)]
            yield Metric("blumfeld_certificate_expiry_timestamp_seconds", "gauge", description, ("role",), series)
            description = "When the first of these certificates becomes overdue for renewal."
            series = [(self._role, min(each.warning_at_ms for each in expiries) // 1000)]
            yield Metric("blumfeld_certificate_warning_timestamp_seconds", "gauge", description, ("role",), series)
