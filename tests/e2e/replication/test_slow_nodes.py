"""A slow node is not a dead node: generated delays on real sockets, which the simulation does not have.

Well below the lease, no live broker is fenced or loses a partition. Above it, writes resume while the delay lasts, and
a leader that wakes acknowledges nothing that is lost. Each case runs in a process of its own, because slow lookups need
namespaces.
"""

import itertools
import os
import re
import signal
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path
from random import Random

import pytest
from confluent_kafka.admin import AdminClient, NewTopic

from cluster.errors import ErrorCode
from cluster.wire.messages.topics import CreatableTopic, CreateTopicsRequest
from tests.e2e.harness import read_all, wait_for
from tests.e2e.processes import roles
from tests.e2e.raw import Raw, batch
from tests.e2e.replication.served_nodes import served_nodes
from tests.e2e.replication.slow_links import HOST, RELAY_HOST, SlowLinks
from tests.unit.cluster.net.node_certificates import files_of, key_file, trust_file

IDS = (1, 2, 3)
_UNSHARE = ("unshare", "--map-root-user", "--net", "--mount")
_SEEDS = range(4 if os.environ.get("BLUMFELD_TEST_LEVEL") == "all" else 1)


class SlowCluster:
    """Three nodes that reach each other in the `way` of "addresses", "lookups" or "handshakes" (through relays).

    Node n is the first leader of partition n - 1.
    """

    def __init__(self, nodes, lease_s, way="addresses", *, tls):
        print(f"lease {lease_s} s, {way}, TLS {tls}")
        self.nodes, self.links, self._numbers = nodes, SlowLinks(), itertools.count()
        if way == "lookups":
            self.links.serve_names()
        for port in (port for n in IDS for port in self.ports(n) if way == "handshakes"):
            self.links.relay(port)
        hosts = {n: {"lookups": f"node-{n}.test", "handshakes": f"[{RELAY_HOST}]"}.get(way, HOST) for n in IDS}
        voters = ",".join(f"{n}@{hosts[n]}:{self.ports(n)[1]}" for n in IDS)
        stores, protocol = files_of(nodes.directory / "keys", *IDS), "SSL" if tls else "PLAINTEXT"
        for n in IDS:
            (broker, controller), clients = self.ports(n), f"PLAINTEXT://{nodes.client_address(n)}"
            certificates = (
                f"ssl.keystore.location={key_file(stores[n])}",
                f"ssl.truststore.location={trust_file(stores[n])}",
                "ssl.endpoint.identification.algorithm=",
            )
            nodes.start(
                n,
                "broker,controller",
                f"listeners={clients},NODES://{HOST}:{broker},CONTROLLER://{HOST}:{controller}",
                f"advertised.listeners={clients},NODES://{hosts[n]}:{broker},CONTROLLER://{hosts[n]}:{controller}",
                f"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,NODES:{protocol},CONTROLLER:{protocol}",
                "inter.broker.listener.name=NODES",
                f"controller.quorum.voters={voters}",
                f"broker.session.timeout.ms={1000 * lease_s}",
                "min.insync.replicas=2",
                "auto.leader.rebalance.enable=false",
                *certificates * tls,
            )
        wait_for(lambda: all(f"broker {n} serves" in nodes.log(n) for n in IDS) or None, "brokers", 90)
        self.bootstrap = ",".join(map(nodes.client_address, IDS))
        admin = AdminClient({"bootstrap.servers": self.bootstrap})
        topic = NewTopic("t", 3, replica_assignment=[list(IDS[n:] + IDS[:n]) for n in range(3)])
        admin.create_topics([topic])["t"].result(60)
        self.wait_for_writes()

    def ports(self, node_id):
        """Return the ports at which the node's broker and its controller serve other nodes."""
        return self.nodes.port + 3 + node_id, self.nodes.port + 100 + node_id

    def logged(self, pattern):
        return re.findall(pattern, "".join(map(self.nodes.log, IDS)))

    def active_controller(self):
        terms = self.logged(r"controller (\d) is now active, as the leader of term (\d+)")
        return int(max(terms, key=lambda each: int(each[1]))[0])

    def pids(self, *node_ids):
        return {name: pid for n in node_ids for name, pid in roles(self.nodes.processes[n].pid).items()}

    def write(self, node_id, partition, acks=-1):
        """Return the value if it was acknowledged."""
        value = str(next(self._numbers))
        with suppress(OSError), Raw(self.nodes.port + node_id) as raw:
            return None if raw.produce("t", batch(value), partition=partition, acks=acks).error_code else value

    def wait_for_writes(self, without=None):
        asked = [n for n in IDS if n != without]
        for number in range(3):
            wait_for(lambda p=number: any(self.write(n, p) for n in asked) or None, f"write to partition {number}", 90)

    def assert_leaders_stayed(self, dead=None):
        fencings = self.logged(rf" fencing broker (?!{dead}).*")
        assert not fencings, fencings
        for n in IDS:
            assert {int(each) + 1 for each in re.findall(r"t-(\d): leads", self.nodes.log(n))} - {dead} == {n} - {dead}


@contextmanager
def paused(pids, pause_s=None, run_s=None):
    """Pause the processes. With both times, let them run now and then, as a CPU quota does."""
    has_ended = threading.Event()

    def send(number):
        for pid in pids:
            os.kill(pid, number)

    def throttle():
        while not has_ended.wait(pause_s):
            send(signal.SIGCONT)
            time.sleep(run_s)
            send(signal.SIGSTOP)
        send(signal.SIGCONT)

    send(signal.SIGSTOP)
    (thread := threading.Thread(target=throttle)).start()
    try:
        yield
    finally:
        has_ended.set()
        thread.join()


def pauses_below_the_lease(nodes, rng, tls):
    lease_s = rng.choice((9, 30))
    cluster = SlowCluster(nodes, lease_s, tls=tls)
    everyone = cluster.pids(*IDS)
    for turn in range(3):
        active = cluster.pids(cluster.active_controller())
        names = rng.sample(sorted(everyone), rng.randint(1, 6)) if turn else list(active)
        quota = (rng.choice((0.8, 1.5, 3)), 0.3) if turn == 2 else ()
        print("pausing", names, quota)
        with paused([everyone[name] for name in names], *quota):
            time.sleep(8 if quota else rng.uniform(3.5, lease_s / 2))
        cluster.wait_for_writes()
        time.sleep(1)
    cluster.assert_leaders_stayed()


def pauses_above_the_lease(nodes, rng, tls):
    lease_s = rng.choice((2, 4))
    cluster = SlowCluster(nodes, lease_s, tls=tls)
    victim = rng.choice((cluster.active_controller(), rng.choice(IDS)))
    pids = cluster.pids(victim)
    with Raw(nodes.port + victim) as raw, ThreadPoolExecutor() as pool:
        raw.produce("t", batch("before"), partition=victim - 1)
        with paused(rng.choice((list(pids.values()), [pids[f"broker-{victim}"]]))):
            time.sleep(0.1)
            # The request is older than all news of the replacement, and so is served first.
            queued = pool.submit(raw.produce, "t", batch("queued"), partition=victim - 1, acks=1)
            cluster.wait_for_writes(without=victim)
        values = [cluster.write(victim, victim - 1, acks=1) for _ in range(20)]
        with suppress(OSError):
            values.append(None if queued.result().error_code else "queued")
    cluster.wait_for_writes()
    assert set(values) - {None} <= {value.decode() for _, value in read_all(cluster.bootstrap, "t", 3)[victim - 1]}


def _connect_slowly(nodes, rng, tls, way, lease_s):
    """The end of the active controller's node makes all brokers connect anew."""
    cluster = SlowCluster(nodes, lease_s, way, tls=tls)
    # The connections of the first search for the controller must have expired.
    time.sleep(4)
    cluster.links.lookup_s = cluster.links.handshake_s = rng.uniform(3.2, 4)
    victim = cluster.active_controller()
    rng.choice((nodes.kill, nodes.stop))(victim)
    cluster.wait_for_writes(without=victim)

    def create_topic():
        """Above the lease, all brokers can be fenced for a moment, even after the first writes."""
        with Raw(nodes.port + victim % 3 + 1) as raw:
            topic = CreatableTopic(name="later", num_partitions=1, replication_factor=1)
            code = raw.ask(CreateTopicsRequest(topics=[topic], timeout_ms=60_000), 7).topics[0].error_code
        assert code in (ErrorCode.NONE, ErrorCode.INVALID_REPLICATION_FACTOR), code
        return code == ErrorCode.NONE or None

    wait_for(create_topic, "new topic", 90)
    return cluster, victim


def lookups_below_the_lease(nodes, rng, tls):
    cluster, victim = _connect_slowly(nodes, rng, tls, "lookups", rng.choice((9, 30)))
    cluster.assert_leaders_stayed(dead=victim)


def lookups_above_the_lease(nodes, rng, tls):
    _connect_slowly(nodes, rng, tls, "lookups", 2)


def handshakes_below_the_lease(nodes, rng, tls):
    cluster, victim = _connect_slowly(nodes, rng, tls, "handshakes", rng.choice((15, 30)))
    cluster.assert_leaders_stayed(dead=victim)


def handshakes_above_the_lease(nodes, rng, tls):
    _connect_slowly(nodes, rng, tls, "handshakes", 2)


def a_killed_container(nodes, rng, tls):
    """Its connections close, and its address is then silent. The lease outlasts the test."""
    cluster = SlowCluster(nodes, 3600, "handshakes", tls=tls)
    active = cluster.active_controller()
    victim = active % 3 + 1 if tls else active
    cluster.links.silent_ports.update(cluster.ports(victim))
    nodes.kill(victim)
    cluster.wait_for_writes(without=victim)
    cluster.assert_leaders_stayed(dead=victim)


def the_last_node_alive(nodes, rng, tls, way="addresses"):
    """The others are processes, whose ports then refuse, or containers, whose addresses are silent."""
    cluster, survivor = SlowCluster(nodes, 6, way, tls=tls), rng.choice(IDS)
    # A closed stream counts only from a broker whose view has been read, which can take one round of polling.
    time.sleep(3)
    for n in set(IDS) - {survivor}:
        cluster.links.silent_ports.update(cluster.ports(n))
        nodes.kill(n)
    time.sleep(0.5)
    with paused(list(cluster.pids(survivor).values())):
        time.sleep(rng.choice((0, 7)))
    wait_for(lambda: cluster.logged("reaches neither the controllers") or None, "isolation", 60)
    wait_for(lambda: cluster.write(survivor, survivor - 1, acks=1), "write with acks=1")


def the_last_container_alive(nodes, rng, tls):
    the_last_node_alive(nodes, rng, tls, "handshakes")


CASES = (
    pauses_below_the_lease,
    pauses_above_the_lease,
    lookups_above_the_lease,
    lookups_below_the_lease,
    handshakes_below_the_lease,
    handshakes_above_the_lease,
    a_killed_container,
    the_last_node_alive,
    the_last_container_alive,
)


@pytest.mark.parametrize("seed", _SEEDS)
@pytest.mark.parametrize("case", CASES)
def test_proof_acts_at_once_and_silence_waits_for_the_lease(tmp_path, case, seed):
    command = [sys.executable, "-m", __name__, str(CASES.index(case)), str(seed), tmp_path]
    if case in (lookups_above_the_lease, lookups_below_the_lease):
        (file := tmp_path / "resolv.conf").write_text(f"nameserver {HOST}\n")
        isolated = [*_UNSHARE, "sh", "-c", 'ip link set lo up && mount --bind "$0" /etc/resolv.conf && exec "$@"', file]
        if sys.platform != "linux" or subprocess.run([*isolated, "true"]).returncode:
            pytest.skip("a name server of the test's own needs Linux's namespaces, and `ip`")
        command = isolated + command
    assert subprocess.run(command, cwd=Path(__file__).parents[3]).returncode == 0


if __name__ == "__main__":
    index, seed = map(int, sys.argv[1:3])
    with served_nodes(Path(sys.argv[3])) as served:
        CASES[index](served, Random(f"{index} {seed}"), tls=(index + seed) % 2 == 1)
