"""Measures the limits of a cluster, a node and a controller. docs/limits.md explains the figures.

    python bench/scale.py                         everything, in a quarter of an hour
    python bench/scale.py partitions segments     selected parts; --help lists them

Each part starts the processes it needs, prints one line per figure, stops within `--limit`, and cleans up. Linux only:
memory and open files are read from /proc.
"""

import argparse
import asyncio
import gc
import logging
import os
import resource
import signal
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from types import SimpleNamespace
from typing import TypeVar

from local import local_cluster
from usage import cpu_s, memory_mb, processes_of

from broker.api.discovery.metadata import _ResponseBuilder
from broker.clocks import AgreedTime
from broker.log.config import LogConfig
from broker.log.deletion.policy import scratch_policy
from broker.log.log_dir import LogDir, open_log_dir
from broker.log.partition_log import PartitionLog
from client.admin.admin import Admin, NewTopic
from client.consumer.consumer import Consumer
from client.network.metadata import TopicMetadata
from client.producer.producer import Producer
from cluster.errors import KafkaError
from cluster.host.clock import SystemClock
from cluster.host.disk import HostDisk
from cluster.ids import Endpoint, TopicPartition, Uuid
from cluster.metadata.commands import (
    BeginControlledShutdown,
    Bootstrap,
    Command,
    CommandEnvelope,
    CreateTopics,
    FenceBroker,
    RegisterBroker,
    Stamp,
    UnfenceBroker,
)
from cluster.metadata.commands import NewTopic as NewTopicOf
from cluster.metadata.delta import delta_of
from cluster.metadata.image import MetadataImage
from cluster.metadata.messages import WatchUpdate
from cluster.metadata.records import Listener
from cluster.metadata.releases import CURRENT
from cluster.metadata.results import AppliedCommand, BrokerRegistered, CommandFailed, CommandResult
from cluster.metadata.serde import codec
from cluster.metadata.updates import image_after
from cluster.records.batch import parse_header, stamp
from cluster.records.record import NewRecord, build_batch
from cluster.tasks.steps import Steps
from cluster.wire.codec import encode_message
from cluster.wire.headers import decode_response, encode_request
from cluster.wire.messages.produce import (
    PartitionProduceData,
    ProduceRequest,
    ProduceResponse,
    TopicProduceData,
)
from controller.machine import ControllerMachine
from controller.metadata_log import MetadataLog
from node.runtime.roles import GC_THRESHOLDS
from testkit.local import cluster as nodes

T = TypeVar("T")

#: The rate of the one busy partition among idle ones.
IDLE_RECORDS_PER_S = 50
PORT = 27092
#: The number of partitions created per request.
PARTITIONS_PER_REQUEST = 2000


def tell(what: str, figure: str) -> None:
    print(f"{what:<62} {figure}", flush=True)


@contextmanager
def timed(what: str) -> Iterator[None]:
    started = time.perf_counter()
    yield
    tell(what, f"{time.perf_counter() - started:8.2f} s")


def finished(steps: Steps) -> object:
    while True:
        try:
            next(steps)
        except StopIteration as end:
            return end.value


def clocked(what: str, work: Callable[[], T]) -> T:
    started = time.perf_counter()
    result = work()
    tell(what, f"{(time.perf_counter() - started) * 1000:8.1f} ms")
    return result


def open_files(pids: Iterable[int]) -> int:
    """Return the highest number of open files among the processes."""
    return max(len(list(Path(f"/proc/{pid}/fd").iterdir())) for pid in pids)


def tell_usage(cluster: nodes.LocalCluster, when: str) -> None:
    for node in cluster.nodes:
        if node.pid is not None:
            pids = processes_of([node.pid])
            used = f"{memory_mb(pids):6.0f} MB, {open_files(pids):6} files, {cpu_s(pids):6.1f} s of CPU"
            tell(f"  node {node.node_id} {when}", used)


# Many partitions.


def is_in_sync(topic: TopicMetadata) -> bool:
    return all(len(partition.isr) == 3 for partition in topic.partitions.values())


async def until(admin: Admin, predicate: Callable[[TopicMetadata], bool], timeout_s: float = 300) -> None:
    """Wait until `predicate` holds for every topic. Poll one topic at a time, because listing all of them is slow."""
    deadline = time.monotonic() + timeout_s
    while time.monotonic() < deadline:
        try:
            one = (await admin.describe_topics(["t00000"]))["t00000"]
            if isinstance(one, TopicMetadata) and predicate(one) and all(map(predicate, await admin.list_topics())):
                return
        except KafkaError:
            continue
        await asyncio.sleep(0.01)
    raise TimeoutError("the cluster did not reach the expected state")


def wait_for_logs(cluster: nodes.LocalCluster, count: int, timeout_s: float = 300) -> None:
    """Brokers create the logs of many new partitions after they have responded."""
    deadline = time.monotonic() + timeout_s
    for node in cluster.nodes:
        while sum(name.startswith("t0") for name in os.listdir(node.directory / "data")) < count:
            if time.monotonic() > deadline:
                raise TimeoutError(f"node {node.node_id} did not create its logs")
            time.sleep(0.2)


async def until_serving(port: int) -> None:
    """Wait until a broker responds on this port, which it does once it has joined the cluster."""
    while True:
        try:
            async with Admin({"bootstrap.servers": f"127.0.0.1:{port}"}) as admin:
                await admin.describe_topics(["t00000"], timeout_ms=500)
                return
        except KafkaError:
            await asyncio.sleep(0.02)


async def create(admin: Admin, names: list[str], partitions: int) -> None:
    in_one = max(1, PARTITIONS_PER_REQUEST // partitions)
    for start in range(0, len(names), in_one):
        topics = [NewTopic(name=name, partitions=partitions) for name in names[start : start + in_one]]
        for result in (await admin.create_topics(topics, timeout_ms=120_000)).values():
            if isinstance(result, KafkaError):
                raise result


def request_to_write(topic: str, partitions: Iterable[int]) -> bytes:
    """Build an acks=all produce request with one record for each of `partitions`."""
    record = bytes(build_batch([NewRecord(None, b"x" * 100, int(time.time() * 1000))]))
    data = [PartitionProduceData(index=number, records=record) for number in partitions]
    request = ProduceRequest(acks=-1, timeout_ms=30_000, topic_data=[TopicProduceData(name=topic, partition_data=data)])
    return b"".join(encode_request(request, 9, 1, "scale"))


async def write_one_to_each(port: int, names: list[str], partitions: int) -> None:
    """Write one record to each partition that the broker at `port` leads."""
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    for name in names:
        writer.write(request_to_write(name, range(partitions)))
        await reader.readexactly(int.from_bytes(await reader.readexactly(4), "big"))
    writer.close()
    await writer.wait_closed()


async def measure_partitions(cluster: nodes.LocalCluster, topics: int, partitions: int, *, write: bool) -> None:
    first, second, third = cluster.nodes
    tell_usage(cluster, "before")
    names = [f"t{number:05}" for number in range(topics)]
    async with Admin({"bootstrap.servers": f"127.0.0.1:{third.port}", "request.timeout.ms": "60000"}) as admin:
        with timed(f"create {topics} topics of {partitions} partitions"):
            await create(admin, names, partitions)
        with timed("... until all logs exist"):
            await asyncio.to_thread(wait_for_logs, cluster, topics * partitions)
        if write:
            with timed("write a record to each partition"):
                for node in cluster.nodes:
                    await write_one_to_each(node.port, names, partitions)
        with timed("list and describe all"):
            listed = await admin.list_topics()
        assert sum(len(topic.partitions) for topic in listed) == topics * partitions
        tell_usage(cluster, "with them")
        await asyncio.sleep(10)
        before = {node.node_id: cpu_s(processes_of([node.pid or 0])) for node in cluster.nodes}
        await asyncio.sleep(5)
        tell_usage(cluster, "idle")
        for node in cluster.nodes:
            used = (cpu_s(processes_of([node.pid or 0])) - before[node.node_id]) / 5
            tell(f"  node {node.node_id}, share of a processor while idle", f"{used * 100:8.0f} %")

        with timed("kill -9 node 1, until all have other leaders, and are listed"):
            nodes.signal_node(first, signal.SIGKILL, whole_group=True)
            await until(admin, lambda topic: all(p.leader_id in (2, 3) for p in topic.partitions.values()))
        with timed("start it again, until it serves"):
            nodes.start_node(first)
            await until_serving(first.port)
        with timed("... until all are in sync"):
            await until(admin, is_in_sync)
        with timed("controlled stop of node 2"):
            nodes.signal_node(second, signal.SIGTERM, whole_group=False)
            await asyncio.to_thread(nodes.wait_until_down, second, 300)
        with timed("start it with clean logs, until it serves"):
            nodes.start_node(second)
            await until_serving(second.port)
        with timed("... until all are in sync"):
            await until(admin, is_in_sync)
        tell_usage(cluster, "at the end")
    with timed("stop all three"):
        killed = nodes.stop_all(cluster, 120)
    if killed:
        tell("had to be killed", str(killed))


# Many connections.


class Client(asyncio.Protocol):
    """A connection that, once started, resends the same request as soon as the response arrives."""

    def __init__(self, request: bytes) -> None:
        self._request = request
        self._received = b""
        self._sent_s = 0.0
        self.transport: asyncio.Transport | None = None
        self.is_busy = False
        self.waits_s: list[float] = []
        self.errors: Counter[int] = Counter()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self.transport = transport

    def connection_lost(self, _: Exception | None) -> None:
        self.transport = None

    def work(self) -> None:
        self.is_busy = True
        self._send()

    def _send(self) -> None:
        if self.transport is not None:
            self._sent_s = time.perf_counter()
            self.transport.write(self._request)

    def data_received(self, data: bytes) -> None:
        self._received += data
        if len(self._received) >= 4 and len(self._received) >= 4 + int.from_bytes(self._received[:4], "big"):
            response = decode_response(ProduceResponse, 9, self._received[4:])
            self.errors[response.responses[0].partition_responses[0].error_code] += 1
            self._received = b""
            self.waits_s.append(time.perf_counter() - self._sent_s)
            if self.is_busy:
                self._send()


async def measure_connections(cluster: nodes.LocalCluster, count: int, busy: int, seconds: float) -> None:
    node = cluster.nodes[0]
    async with Admin({"bootstrap.servers": f"127.0.0.1:{node.port}"}) as admin:
        await admin.create_topic(NewTopic(name="busy", assignments=[(1, 2, 3)] * 10))
        await admin.wait_for_topic("busy")
    tell_usage(cluster, "before")
    requests = [request_to_write("busy", [number]) for number in range(10)]
    loop = asyncio.get_running_loop()
    clients = [Client(requests[number % 10]) for number in range(count)]
    with timed(f"open {count} connections"):
        for start in range(0, count, 100):
            some = clients[start : start + 100]
            await asyncio.gather(
                *(loop.create_connection(lambda client=client: client, "127.0.0.1", node.port) for client in some)
            )
    await asyncio.sleep(1)
    tell_usage(cluster, "with them")
    tell("  connections that were turned away", f"{sum(client.transport is None for client in clients):8}")
    before_s = cpu_s(processes_of([node.pid or 0]))
    for client in clients[:busy]:
        client.work()
    await asyncio.sleep(seconds)
    for client in clients[:busy]:
        client.is_busy = False
    await asyncio.sleep(1)
    waits = sorted(wait for client in clients for wait in client.waits_s)
    errors = sum((client.errors for client in clients), Counter[int]())
    tell(f"{busy} of them write, acks=all, one record a request", f"{len(waits) / seconds:8.0f} /s")
    for share in (0.5, 0.99, 0.999):
        tell(f"  answered within, {share:.1%} of them", f"{waits[int(len(waits) * share)] * 1000:8.0f} ms")
    tell("  error codes", str(dict(errors)))
    tell("  processor time of its node", f"{(cpu_s(processes_of([node.pid or 0])) - before_s) / seconds:8.2f} s/s")
    tell_usage(cluster, "after the work")
    for client in clients:
        if client.transport is not None:
            client.transport.abort()
    await asyncio.sleep(1)
    tell_usage(cluster, "without them")


# A consumer of many idle partitions.


async def measure_idle(cluster: nodes.LocalCluster, count: int, seconds: float) -> None:
    servers, pids = {"bootstrap.servers": cluster.bootstrap_servers}, processes_of([cluster.nodes[0].pid or 0])
    async with Admin(servers) as admin:
        await admin.create_topic(NewTopic(name="idle", assignments=[(1,)] * count))
        await admin.wait_for_topic("idle")
    for assigned in (count, 1):
        async with Producer(servers | {"linger.ms": "0"}) as producer, Consumer(servers) as consumer:
            consumer.assign([TopicPartition("idle", number) for number in range(assigned)])
            await consumer.poll(10_000)
            before_s, start, records = cpu_s(pids), time.monotonic(), int(seconds * IDLE_RECORDS_PER_S)
            for number in range(records):
                await asyncio.sleep(start + number / IDLE_RECORDS_PER_S - time.monotonic())
                await producer.send("idle", b"x", partition=0)
                while not await consumer.poll(1000):
                    pass
            tell(
                f"node's processor time a record, {assigned} assigned",
                f"{(cpu_s(pids) - before_s) / records * 1000:8.2f} ms",
            )


# Topic creation and deletion.


async def measure_topics(cluster: nodes.LocalCluster, a_minute: int, minutes: int) -> None:
    servers = {"bootstrap.servers": cluster.bootstrap_servers}
    async with Admin(servers) as admin:
        made = 0
        slowest_s = 0.0
        start = time.monotonic()
        for minute in range(minutes + 1):
            pids = [pid for node in cluster.nodes for pid in processes_of([node.pid or 0])]
            journals = [
                path for node in cluster.nodes for path in (node.directory / "data/__cluster_metadata").rglob("*")
            ]
            journal_mb = sum(path.stat().st_size for path in journals if path.is_file()) / 2**20 / len(cluster.nodes)
            dir_count = sum(len(list((node.directory / "data").iterdir())) for node in cluster.nodes) // len(
                cluster.nodes
            )
            tell(
                f"after {made:6} topics",
                f"{memory_mb(pids) / len(cluster.nodes):6.1f} MB a node, {open_files(pids):4} files, journal "
                f"{journal_mb:5.2f} MB, {dir_count:5} dirs, {cpu_s(pids):6.1f} s of CPU, slowest {slowest_s:.2f} s",
            )
            if minute == minutes:
                return
            slowest_s = 0.0
            for number in range(a_minute):
                started_s = time.perf_counter()
                name = f"passing-{made}"
                await admin.create_topic(NewTopic(name=name, partitions=1))
                made += 1
                for error in (await admin.delete_topics([name])).values():
                    if error is not None:
                        raise error
                slowest_s = max(slowest_s, time.perf_counter() - started_s)
                due_s = start + minute * 60 + (number + 1) * 60 / a_minute
                await asyncio.sleep(max(0.0, due_s - time.monotonic()))


# A log of a terabyte.


def measure_segments(directory: str, count: int, segment_mb: int) -> None:
    """Measure a huge log in sparse files. The batches differ only in their offsets, which the checksum does not
    cover.
    """
    batch_size = 16 * 2**20
    template = build_batch([NewRecord(None, bytes(batch_size), int(time.time() * 1000))])
    header = parse_header(template)
    config = LogConfig()
    partition = TopicPartition("large", 0)
    for segments in (1, count):
        root = f"{directory}/{segments}"
        logs = _open(root)
        log = logs.create_partition(partition, Uuid(b"t" * 16), config)
        log.start_epoch(0)
        for number in range(segments):
            if number:
                log.roll()
            _fill_sparsely(log, template, segment_mb * 2**20 // header.size)
        logs.close(1)
        gigabytes = segments * segment_mb / 1024
        logs = _open(root)
        clocked(
            f"load a log of {gigabytes:.0f} GB in {segments} segments",
            lambda opened=logs: opened.load(lambda _: config),
        )
        log = logs.logs[partition]
        clocked("  read a batch in the middle of it", lambda of=log: of.read(of.log_end_offset // 2, 1))
        for what in ("  find the offset of a time", "  the same again"):
            clocked(what, lambda of=log: of.offset_for_timestamp(header.base_timestamp + 1))
        clocked("  look for segments to remove", lambda of=log: of.retention_start_offset(AgreedTime(0, 0), 0))
        clocked("  the same again", lambda of=log: of.retention_start_offset(AgreedTime(0, 0), 0))
        clocked("  stop", lambda opened=logs, of=log: opened.close(2))


def _open(root: str) -> LogDir:
    return open_log_dir(
        HostDisk(root),
        cluster_id="c",
        node_id=1,
        new_directory_id=Uuid(b"d" * 16),
        on_catalog_failure=print,
        policy=scratch_policy(),
    )


def _fill_sparsely(log: PartitionLog, template: bytearray, batches: int) -> None:
    """Write the equivalent of appending `template` repeatedly, with holes in place of its zeros."""
    segment = log._segments.active
    file = segment.keep_open()
    for _ in range(batches):
        stamp(template, log.log_end_offset, 0, 0)
        header = parse_header(template)
        file.pwrite([template[:200]], segment.size)
        file.pwrite([template[-200:]], segment.size + header.size - 200)
        log._track_batch(template, 0, header, log.log_end_offset, 0)


# The metadata of a large cluster, in the controller and in the brokers.


class Controller:
    """The state machine of a controller, and the log that its brokers watch."""

    def __init__(self) -> None:
        self.log = MetadataLog(SystemClock())
        self.machine = ControllerMachine(self.log)
        self._index = 0

    def run(self, command: Command) -> CommandResult:
        self._index += 1
        moment = Stamp(
            wall_ms=self._index,
            seed=Uuid(self._index.to_bytes(16, "big")),
            default_replication_factor=3,
            min_insync_replicas=2,
            unclean_leader_election_enable=False,
            rules=CURRENT.rules,
        )
        encoded = codec(CommandEnvelope).encode(CommandEnvelope(stamp=moment, command=command))
        result = codec(AppliedCommand).decode(self.machine.apply(self._index, 1, encoded)).result
        assert not isinstance(result, CommandFailed), result
        return result

    def register(self, broker_id: int, life: int = 1) -> int:
        result = self.run(
            RegisterBroker(
                broker_id=broker_id,
                incarnation_id=Uuid(bytes([broker_id]) * 15 + bytes([life])),
                cluster_id="",
                listeners=(Listener(name="PLAINTEXT", host="host", port=9092),),
                node_endpoint=Endpoint("host", 9093),
                rack=None,
                previous_broker_epoch=-1,
                directory_id=Uuid(b"d" * 16),
                feature_level_max=CURRENT.level,
            )
        )
        assert isinstance(result, BrokerRegistered)
        return result.broker_epoch


def measure_metadata(brokers: int, topics: int, partitions: int) -> None:
    controller = Controller()
    controller.run(Bootstrap(cluster_id="wMBf8xL2QJ-q1lqGPcNkVA"))
    epochs = {}
    for broker_id in range(1, brokers + 1):
        epochs[broker_id] = controller.register(broker_id)
        controller.run(UnfenceBroker(broker_id=broker_id, broker_epoch=epochs[broker_id]))
    names = [f"t{number:06}" for number in range(topics)]
    in_one = max(1, PARTITIONS_PER_REQUEST // partitions)
    with timed(f"create {topics} topics of {partitions} partitions on {brokers} brokers"):
        for start in range(0, topics, in_one):
            some = names[start : start + in_one]
            controller.run(
                CreateTopics(
                    topics=tuple(NewTopicOf(name=name, partitions=partitions, replication_factor=3) for name in some)
                )
            )
    tell("  memory of this process", f"{resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 1024:8.0f} MB")
    one_more = CreateTopics(topics=(NewTopicOf(name="one.more", partitions=1, replication_factor=3),))
    clocked("create one more topic", lambda: controller.run(one_more))
    before = controller.machine.image
    fence = FenceBroker(broker_id=1, broker_epoch=epochs[1], reason="measured")
    clocked("a broker dies: decide and apply, on each controller", lambda: controller.run(fence))
    found = finished(controller.log.update_after(before.offset))
    assert found is not None
    update = clocked("  encode the news", lambda: codec(WatchUpdate).encode(found[1]))
    image = clocked("  take them in, on each broker", lambda: image_after(before, update))
    clocked("  see what they mean for it", lambda: delta_of(2, before, image))
    snapshot = clocked("snapshot of a controller", controller.machine.snapshot)
    tell("  its size", f"{len(snapshot) / 2**20:8.1f} MB")
    clocked("  start from it", lambda: ControllerMachine(MetadataLog(SystemClock())).restore(snapshot))
    found = finished(controller.log.update_after(-1))
    assert found is not None
    update = codec(WatchUpdate).encode(found[1])
    clocked("a new broker takes in all metadata", lambda: image_after(MetadataImage(), update))
    epoch = clocked("the broker registers again", lambda: controller.register(1, 2))
    unfence = UnfenceBroker(broker_id=1, broker_epoch=epoch)
    clocked("  it is unfenced", lambda: controller.run(unfence))
    shut_down = BeginControlledShutdown(broker_id=3, broker_epoch=epochs[3])
    clocked("a controlled shutdown", lambda: controller.run(shut_down))
    clocked("  it asks again", lambda: controller.run(shut_down))
    context = SimpleNamespace(api_version=12, listener="PLAINTEXT", software=None)
    request = SimpleNamespace(include_topic_authorized_operations=False, include_cluster_authorized_operations=False)
    for what, requested in ((f"{topics} topics", None), ("one topic", [(names[0], Uuid(bytes(16)))])):
        response = clocked(
            f"metadata answer about {what}: make",
            lambda requested=requested: finished(
                _ResponseBuilder(controller.machine.image, context, 1).response(request, requested)
            ),
        )
        encoded = clocked("  encode", lambda response=response: encode_message(response, 12))
        tell("  its size", f"{len(encoded) / 2**20:8.2f} MB")


PARTS = {
    "partitions": "10,000 on three nodes, with three replicas; one node is killed, another one stopped and started",
    "connections": "5,000 to one broker, 1,000 of them busy",
    "idle": "a consumer of 2,000 partitions, of which one is busy, and a consumer of that one",
    "topics": "1,000 made and deleted a minute, for ten minutes",
    "segments": "a log of a terabyte, in sparse files, is loaded after a clean stop",
    "metadata": "one controller with 100 brokers and 200,000 partitions, in this process",
}


def options_from_arguments() -> argparse.Namespace:
    parts = "\n".join(f"  {name:<12} {what}" for name, what in PARTS.items())
    parser = argparse.ArgumentParser(
        description=f"{__doc__}\nParts:\n{parts}", formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("parts", nargs="*", help="all of them by default")
    parser.add_argument("--limit", type=float, default=15, help="minutes that a part with nodes may take")
    parser.add_argument("--partitions", type=int, default=10_000, help="on three nodes, in topics of 100")
    parser.add_argument("--write", action="store_true", help="a record to each partition")
    parser.add_argument("--connections", type=int, default=5000)
    parser.add_argument("--busy", type=int, default=1000, help="connections that write")
    parser.add_argument("--seconds", type=float, default=20, help="for which they do")
    parser.add_argument("--a-minute", type=int, default=1000, help="topics made and deleted")
    parser.add_argument("--minutes", type=int, default=10, help="for which they are")
    parser.add_argument("--segments", type=int, default=1024, help="of a gigabyte each")
    parser.add_argument("--brokers", type=int, default=100, help="of the controller in this process")
    parser.add_argument("--all-partitions", type=int, default=200_000, help="that it has, in topics of 100")
    parser.add_argument("--port", type=int, default=PORT, help="of the first node")
    parser.add_argument("--keep", help="a folder for the logs of the nodes")
    options = parser.parse_args()
    unknown = set(options.parts) - set(PARTS)
    if unknown:
        parser.error(f"no such part: {', '.join(sorted(unknown))}")
    return options


async def measure_cluster(part: str, cluster: nodes.LocalCluster, options: argparse.Namespace) -> None:
    async with asyncio.timeout(options.limit * 60):
        match part:
            case "partitions":
                await measure_partitions(cluster, options.partitions // 100, 100, write=options.write)
            case "connections":
                await measure_connections(cluster, options.connections, options.busy, options.seconds)
            case "idle":
                await measure_idle(cluster, 2000, options.seconds)
            case _:
                await measure_topics(cluster, options.a_minute, options.minutes)


def main() -> None:
    options = options_from_arguments()
    # Exit cleanly on SIGTERM, so that the nodes are stopped too.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("ended early"))
    # The clients would warn about each node that is stopped on purpose.
    logging.getLogger("blumfeld.client").setLevel(logging.ERROR)
    gc.set_threshold(*GC_THRESHOLDS)  # as in a node
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (limits[1], limits[1]))
    for part in options.parts or PARTS:
        print(f"\n{part}", flush=True)
        if part == "segments":
            with tempfile.TemporaryDirectory() as directory:
                measure_segments(directory, options.segments, 1024)
            continue
        if part == "metadata":
            measure_metadata(options.brokers, options.all_partitions // 100, 100)
            continue
        with local_cluster(options.port, "-n", "3") as running:
            cluster = nodes.load(Path(running.folder))
            try:
                asyncio.run(measure_cluster(part, cluster, options))
            finally:
                if options.keep:
                    Path(options.keep).mkdir(parents=True, exist_ok=True)
                    for node in cluster.nodes:
                        Path(options.keep, f"node-{node.node_id}.log").write_bytes(node.log_file.read_bytes())


if __name__ == "__main__":
    main()
