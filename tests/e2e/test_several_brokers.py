"""Nodes with several brokers (`blumfeld.brokers`), on hosts that are loopback addresses."""

import os
import re
import shutil
import signal
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import pytest

from blumfeld.sync import Producer
from node.local.free_ports import free_ports
from tests.e2e.harness import BLUMFELD, blumfeld, wait_for
from tests.e2e.test_monitoring import get

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="needs /proc and several loopback addresses")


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
