"""The responses of the metrics port: /metrics, /metrics/cluster, /livez and /readyz."""

import asyncio
import os
from collections.abc import Iterator, Mapping
from contextlib import suppress
from http import HTTPStatus
from typing import Final, NamedTuple

from client import VERSION
from cluster.config.node import NodeConfig
from cluster.diagnostics.metrics import Metric, gauge
from cluster.tasks.await_shared import await_shared
from node.monitoring.channel import Channel, Report, Request
from node.monitoring.exposition import render

_METRICS_TYPE: Final = "text/plain; version=0.0.4; charset=utf-8"
_DISK_TIMEOUT_S: Final = 4.0

#: The file system of each broker by id; None if it is inaccessible.
_Disks = dict[int, os.statvfs_result | None]


class Page(NamedTuple):
    status: HTTPStatus
    body: bytes
    content_type: str = "text/plain; charset=utf-8"


def text_page(status: HTTPStatus, text: str) -> Page:
    return Page(status, f"{text}\n".encode())


class Endpoints:
    """`channels` has a channel for each role of the node, by the role's name; `broker-ID` for a further broker."""

    def __init__(self, config: NodeConfig, channels: Mapping[str, Channel], directories: Mapping[int, str]) -> None:
        self._config = config
        self._channels = channels
        self._directories = directories
        self._handlers = {
            "/metrics": self._metrics,
            "/metrics/cluster": self._cluster_metrics,
            "/livez": self._liveness,
            "/readyz": self._readiness,
        }
        self._in_flight: dict[str, asyncio.Future[Page]] = {}
        self._disk_reading: asyncio.Future[_Disks] | None = None

    async def get(self, path: str) -> Page:
        """Return the page at `path`. Concurrent requests share one response, which limits the work of the roles."""
        if path not in self._handlers:
            return text_page(HTTPStatus.NOT_FOUND, f"not found; this port serves {', '.join(self._handlers)}")
        if path not in self._in_flight:
            self._in_flight[path] = asyncio.ensure_future(self._handlers[path]())
            self._in_flight[path].add_done_callback(lambda _: self._in_flight.pop(path))
        return await await_shared(self._in_flight[path])

    async def _reports(self, request: Request) -> dict[str, Report | None]:
        reports = await asyncio.gather(*(channel.call(request) for channel in self._channels.values()))
        return dict(zip(self._channels, reports, strict=True))

    async def _metrics(self) -> Page:
        reports, disks = await asyncio.gather(self._reports(Request.METRICS), self._read_disks())
        received = {role: report for role, report in reports.items() if report is not None}
        metrics = [
            *self._node_metrics(reports),
            *self._disk_metrics(disks, reports),
            *(
                self._labelled(metric, role.partition("-")[2])
                for role, each in received.items()
                for metric in each.metrics
            ),
        ]
        pids = {role: report.pid for role, report in received.items() if report.pid} | {"monitor": os.getpid()}
        return Page(HTTPStatus.OK, render(metrics, pids), _METRICS_TYPE)

    def _labelled(self, metric: Metric, broker_id: str) -> Metric:
        """Distinguish the series of several brokers. Without a `broker_id`, the metric is the node's own."""
        if len(self._directories) == 1:
            return metric
        series = [(broker_id or self._config.node_id, *each) for each in metric.series]
        return metric._replace(labels=("node_id", *metric.labels), series=series)

    def _disk_metrics(self, disks: _Disks, reports: Mapping[str, Report | None]) -> Iterator[Metric]:
        for broker_id, disk in disks.items():
            report = reports.get("broker" if broker_id == self._config.node_id else f"broker-{broker_id}")
            # A failed file system still has a size, and so has the one beneath an unmounted disk.
            is_suspended = report is not None and report.pid is None
            yield from (self._labelled(each, str(broker_id)) for each in _gauges(None if is_suspended else disk))

    def _node_metrics(self, reports: Mapping[str, Report | None]) -> Iterator[Metric]:
        node = [(self._config.node_id, VERSION, 1)]
        yield Metric("blumfeld_node_info", "gauge", "The id and version of this node.", ("node_id", "version"), node)
        responding = [(role, int(report is not None and report.pid is not None)) for role, report in reports.items()]
        yield Metric("blumfeld_role_up", "gauge", "1 if the role's process responds.", ("role",), responding)
        yield gauge("blumfeld_node_ready", "1 if /readyz succeeds.", int(not _reasons_not_ready(reports)))

    async def _read_disks(self) -> _Disks:
        """Return none if the file system does not respond in time. At most one thread waits for the file system."""
        if self._disk_reading is None or self._disk_reading.done():
            self._disk_reading = asyncio.ensure_future(asyncio.to_thread(_stat_all, self._directories))
        done, _ = await asyncio.wait([self._disk_reading], timeout=_DISK_TIMEOUT_S)
        return self._disk_reading.result() if done else {}

    async def _cluster_metrics(self) -> Page:
        if "broker" not in self._channels:
            return text_page(HTTPStatus.NOT_FOUND, "only a node with the broker role serves the cluster's metrics")
        report = await self._channels["broker"].call(Request.CLUSTER_METRICS)
        if report is None or not report.metrics:
            reason = "the broker does not respond, or is not connected to an active controller; scrape another node"
            return text_page(HTTPStatus.SERVICE_UNAVAILABLE, reason)
        return Page(HTTPStatus.OK, render(report.metrics, {}), _METRICS_TYPE)

    async def _liveness(self) -> Page:
        reports = await self._reports(Request.STATUS)
        return _verdict([f"the {role} does not respond" for role, report in reports.items() if report is None])

    async def _readiness(self) -> Page:
        return _verdict(_reasons_not_ready(await self._reports(Request.STATUS)))


def _stat_all(directories: Mapping[int, str]) -> _Disks:
    disks: _Disks = dict.fromkeys(directories)
    for broker_id, directory in directories.items():
        with suppress(OSError):
            disks[broker_id] = os.statvfs(directory) if os.path.isdir(directory) else None
    return disks


def _gauges(disk: os.statvfs_result | None) -> Iterator[Metric]:
    description = "1 if log.dir is inaccessible, or its broker is suspended."
    yield gauge("kafka_log_logmanager_offlinelogdirectorycount", description, int(disk is None))
    if disk is not None:
        size_bytes, free_bytes = disk.f_blocks * disk.f_frsize, disk.f_bavail * disk.f_frsize
        yield gauge("blumfeld_disk_size_bytes", "The size of the file system of log.dir.", size_bytes)
        yield gauge("blumfeld_disk_free_bytes", "The usable space in the file system of log.dir.", free_bytes)
        used_bytes = (disk.f_blocks - disk.f_bfree) * disk.f_frsize
        yield gauge("blumfeld_disk_used_bytes", "The used space in the file system of log.dir.", used_bytes)


def _reasons_not_ready(reports: Mapping[str, Report | None]) -> list[str]:
    return [
        f"the {role} does not respond" if report is None else f"the {role} is not ready: {report.why_not_ready}"
        for role, report in reports.items()
        if report is None or report.why_not_ready is not None
    ]


def _verdict(problems: list[str]) -> Page:
    return (
        text_page(HTTPStatus.SERVICE_UNAVAILABLE, "\n".join(problems)) if problems else text_page(HTTPStatus.OK, "ok")
    )
