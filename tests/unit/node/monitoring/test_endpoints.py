"""Tests of the metrics port's responses, with roles that respond over real channels."""

import asyncio
import os
import socket
import subprocess
import sys
import threading

import pytest
from prometheus_client.parser import text_string_to_metric_families

from cluster.config.node import node_config
from cluster.config.properties import BrokerProperties
from cluster.config.values import ConfigError
from cluster.diagnostics.metrics import LatencyHistogram, Metric
from node.monitoring import channel, endpoints
from node.monitoring.channel import Channel, Report
from node.monitoring.endpoints import Endpoints
from tests.unit.broker.api.rig import LoopSpawner


def get(tmp_path, path, **reports):
    """Get `path` from a node with the given roles. A report may also be an exception, or None for a silent role."""

    async def main():
        channels = {role: Channel() for role in reports}
        for role, report in reports.items():

            async def respond(_request, report=report):
                if isinstance(report, Exception):
                    raise report
                return report

            if report is not None:
                channels[role].serve(respond, LoopSpawner())
        try:
            return await Endpoints(
                node_config(BrokerProperties.of({"log.dir": str(tmp_path)})), channels, {1: str(tmp_path)}
            ).get(path)
        finally:
            for each in channels.values():
                each.close()

    page = asyncio.run(main())
    return page.status, page.body.decode()


def report(*metrics, why_not_ready=None):
    return Report(os.getpid(), why_not_ready, list(metrics))


def test_a_node_that_is_catching_up_is_live_but_not_ready(tmp_path):
    roles = {"controller": report(), "broker": report(why_not_ready="it is not in the ISR")}
    assert get(tmp_path, "/livez", **roles) == (200, "ok\n")
    assert get(tmp_path, "/readyz", **roles) == (503, "the broker is not ready: it is not in the ISR\n")


@pytest.mark.parametrize("broker", [None, RuntimeError("a bug")])
def test_a_role_without_a_report_fails_the_checks_but_not_the_scrape(tmp_path, monkeypatch, broker):
    monkeypatch.setattr(channel, "_TIMEOUT_S", 0.01)
    assert get(tmp_path, "/livez", broker=broker) == (503, "the broker does not respond\n")
    assert get(tmp_path, "/metrics/cluster", broker=broker)[0] == 503
    status, text = get(tmp_path, "/metrics", broker=broker)
    assert status == 200
    assert 'blumfeld_role_up{role="broker"} 0.0' in text
    assert "blumfeld_disk_free_bytes" in text


def test_a_scrape_does_not_wait_for_a_hung_file_system(tmp_path, monkeypatch):
    responds, statvfs = threading.Event(), os.statvfs
    monkeypatch.setattr(endpoints, "_DISK_TIMEOUT_S", 0.01)
    monkeypatch.setattr(os, "statvfs", lambda path: responds.wait(30) and statvfs(path))

    async def main():
        pages = Endpoints(node_config(BrokerProperties.of({"log.dir": str(tmp_path)})), {}, {1: str(tmp_path)})
        try:
            return (await pages.get("/metrics")).body.decode()
        finally:
            responds.set()

    text = asyncio.run(main())
    assert "blumfeld_node_info" in text
    assert "blumfeld_disk_free_bytes" not in text


def test_labels_stay_text_and_buckets_are_cumulative(tmp_path):
    name, histogram = 'a"} 1\nfake{x="\\ é', LatencyHistogram()
    histogram.observe(0.001, 2)
    histogram.observe(60)
    metric = Metric("wait_seconds", "histogram", "", ("group",), [(name, histogram.value)])
    _, text = get(tmp_path, "/metrics/cluster", broker=report(metric))
    (family,) = text_string_to_metric_families(text)
    assert {sample.labels["group"] for sample in family.samples} == {name}
    values = {sample.labels.get("le", sample.name): sample.value for sample in family.samples}
    assert [values[key] for key in ("0.0005", "0.001", "10.0", "+Inf", "wait_seconds_sum")] == [0, 2, 2, 3, 60.002]


@pytest.mark.parametrize("address", ["9404", ":0", ":70000", "http://127.0.0.1:9404", ":9092"])
def test_an_unusable_metrics_address_is_refused(address):
    with pytest.raises(ConfigError, match=r"^blumfeld\.metrics\.listener: "):
        node_config(BrokerProperties.of({"blumfeld.metrics.listener": address}))


@pytest.mark.long
def test_the_roles_import_neither_an_http_server_nor_prometheus_client():
    code = "import sys, node.runtime.roles; print({'uvicorn', 'http.server', 'prometheus_client'} & set(sys.modules))"
    assert subprocess.check_output([sys.executable, "-c", code], text=True) == "set()\n"


def test_the_socket_for_a_response_stays_open_in_the_monitor_until_the_role_has_it(tmp_path, monkeypatch):
    """macOS may deliver a dead socket otherwise."""
    send_fds, recv_fds, sent, is_intact = socket.send_fds, socket.recv_fds, [], []

    def send(carrier, data, descriptors):
        sent.extend(descriptors)
        return send_fds(carrier, data, descriptors)

    def receive(*arguments):
        is_intact.append(os.path.exists(f"/dev/fd/{sent[-1]}"))
        return recv_fds(*arguments)

    monkeypatch.setattr(socket, "send_fds", send)
    monkeypatch.setattr(socket, "recv_fds", receive)
    assert get(tmp_path, "/livez", broker=report()) == (200, "ok\n")
    assert is_intact == [True]


def test_a_missing_log_directory_is_reported_and_not_created(tmp_path):
    _, text = get(tmp_path / "gone", "/metrics", broker=report())
    assert "kafka_log_logmanager_offlinelogdirectorycount 1" in text
    assert not (tmp_path / "gone").exists()
