"""Nodes with several brokers (`blumfeld.brokers`), on hosts that are loopback addresses."""

import os
import re
import shutil
import signal
import subprocess
import sys
from contextlib import ExitStack, suppress
from pathlib import Path

import confluent_kafka
import pytest
from confluent_kafka.admin import AdminClient, NewTopic

from blumfeld.sync import Producer
from testkit.local.free_ports import free_ports
from tests.chaos.disks import Disk
from tests.chaos.machine import CommandFailed
from tests.e2e.harness import BLUMFELD, blumfeld, read_all, wait_for
from tests.e2e.nodes.metrics import get

pytestmark = [
    pytest.mark.release,
    pytest.mark.skipif(sys.platform != "linux", reason="needs /proc and several loopback addresses"),
]


class Hosts:
    def __init__(self, root):
        self.root, self.port, self.processes = root, free_ports(21), []
        self.bootstrap = f"127.0.0.1:{self.port}"

    def command(self, host, brokers, hosts=(1,), disks="a"):
        settings = {
            "node.id": host,
            "blumfeld.brokers": brokers,
            "listeners": f"PLAINTEXT://127.0.0.{host}:{self.port},CONTROLLER://127.0.0.{host}:{self.port + 1}",
            "controller.quorum.voters": ",".join(f"{each}@127.0.0.{each}:{self.port + 1}" for each in hosts),
            "blumfeld.metrics.listener": f"127.0.0.{host}:{self.port + 2}",
            "blumfeld.readiness.file": self.root / f"ready-{host}",
            "log.dirs": ",".join(f"{self.root}/{host}/{disk}" for disk in disks),
        }
        return ["serve", *(f"--set={key}={value}" for key, value in settings.items())]

    def start(self, *arguments):
        with (self.root / "log").open("a") as log:
            self.processes.append(
                subprocess.Popen([*BLUMFELD, *arguments], stdout=log, stderr=log, start_new_session=True)
            )
        return self.processes[-1]

    def wait_until_ready(self, host):
        file = self.root / f"ready-{host}"
        wait_for(lambda: (file.exists() and file.read_text() == "ready\n") or None, f"host {host} is ready", 90)

    def run(self, line):
        return blumfeld(*line.split(), "-b", self.bootstrap, "--timeout", "60s").stdout


@pytest.fixture
def hosts(tmp_path):
    hosts = Hosts(tmp_path)
    yield hosts
    for process in hosts.processes:
        if process.poll() is None:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()
    assert "Traceback" not in (tmp_path / "log").read_text()


def stop(node):
    node.terminate()
    assert node.wait(60) == 0


def test_three_hosts_with_three_brokers_each_lose_any_one_with_its_disks(hosts):
    """Each host is lost in turn, so one of them has the active controller. It comes back empty before the next."""
    nodes = {host: hosts.start(*hosts.command(host, 3, (1, 2, 3))) for host in (1, 2, 3)}
    for host in nodes:
        hosts.wait_until_ready(host)
    assert "machine" not in hosts.run("topic create t -p 18 -r 3")
    hosts.run("topic create later -p 18 -r 3")
    hosts.bootstrap = ",".join(f"127.0.0.{host}:{hosts.port}" for host in nodes)
    verify = hosts.start(
        "verify", "-t", "t", "--duration", "1h", "--rate", "100", "-b", hosts.bootstrap, "--timeout", "60s"
    )
    wait_for(lambda: any(each.stat().st_size for each in hosts.root.glob("2/a/t-*/*.log")) or None, "records", 90)
    for host, node in nodes.items():
        os.killpg(node.pid, signal.SIGKILL)
        node.wait()
        with Producer({"bootstrap.servers": hosts.bootstrap, "acks": "all"}) as producer:
            for partition in range(18):
                producer.send("later", value=b"", partition=partition).result()
        shutil.rmtree(hosts.root / str(host))
        (hosts.root / f"ready-{host}").unlink()
        hosts.start(*hosts.command(host, 3, (1, 2, 3)))
        hosts.wait_until_ready(host)
        hosts.run("cluster status --wait")
    verify.send_signal(signal.SIGINT)
    # After Ctrl-C, that is the exit code of a run that has found nothing wrong.
    assert verify.wait(120) == 130


def test_a_node_grows_restarts_a_broker_alone_and_shrinks_only_after_a_drain(hosts):
    node = hosts.start(*hosts.command(1, 1))
    hosts.wait_until_ready(1)
    stop(node)
    node = hosts.start(*hosts.command(1, 2, disks="ab"))
    hosts.wait_until_ready(1)
    assert "all brokers run on '127.0.0.1'" in blumfeld("doctor", "-b", hosts.bootstrap, check=False).stdout
    hosts.run("topic create t -p 2 -r 1")
    wait_for(lambda: next(hosts.root.glob("1/b/t-*"), None), "a replica on the second disk")
    series = re.findall(r"^([^#].*) \S+$", get(hosts.port + 2, "/metrics")[1], re.MULTILINE)
    assert len(set(series)) == len(series)
    assert 'blumfeld_disk_free_bytes{node_id="1001"}' in series

    children = Path(f"/proc/{node.pid}/task/{node.pid}/children")
    controller, first, second, monitor = children.read_text().split()
    os.kill(int(second), signal.SIGKILL)
    wait_for(lambda: (hosts.root / "log").read_text().count("broker-1001 is up") > 1 or None, "the restart")
    assert {controller, first, monitor} < set(children.read_text().split())
    stop(node)

    assert "blumfeld cluster drain 1001" in blumfeld(*hosts.command(1, 1), check=False).stderr
    node = hosts.start(*hosts.command(1, 2, disks="ab"))
    hosts.wait_until_ready(1)
    hosts.run("cluster drain 1001")
    wait_for(lambda: not any(hosts.root.glob("1/b/t-?")) or None, "the second disk is empty")
    stop(node)
    hosts.start(*hosts.command(1, 1))
    hosts.wait_until_ready(1)


@pytest.fixture
def disks(tmp_path):
    """Two file systems for host 1. Name this fixture before `hosts`, whose nodes must end first."""
    with ExitStack() as stack:
        disks = {name: Disk(tmp_path / f"{name}.img", tmp_path / "1" / name, 64) for name in "ab"}
        for disk in disks.values():
            try:
                disk.make()
            except CommandFailed:
                pytest.skip("needs the right to mount loop devices")
            stack.callback(disk.unmount)
        yield disks


@pytest.mark.smoke
def test_a_dead_or_unmounted_disk_stops_only_its_own_roles_until_it_is_back_or_replaced(disks, hosts):
    def send(broker):
        producer = confluent_kafka.Producer({"bootstrap.servers": hosts.bootstrap, "log_level": 0})
        producer.produce(f"on-{broker}", b"kept")
        return producer

    def write(broker):
        return send(broker).flush(60) == 0

    def fail(disk, broker, role):
        disk.cut_power()
        producer = send(broker)
        wait_for_reason(f"{role} is not ready: log.dir={disk.folder} cannot be used")
        assert producer.flush(0) == 1
        producer.purge()

    def wait_for_reason(text):
        def has_reason():
            with suppress(OSError):
                return text in get(hosts.port + 2, "/readyz")[1] or None

        wait_for(has_reason, text, 60)

    node = hosts.start(*hosts.command(1, 2, disks="ab"))
    hosts.wait_until_ready(1)
    admin = AdminClient({"bootstrap.servers": hosts.bootstrap})
    for broker in (1, 1001):
        topic = NewTopic(f"on-{broker}", 1, replica_assignment=[[broker]], config={"flush.messages": "1"})
        admin.create_topics([topic])[topic.topic].result(60)
        assert write(broker)
    first, second = disks.values()

    fail(second, 1001, "broker-1001")
    assert write(1)
    assert get(hosts.port + 2, "/livez")[0] == 200
    metrics = get(hosts.port + 2, "/metrics")[1]
    assert 'offlinelogdirectorycount{node_id="1001"} 1' in metrics
    assert 'blumfeld_role_up{role="broker-1001"} 0' in metrics
    stop(node)
    node = hosts.start(*hosts.command(1, 2, disks="ba"))
    assert write(1)
    second.unmount()
    wait_for_reason(f"{second.folder} is empty")
    assert not any(second.folder.iterdir())
    second.mount()
    hosts.wait_until_ready(1)
    assert read_all(hosts.bootstrap, "on-1001", 1) == {0: [(0, b"kept")]}

    fail(first, 1, "broker")
    first.unmount()
    wait_for_reason(f"controller is not ready: log.dir={first.folder} is empty")
    assert not any(first.folder.iterdir())
    assert read_all(f"127.0.0.1:{hosts.port + 10}", "on-1001", 1) == {0: [(0, b"kept")]}
    first.mount()
    assert write(1)

    stop(node)
    second.unmount()
    hosts.start(*hosts.command(1, 2, disks="ab"))
    wait_for_reason(f"touch {second.folder}/new-disk")
    (second.folder / "new-disk").touch()
    wait_for(lambda: (second.folder / "meta.properties").exists() or None, "broker on the new disk", 60)
