"""The check before an upgrade of the Helm chart refuses to stop voters, and brokers that hold replicas."""

import asyncio
import socket

import pytest

from client.target import Target
from node.container.chart_jobs import Wanted, check, objections

WANTED = Wanted(name="log", pods=3, brokers_per_pod=1, controllers=[0, 1, 2])
HOSTS = {broker: f"log-{broker % 1000}.log.events.svc" for broker in (0, 1, 2, 3, 1000)} | {7: "elsewhere"}


def test_only_the_charts_own_brokers_are_surplus():
    assert WANTED.surplus(HOSTS) == [3, 1000]


def test_a_surplus_broker_must_be_empty():
    assert not list(objections(WANTED, HOSTS, [(0, 1, 2), (0, 7)], (0, 1, 2)))
    assert list(objections(WANTED, HOSTS, [(0, 3), (3, 1000)], (0, 1, 2))) == [
        "broker 3 holds 2 replicas -> first run: blumfeld cluster drain 3",
        "broker 1000 holds 1 replica -> first run: blumfeld cluster drain 1000",
    ]


def test_voters_may_be_added_but_not_stopped():
    assert not list(objections(WANTED, {}, [], (0,)))
    assert "blumfeld quorum remove 3" in "".join(objections(WANTED, {}, [], (0, 1, 2, 3)))
    assert "restore controllers.dedicated" in "".join(objections(WANTED, {}, [], (900, 901, 902)))


@pytest.mark.parametrize(("answer", "is_refused"), [(None, True), (socket.EAI_AGAIN, True), (socket.EAI_NONAME, False)])
def test_a_cluster_that_is_down_may_be_upgraded_only_if_no_pod_is_removed(monkeypatch, answer, is_refused):
    real = socket.getaddrinfo

    def resolve(host, *arguments, **options):
        if host != "log-3.log.events.svc":
            return real(host, *arguments, **options)
        if answer is not None:
            raise socket.gaierror(answer, "")
        return []

    monkeypatch.setattr(socket, "getaddrinfo", resolve)
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        target = Target(bootstrap_servers=f"127.0.0.1:{closed.getsockname()[1]}", timeout_ms=50, settings={})
        assert bool(asyncio.run(check(target, WANTED, "events"))) == is_refused
