"""Stock grpcio speaks with nodes: as stubs that are generated from proto/, and as the nodes' own transport."""

import importlib
import queue
import subprocess
from pathlib import Path
from types import SimpleNamespace

import grpc
import pytest
from confluent_kafka import Producer, TopicCollection
from confluent_kafka.admin import AdminClient

from testkit.local.cluster import CONTROLLER_PORT_OFFSET, HOST
from tests.e2e.harness import Load, running_cluster, wait_for

ROOT = Path(__file__).parents[3]
TIMEOUT_S = 60


@pytest.fixture(scope="module")
def generated(tmp_path_factory):
    """The messages are those of `make proto`, because protobuf lets a process load each of them only once."""
    directory = tmp_path_factory.mktemp("stubs")
    subprocess.run(["make", "build/protoc/ready"], cwd=ROOT, check=True)
    protoc = [ROOT / "build/protoc/bin/python", "-m", "grpc_tools.protoc", f"--grpc_python_out={directory}"]
    names = ("controller", "replication")
    subprocess.run(
        [*protoc, "-Icluster/rpc=proto", *(f"cluster/rpc/{each}.proto" for each in names)], cwd=ROOT, check=True
    )
    with pytest.MonkeyPatch.context() as patch:
        patch.syspath_prepend(directory / "cluster/rpc")
        modules = [
            importlib.import_module(module)
            for each in names
            for module in (f"{each}_pb2_grpc", f"cluster.rpc.{each}_pb2")
        ]
    return SimpleNamespace(**{name: value for module in modules for name, value in vars(module).items()})


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with running_cluster(tmp_path_factory.mktemp("cluster"), settings={"blumfeld.node.transport": "grpcio"}) as running:
        yield running


def channel(port):
    return grpc.insecure_channel(f"{HOST}:{port}", [("grpc.enable_http_proxy", 0)])


def test_nodes_that_use_grpcio_lose_nothing_when_a_leader_is_killed(cluster):
    cluster.create_topic("orders", partitions=3)
    with Load(cluster.bootstrap, "orders", 3) as load:
        wait_for(lambda: len(load.times) > 100 or None, "writes")
        victim = cluster.active_controller()
        assert victim in {leader for leader, _ in cluster.partitions("orders").values()}
        cluster.kill(victim)
        before = len(load.times)
        wait_for(lambda: len(load.times) > before + 100 or None, "writes after the failover")
        cluster.start(victim)
        cluster.wait_full_isr("orders")
    load.check()


def test_a_stub_watches_the_metadata(cluster, generated):
    with channel(cluster.node(1).port + CONTROLLER_PORT_OFFSET) as connected:
        controller = generated.ControllerStub(connected)
        assert controller.Status(generated.StatusRequest(), timeout=TIMEOUT_S).cluster_id
        chunks = controller.Watch(generated.WatchRequest(offset=-1), timeout=TIMEOUT_S)
        assert next(chunks).data
        cluster.create_topic("watched")
        assert any(b"watched" in chunk.data for chunk in chunks)


def test_a_stub_follows_a_partition(cluster, generated):
    cluster.create_topic("followed")
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    topic = admin.describe_topics(TopicCollection(["followed"]))["followed"].result()
    halves = (topic.topic_id.get_most_significant_bits(), topic.topic_id.get_least_significant_bits())
    leader = topic.partitions[0].leader.id
    absent = leader % 3 + 1
    cluster.kill(absent)
    subscription = generated.Subscribe(
        handle=1, topic_id=b"".join(each.to_bytes(8, signed=True) for each in halves), last_epoch=-1
    )
    requests = queue.SimpleQueue()
    requests.put(generated.FollowerFrame(hello=generated.Hello(broker_id=absent), subscribe=[subscription]))
    producer = Producer({"bootstrap.servers": f"{HOST}:{cluster.node(leader).port}", "log_level": 0})
    wait_for(lambda: absent not in cluster.partitions("followed")[0][1] or None, "a smaller ISR")
    with channel(cluster.node(leader).port) as connected:
        frames = generated.ReplicationStub(connected).Follow(
            iter(requests.get, None), metadata=[("blumfeld-peer", f"broker-{absent}")], timeout=TIMEOUT_S
        )
        assert next(frames).handles == [1]
        # A large batch is sent from its file.
        for end_offset, value in enumerate((b"small", b"large" * 150_000), 1):
            producer.produce("followed", value)
            assert producer.flush(TIMEOUT_S) == 0
            frame = next(each for each in frames if each.batches)
            assert (frame.handles, frame.lengths) == ([1], [len(frame.batches)])
            assert value in frame.batches
            requests.put(generated.FollowerFrame(ack_handles=[1], ack_offsets=[end_offset]))
        assert frame.high_watermarks == [2] or any(each.high_watermarks == [2] for each in frames)
        requests.put(None)
    cluster.start(absent)
