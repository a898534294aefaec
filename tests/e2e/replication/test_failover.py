"""Nodes are killed with SIGKILL under a steady load, and no acknowledged record is lost.

The length of each write outage is printed but not asserted, because it depends on the machine.
"""

import itertools
import statistics
import time
from collections.abc import Callable
from pathlib import Path

import pytest
from confluent_kafka import Producer

from cluster.wire.messages.api_versions import ApiVersionsRequest
from cluster.wire.messages.metadata import MetadataRequest
from testkit.local.cluster import HOST
from testkit.local.readiness import brokers_seen_by
from tests.e2e.harness import Cluster, Load, read_all, running_cluster, wait_for
from tests.e2e.raw import Raw

pytestmark = pytest.mark.release


PARTITIONS = 3


@pytest.mark.parametrize("rounds", [pytest.param(4, marks=pytest.mark.promise), 12])
def test_kills_lose_nothing(cluster: Cluster, record_property: Callable[[str, object], None], rounds: int) -> None:
    """Kill in turn: a partition leader, the active controller, a follower, and two nodes in a row."""
    topic = f"orders{rounds}"
    cluster.create_topic(topic, partitions=PARTITIONS)
    outages: dict[str, list[float]] = {}
    with Load(cluster.bootstrap, topic, PARTITIONS) as load:
        for round_number, kind in zip(
            range(rounds), itertools.cycle(("leader", "controller", "follower", "two")), strict=False
        ):
            cluster.wait_full_isr(topic)
            victims = _victims(cluster, topic, kind, round_number % PARTITIONS)
            killed_at = time.monotonic()
            for victim in victims:
                cluster.kill(victim)
                _wait_for_progress(load)
                cluster.start(victim)
                cluster.wait_full_isr(topic)
            outages.setdefault(kind, []).append(load.longest_outage_s(killed_at))
    load.check()
    lines = [f"{len(load.times)} acknowledged, 0 lost; longest silence of each round:"]
    for kind, seconds in outages.items():
        median, longest = statistics.median(seconds), max(seconds)
        lines.append(f"  {kind:10} median {median:.2f} s, longest {longest:.2f} s of {len(seconds)}")
    record_property(f"{rounds} kills", "\n".join(lines))


def _victims(cluster: Cluster, topic: str, kind: str, partition: int) -> list[int]:
    leader = cluster.leader(topic, partition)
    others = [node.node_id for node in cluster.local.nodes if node.node_id != leader]
    match kind:
        case "leader":
            return [leader]
        case "controller":
            return [cluster.active_controller()]
        case "follower":
            return others[:1]
    return [leader, others[0]]


def _wait_for_progress(load: Load) -> None:
    """Return when the load has received new acknowledgements."""
    before = len(load.times)
    wait_for(lambda: len(load.times) > before + load.per_second // 2 or None, "progress without the killed node", 60)


def test_single_record_requests_keep_their_acknowledged_offsets_after_a_kill(cluster: Cluster) -> None:
    """Hundreds of requests are in flight, so the leader appends them in bursts."""
    cluster.create_topic("bursts", partitions=1)
    cluster.wait_full_isr("bursts")
    leader = cluster.leader("bursts")
    unbatched = {"linger.ms": 0, "batch.num.messages": 1, "max.in.flight": 500, "acks": "all"}
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "log_level": 0, **unbatched})
    responses = []
    for number in range(30_000):
        producer.produce(
            "bursts", b"%d" % number, on_delivery=lambda error, message: responses.append((error, message))
        )
    assert producer.poll(30)
    cluster.kill(leader)
    assert producer.flush(60) == 0
    cluster.start(leader)
    assert [error for error, _ in responses] == [None] * 30_000
    reported = {(message.offset(), message.value()) for _, message in responses}
    assert reported <= set(read_all(cluster.bootstrap, "bursts", 1)[0])


def test_a_killed_broker_stays_listed_even_if_no_metadata_was_requested_before_the_kill(tmp_path: Path) -> None:
    with running_cluster(tmp_path) as cluster:
        port = cluster.node(1).port
        cluster.kill(3)
        wait_for(lambda: brokers_seen_by(HOST, port) == {1, 2} or None, "fencing of broker 3")
        with Raw(port) as raw:
            raw.ask(ApiVersionsRequest(client_software_name="librdkafka", client_software_version="2.12.0"), 3)
            assert {broker.node_id for broker in raw.ask(MetadataRequest(topics=[]), 9).brokers} == {1, 2, 3}


@pytest.mark.smoke
def test_a_paused_leader_acknowledges_nothing_and_truncates_its_divergent_log(cluster: Cluster) -> None:
    cluster.create_topic("paused", partitions=1)
    with Load(cluster.bootstrap, "paused", 1) as load:
        cluster.wait_full_isr("paused")
        leader = cluster.leader("paused")
        cluster.pause(leader)
        started = time.monotonic()
        wait_for(lambda: cluster.leader("paused") != leader or None, "another leader")
        _wait_for_progress(load)
        while time.monotonic() < started + 15:
            _wait_for_progress(load)
        cluster.resume(leader)
        cluster.wait_full_isr("paused")
    load.check()
    _wait_for_equal_logs(cluster, "paused-0")


@pytest.mark.promise
def test_below_min_insync_replicas_writes_are_refused_and_reads_go_on(tmp_path: Path) -> None:
    with running_cluster(tmp_path / "c") as cluster:
        cluster.create_topic("t", partitions=1)
        with Load(cluster.bootstrap, "t", 1) as load:
            cluster.wait_full_isr("t")
            leader = cluster.leader("t")
        committed = read_all(cluster.bootstrap, "t", 1)
        others = [node.node_id for node in cluster.local.nodes if node.node_id != leader]
        for victim in others:
            cluster.kill(victim)
        survivor = f"127.0.0.1:{cluster.node(leader).port}"
        wait_for(lambda: _produce_once(survivor, "t") == "NOT_ENOUGH_REPLICAS" or None, "refusal")
        assert read_all(survivor, "t", 1) == committed
        cluster.start(*others)
        cluster.wait_full_isr("t")
        wait_for(lambda: _produce_once(cluster.bootstrap, "t") is None or None, "acknowledgement")
        stored = read_all(cluster.bootstrap, "t", 1)
        assert stored[0][: len(committed[0])] == committed[0]
        load.check_stored(committed)
        _wait_for_equal_logs(cluster, "t-0")


def _produce_once(bootstrap: str, topic: str) -> str | None:
    """Produce one record without retries. Return the error's name, or None if the record is acknowledged."""
    responses: list[str | None] = []
    producer = Producer({"bootstrap.servers": bootstrap, "acks": "all", "retries": 0, "request.timeout.ms": 3000})
    producer.produce(
        topic,
        b"once",
        partition=0,
        on_delivery=lambda error, message: responses.append(error.name() if error else None),
    )
    producer.flush(20)
    return responses[0] if responses else "undecided"


@pytest.mark.promise
def test_no_record_is_lost_when_all_nodes_are_killed_at_once(tmp_path: Path) -> None:
    with running_cluster(tmp_path / "c") as cluster:
        cluster.create_topic("t", partitions=PARTITIONS)
        with Load(cluster.bootstrap, "t", PARTITIONS) as load:
            for _ in range(3):
                _wait_for_progress(load)
                for node in cluster.local.nodes:
                    cluster.kill(node.node_id)
                cluster.start(1, 2, 3)
            _wait_for_progress(load)
        load.check()


def _wait_for_equal_logs(cluster: Cluster, directory: str) -> None:
    """Wait until the replicas are byte-identical. Writes have stopped, so every log ends at the high watermark."""

    def equal() -> bool | None:
        logs = [
            b"".join(path.read_bytes() for path in sorted((node.directory / "data" / directory).glob("*.log")))
            for node in cluster.local.nodes
        ]
        return logs[0] == logs[1] == logs[2] or None

    wait_for(equal, f"equal logs of {directory}")
