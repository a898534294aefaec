"""What the tests of a generated project do. Each step checks its own promise, and may leave anything behind."""

import multiprocessing
import os
import signal
import ssl
import threading
import warnings
from contextlib import closing

import httpx
import pytest
from confluent_kafka import Consumer, KafkaException

from blumfeld import ConfigResource, ResourceType
from blumfeld.sync import Admin, Producer

#: A wait of this length outlasts the run's time limit.
FOR_EVER_S = 3600


def node_ids(cluster):
    return list(range(1, cluster.bootstrap_servers.count(",") + 2))


def config_of(cluster):
    is_secured = "KAFKA_SECURITY_PROTOCOL" in cluster.environment
    return cluster.administrator.settings if is_secured else {"bootstrap.servers": cluster.bootstrap_servers}


class Application:
    """A consumer in a thread, which commits each record after it has handled it."""

    def __init__(self, cluster, group, topics, protocol="classic"):
        self.handled, self._stop = [], threading.Event()
        config = {"group.id": group, "group.protocol": protocol, "auto.offset.reset": "earliest"}
        self._consumer = Consumer(config | config_of(cluster) | {"enable.auto.commit": False})
        self._consumer.subscribe(topics)
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def _run(self):
        while not self._stop.is_set():
            if (message := self._consumer.poll(0.02)) is not None and not message.error():
                self.handled.append(message.topic())
                try:
                    self._consumer.commit(message, asynchronous=False)
                except KafkaException:
                    # The member was evicted, and reads the record again.
                    pass
        self._consumer.close()

    def close(self):
        self._stop.set()
        self._thread.join()


def registry_of(cluster):
    config, login = config_of(cluster), {}
    if "sasl.password" in config:
        tls = ssl.create_default_context(cafile=config["ssl.ca.location"])
        login = {"auth": (config["sasl.username"], config["sasl.password"]), "verify": tls}
    return httpx.Client(base_url=cluster.schema_registry_url, timeout=60, trust_env=False, **login)


def check_is_as_asked(cluster, nodes, settings, is_secured):
    broker = ConfigResource(ResourceType.BROKER, "1")
    assert ("sasl.password" in config_of(cluster)) == is_secured
    with Admin(config_of(cluster)) as admin:
        if is_secured:
            assert (list(admin.describe_user_scram_credentials()), admin.describe_acls()) == (["admin"], [])
        assert len(admin.describe_cluster().brokers) == nodes
        configs = {each.name: each.value for each in admin.describe_configs([broker])[broker]}
    assert {key: configs[key] for key in settings} == settings
    if is_secured:
        cluster.create_user("left-behind", write="orders")


def fail_nodes(cluster, rng, request):
    cluster.send("before", "a")
    undoing = {cluster.kill: cluster.start, cluster.pause: cluster.resume, cluster.cut_off: cluster.rejoin}
    nodes = node_ids(cluster)
    failed = [(rng.choice(list(undoing)), each) for each in rng.sample(nodes, rng.randint(1, len(nodes)))]
    for fault, node_id in failed:
        fault(node_id)
    for fault, node_id in rng.sample(failed, rng.randint(0, len(failed))):
        undoing[fault](node_id)


def kill_all(cluster, rng, request):
    with cluster.topic(f"down-{rng.random()}"):
        for node_id in node_ids(cluster):
            cluster.kill(node_id)
    for node_id in rng.sample(node_ids(cluster), rng.randint(0, 1)):
        cluster.start(node_id)


def write_without_a_follower(cluster, rng, request):
    with (
        cluster.topic(f"acks-{rng.random()}") as topic,
        Producer(config_of(cluster), acks=1, enable_idempotence=False) as producer,
    ):
        producer.send(topic, "first").result()
        leader = cluster.leader(topic)
        for node_id in [each for each in node_ids(cluster) if each != leader][:1]:
            cluster.cut_off(node_id)
        producer.send(topic, "second").result()
        cluster.acknowledged(topic, "second")
        cluster.assert_nothing_lost()
        cluster.heal()


def change_the_registry(cluster, rng, request):
    context = rng.choice(["", ":.other:"])
    part, whole = f"{context}part", f"{context}whole"
    reference = {"name": "P", "subject": part, "version": 1}
    changes = [
        ("DELETE", f"/subjects/{whole}", None),
        ("PUT", "/config", {"compatibility": "NONE"}),
        ("PUT", "/config/unused", {"compatibility": "FULL"}),
        ("PUT", f"/config/{part}", {"alias": "unused"}),
        ("PUT", rng.choice(["/mode", f"/mode/{part}"]), {"mode": "READONLY"}),
    ]
    paths = [
        "/subjects",
        f"/subjects/{part}/versions?deleted=true",
        "/config",
        "/config/unused",
        f"/config/{part}",
        "/mode",
        f"/mode/{part}",
    ]
    with registry_of(cluster) as registry:
        new = [registry.get(path).json() for path in paths]
        for method, path, body in [
            ("POST", f"/subjects/{part}/versions", {"schema": '{"type": "fixed", "name": "P", "size": 1}'}),
            ("POST", f"/subjects/{whole}/versions", {"schema": '["P"]', "references": [reference]}),
            *(each for each in changes if rng.random() < 0.8),
        ]:
            registry.request(method, path, json=body).raise_for_status()
        cluster.reset()
        assert [registry.get(path).json() for path in paths] == new


def consume_a_later_topic(cluster, rng, request):
    group, first, later = (f"{name}-{rng.random()}" for name in ("group", "first", "later"))
    cluster.send(first, 1)
    for protocol in ("classic", "consumer"):
        with closing(Application(cluster, group + protocol, [first, later + protocol], protocol)) as application:
            cluster.wait_until_consumed(group + protocol, first)
            assert first in application.handled
            cluster.send(later + protocol, 2)
            with warnings.catch_warnings(record=True, action="always") as warned:
                cluster.wait_until_consumed(group + protocol)
            assert later + protocol in str([application.handled, *(each.message for each in warned)])


def reset_beside_the_application(cluster, rng, request):
    cluster.send("lasting", 1)
    request.getfixturevalue("lasting_application")
    cluster.wait_for_group("lasting")
    with pytest.warns(UserWarning, match="evicted the members of lasting"):
        cluster.reset(keep_topics=rng.random() < 0.5)


def fork(cluster, rng, request):
    multiprocessing.get_context("fork").Process(target=signal.pause, daemon=True).start()


def interrupt(cluster, rng, request):
    threading.Timer(rng.uniform(0.1, 0.5), os.kill, (os.getpid(), signal.SIGINT)).start()
    rng.choice([cluster.wait_for_group, cluster.wait_until_consumed])("nobody", timeout_s=FOR_EVER_S)


STEPS = (
    fail_nodes,
    kill_all,
    write_without_a_follower,
    change_the_registry,
    consume_a_later_topic,
    reset_beside_the_application,
    fork,
)
