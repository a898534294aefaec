"""The check before an upgrade of the Helm chart refuses wrong settings, and to stop nodes that are needed."""

import asyncio
import socket
from dataclasses import replace
from types import SimpleNamespace

import pytest

from cli.container import chart_jobs
from cli.container.chart_jobs import Wanted, check, objections, setting_errors
from cli.container.rollout import restart_objections
from client.admin.health import Health
from client.network.metadata import ClusterDescription, PartitionMetadata, TopicMetadata
from cluster.ids import ZERO_UUID
from tools.target import Target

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


def check_without_response(wanted, **settings):
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        target = Target(bootstrap_servers=f"127.0.0.1:{closed.getsockname()[1]}", timeout_ms=50, settings=settings)
        return asyncio.run(check(target, wanted, "events"))


@pytest.mark.parametrize("answer", [None, socket.EAI_AGAIN, socket.EAI_NONAME])
@pytest.mark.parametrize(("name", "allows_outage"), [("log.events.svc", False), ("log-3.log.events.svc", True)])
def test_an_unchecked_upgrade_is_refused_unless_dns_rules_out_the_pods(monkeypatch, name, allows_outage, answer):
    real = socket.getaddrinfo

    def resolve(host, *arguments, **options):
        if not host.endswith(".svc"):
            return real(host, *arguments, **options)
        if error := answer if host == name else socket.EAI_NONAME:
            raise socket.gaierror(error, "")
        return []

    monkeypatch.setattr(socket, "getaddrinfo", resolve)
    assert bool(check_without_response(replace(WANTED, allows_outage=allows_outage))) == (answer != socket.EAI_NONAME)


@pytest.mark.parametrize(
    ("changes", "passes"),
    [
        ({}, False),
        ({"allows_outage": True}, True),
        ({"unchanged": ["brokers", "controllers"]}, True),
        ({"unchanged": ["controllers"]}, False),
        ({"unchanged": ["brokers", "controllers"], "settings": {"num.partitions": "0"}}, False),
    ],
)
def test_a_cluster_that_does_not_respond_is_restarted_only_on_request(monkeypatch, changes, passes):
    monkeypatch.setattr(chart_jobs, "_has_address", lambda host: host == "log.events.svc")
    assert (not check_without_response(replace(WANTED, **changes))) == passes


def restart(restarted, **fields):
    cluster = ClusterDescription(cluster_id="", controller_id=1, brokers=())
    health = Health(**{"cluster": cluster, "topics": [], "log_dirs": {}, "min_insync": {"t": 2}, **fields})
    return [each.partition(" would")[0] for each in restart_objections(health, restarted)]


@pytest.mark.parametrize(
    ("replicas", "isr", "silent", "pod"),
    [
        pytest.param((0, 1, 2), (0, 1, 2), (), None, id="healthy"),
        pytest.param((0, 1, 2), (1, 2), (), 2, id="first pod down"),
        pytest.param((0, 1, 2), (0, 1, 2), (0,), 2, id="not fenced yet"),
        pytest.param((0, 1001, 2), (0, 2), (), 2, id="further broker down"),
        pytest.param((0, 1, 2), (0, 1), (), None, id="the last pod is cured first"),
        pytest.param((0, 1, 7), (0, 1), (), 1, id="a broker outside the chart is not"),
        pytest.param((0, 1, 2, 7), (1, 2, 7), (), None, id="a replica to spare"),
        pytest.param((1,), (1,), (), None, id="never a replica to spare"),
        pytest.param((0, 1, 2), (2,), (), None, id="stopped already"),
    ],
)
def test_a_pod_on_which_writes_depend_is_not_restarted(replicas, isr, silent, pod):
    topic = TopicMetadata("t", ZERO_UUID, False, {0: PartitionMetadata(0, isr[0], 0, replicas, isr)})
    found = restart(replace(WANTED, brokers_per_pod=2).brokers, topics=[topic], unresponsive=frozenset(silent))
    assert found == ([] if pod is None else [f"restarting pod {pod}"])


@pytest.mark.parametrize(("size", "down", "found"), [(3, 900, ["restarting pod 902"]), (3, 902, []), (5, 900, [])])
def test_a_pod_on_which_the_majority_depends_is_not_restarted(size, down, found):
    ids = range(900, 900 + size)
    voters = [SimpleNamespace(node_id=each, silent_ms=None if each == down else 0, behind_ms=0) for each in ids]
    assert restart(ids, quorum=SimpleNamespace(leader_id=901, voters=voters, observers=())) == found


def test_every_invalid_setting_is_named():
    wrong = {"log.retention.hours": "3d", "num.partitions": "0", "blumfeld.remote.storage.url": "logs"}
    errors = setting_errors({"zookeeper.connect": "ignored", "ssl.client.auth": "required", **wrong})
    assert all(key in error for key, error in zip(wrong, errors, strict=True))


@pytest.mark.parametrize(("is_installed", "allows_outage"), [(True, False), (True, True), (False, False)])
def test_a_missing_secret_stops_an_upgrade_but_no_installation(monkeypatch, tmp_path, is_installed, allows_outage):
    monkeypatch.setattr(chart_jobs, "_has_address", lambda host: is_installed and host == "log.events.svc")
    settings = {"security.protocol": "SSL", "ssl.ca.location": str(tmp_path / "missing")}
    problems = check_without_response(replace(WANTED, allows_outage=allows_outage), **settings)
    assert bool(problems) == (is_installed and not allows_outage)
