"""Workers that consume over HTTP miss no record, whatever happens to their connections, their group and their proxy."""

import json
import re
import socket
import ssl
import subprocess
import sys
import threading
import time
import uuid
from collections import deque
from contextlib import ExitStack, closing, suppress
from random import Random
from urllib.parse import urlsplit

import httpx
import pytest

from blumfeld import NewTopic
from blumfeld.sync import Admin, Producer
from testkit.local.certificate_authority import make_certificates
from testkit.local.free_ports import free_ports
from tests.e2e.harness import BLUMFELD, blumfeld, running_cluster, wait_for
from tests.e2e.rest.cutting_link import cutting_link
from tests.e2e.rest.rest_proxies import PAGE, Proxy

pytestmark = pytest.mark.release


MANUAL = {"auto.commit.enable": False}


class ProxyProcess:
    def __init__(self, scheme, directory, bootstrap, *options):
        self.scheme, self.port, self.log = scheme, free_ports(1), directory / f"{uuid.uuid4()}.log"
        self.trust = ssl.create_default_context(cafile=directory / "trusted.pem")
        self._command = [*BLUMFELD, "rest-proxy", "-b", bootstrap, "--port", str(self.port), *options]
        self._command += ["-X", "session.timeout.ms=4000", "-X", "heartbeat.interval.ms=100"]
        self._command += ["--key-store", directory / "key.pem"] * (scheme == "https")
        self.api = Proxy(f"{scheme}://127.0.0.1:{self.port}", directory, verify=self.trust)
        self.start()

    def start(self):
        with self.log.open("a") as log:
            self._process = subprocess.Popen(self._command, stdout=subprocess.PIPE, stderr=log)
        assert self._process.stdout.readline(), self.log.read_text()

    def kill(self):
        self._process.kill()
        self._process.communicate()

    def close(self):
        self.api.http.close()
        self.kill()
        assert "Traceback" not in self.log.read_text(), self.log.read_text()


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    settings = {"group.initial.rebalance.delay.ms": "0", "group.min.session.timeout.ms": "1000"}
    with running_cluster(tmp_path_factory.mktemp("cluster"), settings=settings) as found:
        make_certificates(found.local.directory / "trusted.pem", {1: found.local.directory / "key.pem"}, "127.0.0.1")
        yield found


@pytest.fixture(scope="module")
def proxies(cluster):
    with ExitStack() as stack:
        yield {
            scheme: stack.enter_context(closing(ProxyProcess(scheme, cluster.local.directory, cluster.bootstrap)))
            for scheme in ("http", "https")
        }


def read_until(proxy, uris, last):
    values = []

    def has_last():
        values.extend(value for uri in uris for value in proxy.read(uri, timeout=100))
        return last in values or None

    wait_for(has_last, f"the record {last}", 60)
    return values


def partitions_of(proxy, uri):
    return [each["partition"] for each in proxy.call("GET", f"{uri}/assignments")["partitions"]]


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux tells what the peer has acknowledged")
@pytest.mark.parametrize("scheme", ["http", "https"])
def test_records_come_again_if_the_callers_machine_has_not_taken_their_whole_response(proxies, scheme):
    server, rng = proxies[scheme], Random(1)
    proxy, topic = server.api, server.api.topic()
    proxy.write(topic, [[number, "x" * 2000] for number in range(400)])
    uri = proxy.instance(topic, topic)
    assert proxy.read(uri, count=1)[0][0] == 0
    for expected in range(1, 9):
        count = rng.choice([40, 100, 390])
        with socket.socket() as raw:
            raw.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
            raw.connect(("127.0.0.1", server.port))
            with server.trust.wrap_socket(raw, server_hostname="127.0.0.1") if scheme == "https" else raw as link:
                link.sendall(f"GET {urlsplit(uri).path}/records?count={count} HTTP/1.1\r\nHost: x\r\n\r\n".encode())
                with link.makefile("rb") as response:
                    assert response.read(rng.randint(1000, 40_000)).startswith(b"HTTP/1.1 200")
        assert proxy.read(uri, count=1)[0][0] == expected


@pytest.mark.parametrize("scheme", ["http", "https"])
def test_no_record_comes_again_to_a_caller_that_closes_each_connection(proxies, scheme):
    proxy, topic = proxies[scheme].api, proxies[scheme].api.topic()
    proxy.write(topic, [[number, "x" * 200_000 * (number % 2)] for number in range(20)])
    path = f"{proxy.instance(topic, topic)}/records?count=1&timeout=60000"
    read = [proxy.call("GET", path, headers={"connection": "close"})[0]["offset"] for _ in range(20)]
    assert read == list(range(20))


def test_the_next_instance_of_a_group_that_has_never_committed_starts_at_the_first_position(proxies):
    proxy, topic = proxies["http"].api, proxies["http"].api.topic()
    settings = MANUAL | {"auto.offset.reset": "latest"}
    first = proxy.instance(topic, topic, **settings)
    wait_for(lambda: proxy.read(first, timeout=100) or proxy.committed(first, topic) or None, "the stored start")
    proxy.call("DELETE", first)
    proxy.write(topic, ["between the instances"])
    read_until(proxy, [proxy.instance(topic, topic, **settings)], "between the instances")


@pytest.mark.parametrize("is_automatic", [False, True])
def test_a_rebalance_waits_for_the_work_that_was_handed_out(cluster, proxies, is_automatic):
    proxy, topic = proxies["http"].api, proxies["http"].api.topic()
    settings = {"auto.offset.reset": "latest", "auto.commit.enable": is_automatic}
    first = proxy.instance(topic, topic, **settings)
    wait_for(lambda: proxy.read(first, timeout=100) or proxy.committed(first, topic) or None, "the stored start")
    proxy.write(topic, [0])
    assert proxy.read(first) == [0]
    assert (f"the start of group {topic}" in proxies["http"].log.read_text()) != is_automatic
    proxy.write(topic, [1])
    second = proxy.instance(topic, topic, **settings)
    with Admin(bootstrap_servers=cluster.bootstrap) as admin:
        wait_for(lambda: len(admin.describe_groups([topic])[topic].members) == 2 or None, "the second member")
    assert proxy.read(second, timeout=1000) == []
    assert (partitions_of(proxy, first), proxy.committed(first, topic)) == ([0], [0])
    if not is_automatic:
        assert proxy.call("POST", f"{first}/offsets") == []
    assert read_until(proxy, [first, second], 1) == [1]


def test_the_commits_of_a_caller_that_has_outlasted_its_time_fail_and_store_nothing(cluster, proxies):
    directory, proxy = cluster.local.directory, proxies["http"].api
    with closing(ProxyProcess("http", directory, cluster.bootstrap, "-X", "max.poll.interval.ms=2000")) as impatient:
        topic, slow = proxy.topic("-p", "2"), impatient.api
        for partition in (0, 1):
            proxy.write(topic, [partition], partition=partition)
        former, values = slow.instance(topic, topic, **MANUAL), []
        while len(values) < 2:
            values += slow.read(former)
        other = slow.instance(topic, topic, **MANUAL)
        (number,) = slow.read(other)
        partition = {"topic": topic, "partition": number}
        slow.call("POST", f"{other}/offsets", {"offsets": [{**partition, "offset": 102}]})
        assert slow.code("POST", f"{former}/offsets", {"offsets": [{**partition, "offset": 0}]}) == 40903
        assert slow.code("POST", f"{former}/offsets") == 40903
        assert slow.call("GET", f"{other}/offsets", {"partitions": [partition]})["offsets"][0]["offset"] == 103
        assert slow.read(former) == [1 - number]
        assert slow.call("POST", f"{former}/offsets") == []


class Crash(BaseException):
    """Ends a worker without any request."""


def test_the_worker_of_the_manual_misses_no_record(cluster, proxies):
    """Workers work, time out, crash, restart and join, while connections are cut and proxies and each node die."""
    rng, proxy, where = Random(1), proxies["http"].api, ("--dir", str(cluster.local.directory))
    topic = proxy.topic("-p", "4")
    (source,) = re.findall(r"```python\n(.*?)```", PAGE, re.DOTALL)
    manual = {}
    exec(source.replace("orders", topic).replace("billing", topic).replace("earliest", "latest"), manual)
    written, handled = set(), set()
    #: The faults that are due. Without a limit, a growing backlog would never get through.
    cuts, crashes = deque(), deque()
    has_written, is_over = threading.Event(), threading.Event()

    def take(faults, probability):
        with suppress(IndexError):
            return faults.popleft() if rng.random() < probability else None

    def handle(record):
        if take(crashes, 0.05):
            raise Crash
        handled.add(record["value"][0])
        time.sleep(rng.random() * 0.002)

    def on_request(_):
        if is_over.is_set():
            raise Crash

    def run_worker(name, url, trust):
        while not is_over.is_set():
            options = {"verify": trust, "trust_env": False, "timeout": 3, "event_hooks": {"request": [on_request]}}
            with suppress(Crash), httpx.Client(base_url=url, headers={"connection": "close"}, **options) as http:
                manual["work"](http, name, handle)

    def write():
        with Producer(bootstrap_servers=cluster.bootstrap) as producer:
            while not has_written.wait(0.01):
                producer.send(topic, json.dumps([len(written), "x" * 200]).encode(), partition=len(written) % 4)
                written.add(len(written))
        assert producer.counters.failed == 0

    def start(target, *arguments):
        thread = threading.Thread(target=target, args=arguments)
        thread.start()
        stack.callback(thread.join)
        stack.callback(is_over.set)
        stack.callback(has_written.set)
        return thread

    def join(name, server):
        port = stack.enter_context(cutting_link(server.port, lambda: take(cuts, 0.4)))
        start(run_worker, name, f"{server.scheme}://127.0.0.1:{port}", server.trust)

    def progress():
        for _ in range(6):
            cuts.append((rng.choice(["server", "caller", "caller"]), int(2 ** rng.uniform(6, 12)), rng.random() < 0.1))
        crashes.append(True)
        goal = len(written)
        wait_for(lambda: (max(handled.copy(), default=0) > goal and not cuts and not crashes) or None, "progress", 120)

    with ExitStack() as stack:
        join("first", proxies["https"])
        # With `latest`, the promise begins with a response that comes after the instance has found its positions.
        observer = proxy.instance(topic)
        every = {"partitions": [{"topic": topic, "partition": number} for number in range(4)]}
        wait_for(lambda: len(proxy.call("GET", f"{observer}/offsets", every)["offsets"]) == 4 or None, "the start", 60)
        writer = start(write)
        steps = ["join http", "join https", "kill http", "kill https", "node 1", "node 2", "node 3"]
        rng.shuffle(steps)
        for step in steps:
            progress()
            action, _, target = step.partition(" ")
            if action == "join":
                join(step.replace(" ", "-"), proxies[target])
            elif action == "kill":
                proxies[target].kill()
                proxies[target].start()
            else:
                blumfeld("node", "kill", target, *where)
                progress()
                blumfeld("node", "start", target, *where)
                for name in (topic, "__consumer_offsets"):
                    cluster.wait_full_isr(name, timeout_s=120)
        progress()
        has_written.set()
        writer.join()
        with suppress(AssertionError):
            wait_for(lambda: written <= handled or None, "all records", 90)
    assert sorted(written - handled) == []


@pytest.mark.parametrize("names_offsets", [False, True])
def test_a_commit_for_a_deleted_topic_skips_nothing_in_the_new_one(cluster, proxies, names_offsets):
    proxy, topic = proxies["http"].api, proxies["http"].api.topic()
    proxy.write(topic, ["old"])
    uri = proxy.instance(topic, topic, **MANUAL)
    read_until(proxy, [uri], "old")
    with Admin(bootstrap_servers=cluster.bootstrap) as admin, Producer(bootstrap_servers=cluster.bootstrap) as producer:
        admin.delete_topics([topic])
        admin.create_topic(NewTopic(name=topic, partitions=2))
        for value in "12":
            producer.send_and_wait(topic, value, partition=0)
        offsets = {"offsets": [{"topic": topic, "partition": 0, "offset": 0}]}
        proxy.call("POST", f"{uri}/offsets", offsets if names_offsets else None)
        assert not any(each.offset for each in admin.list_group_offsets(topic).values())
    assert read_until(proxy, [uri], 2) == [1, 2]
