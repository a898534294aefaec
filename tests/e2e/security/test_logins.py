"""Client authentication on real nodes: every mechanism with three clients, and no secrets in the logs."""

import asyncio
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from pathlib import Path

import pytest
from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition
from confluent_kafka import KafkaError as ConfluentError
from confluent_kafka.admin import AdminClient, ConfigResource, ResourceType
from kafka import KafkaConsumer, KafkaProducer
from kafka import TopicPartition as PythonTopicPartition
from kafka.errors import KafkaError

from tests.e2e.harness import blumfeld, wait_for
from tests.e2e.processes import command_line, roles
from tests.e2e.security import logins
from tests.e2e.security.logins import CERTIFICATE, MECHANISMS, PASSWORDS, Login
from tests.e2e.security.secured import SecuredCluster, secured_cluster
from tests.e2e.security.token_issuer import AUDIENCE, ISSUER, TokenIssuer, token_issuer
from tests.unit.cluster.security.certificate_authority import Authority
from tests.without_wheels import import_or_skip

SECURITY = "org.apache.kafka.common.security."
#: A marker that is part of every secret, so that a leak can be found by searching for it.
CANARY = "CANARY"
SECRETS = {name: f"{CANARY}-{name}" for name in ("alice", "bob", "key", "store")}
#: librdkafka logs in again after nine tenths of a session, so the last tenth is the delay that it may suffer.
SESSION_MS = 10_000
LISTENERS = {"PLAINTEXT": "PLAINTEXT", "SECURE": "SASL_SSL", "MUTUAL": "SSL", "OPEN": "SASL_PLAINTEXT"}


@dataclass
class Secured:
    cluster: SecuredCluster
    folder: Path
    issuer: TokenIssuer

    def alice(self, mechanism: str) -> Login:
        return Login(
            mechanism=mechanism,
            username="alice",
            password=SECRETS["alice"],
            token=self.issuer.token("carol"),
            authority=str(self.folder / "authority.pem"),
            own=str(self.folder / "alice.pem"),
        )

    def servers(self, login: Login) -> str:
        return self.cluster.servers("MUTUAL" if login.mechanism == CERTIFICATE else "SECURE")


@pytest.fixture(scope="module")
def secured(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Secured]:
    directory = tmp_path_factory.mktemp("secured")
    authority = Authority()
    (directory / "authority.pem").write_bytes(authority.pem)
    (directory / "alice.pem").write_bytes(authority.issue("alice").pem())
    (directory / "broker.pem").write_bytes(authority.issue("broker").pem(SECRETS["key"]))
    (directory / "trusted.p12").write_bytes(authority.p12(SECRETS["store"]))
    with token_issuer() as issuer:
        settings = {
            "ssl.keystore.location": str(directory / "broker.pem"),
            "ssl.key.password": SECRETS["key"],
            "listener.name.mutual.ssl.truststore.location": str(directory / "trusted.p12"),
            "listener.name.mutual.ssl.truststore.password": SECRETS["store"],
            "listener.name.mutual.ssl.client.auth": "required",
            "ssl.principal.mapping.rules": "RULE:^CN=(.*?)$/$1/,DEFAULT",
            "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER",
            "listener.name.secure.plain.sasl.jaas.config":
                f'{SECURITY}plain.PlainLoginModule required user_alice="{SECRETS["alice"]}";',
            "blumfeld.sasl.plain.users": f"bob:{SECRETS['bob']}",
            "blumfeld.first.users": ";".join(
                f"{mechanism}=[name=alice,password={SECRETS['alice']}]"
                for mechanism in ("SCRAM-SHA-256", "SCRAM-SHA-512")
            ),
            "sasl.oauthbearer.jwks.endpoint.url": issuer.keys,
            "sasl.oauthbearer.expected.audience": AUDIENCE,
            "sasl.oauthbearer.expected.issuer": ISSUER,
            "listener.name.secure.scram-sha-256.connections.max.reauth.ms": str(SESSION_MS),
        }  # fmt: skip
        with secured_cluster(directory / "nodes", LISTENERS, settings) as cluster:
            cluster.create_topic("words", replicas=3)
            yield Secured(cluster, directory, issuer)


# Each client produces one value and consumes it.


def round_trip_confluent(bootstrap: str, login: Login, word: bytes, _timeout_ms: int = 0) -> bool:
    settings = logins.librdkafka(login) | {"bootstrap.servers": bootstrap, "log_level": 0}
    written = threading.Event()
    refused = threading.Event()

    def on_error(error: ConfluentError) -> None:
        if error.code() == ConfluentError._AUTHENTICATION:
            refused.set()

    producer = Producer(settings | {"error_cb": on_error})
    producer.produce("words", word, on_delivery=lambda error, _: None if error else written.set())

    def is_decided() -> bool | None:
        producer.poll(0.1)
        return written.is_set() or refused.is_set() or None

    wait_for(is_decided, "an answer")
    if refused.is_set():
        producer.purge()
        return False
    consumer = Consumer(settings | {"group.id": "confluent", "auto.offset.reset": "earliest"})
    consumer.assign([TopicPartition("words", 0, 0)])
    try:
        return wait_for(lambda: _has(consumer, word) or None, "the word")
    finally:
        consumer.close()


def _has(consumer: Consumer, word: bytes) -> bool:
    return any(message.value() == word for message in consumer.consume(100, 0.5))


def round_trip_kafka_python(bootstrap: str, login: Login, word: bytes, timeout_ms: int) -> bool:
    settings = logins.kafka_python(login) | {"bootstrap_servers": bootstrap.split(",")}
    try:
        producer = KafkaProducer(**settings, bootstrap_timeout_ms=timeout_ms)
        producer.send("words", word).get(timeout=timeout_ms / 1000 + 4)
        producer.close(timeout=1)
    except KafkaError:
        return False
    consumer = KafkaConsumer(**settings, consumer_timeout_ms=10_000)
    partition = PythonTopicPartition("words", 0)
    consumer.assign([partition])
    consumer.seek_to_beginning(partition)
    try:
        return any(record.value == word for record in consumer)
    finally:
        consumer.close()


def round_trip_aiokafka(bootstrap: str, login: Login, word: bytes, _timeout_ms: int) -> bool:
    aiokafka = import_or_skip("aiokafka")
    settings = logins.aiokafka(login) | {"bootstrap_servers": bootstrap}

    async def main() -> bool:
        producer = aiokafka.AIOKafkaProducer(**settings)
        try:
            await producer.start()
            await producer.send_and_wait("words", word)
        except Exception:
            return False
        finally:
            await producer.stop()
        consumer = aiokafka.AIOKafkaConsumer(**settings)
        await consumer.start()
        partition = aiokafka.TopicPartition("words", 0)
        consumer.assign([partition])
        await consumer.seek_to_beginning(partition)
        try:
            async with asyncio.timeout(10):
                async for record in consumer:
                    if record.value == word:
                        return True
        finally:
            await consumer.stop()
        return False

    return asyncio.run(main())


#: Returns whether a value was produced and consumed. The timeout is for clients that do not report a failed login.
Client = Callable[[str, Login, bytes, int], bool]


@pytest.mark.parametrize("client", [round_trip_confluent, round_trip_kafka_python, round_trip_aiokafka])
@pytest.mark.parametrize("mechanism", MECHANISMS)
def test_an_authenticated_client_produces_and_consumes(secured: Secured, client: Client, mechanism: str) -> None:
    alice = secured.alice(mechanism)
    assert client(secured.servers(alice), alice, f"{client.__name__} {mechanism}".encode(), 30_000)


@pytest.mark.parametrize("client", [round_trip_confluent, round_trip_kafka_python, round_trip_aiokafka])
@pytest.mark.parametrize("mechanism", [*PASSWORDS, "OAUTHBEARER"])
def test_a_client_with_wrong_credentials_is_rejected(secured: Secured, client: Client, mechanism: str) -> None:
    wrong = replace(
        secured.alice(mechanism), password=SECRETS["bob"], token=secured.issuer.token("carol", aud="others")
    )
    assert not client(secured.servers(wrong), wrong, b"never", 1000)


def test_a_connection_stays_usable_across_reauthentication(secured: Secured) -> None:
    """KIP-368: the connections stay open for several session lifetimes."""
    alice = secured.alice("SCRAM-SHA-256")
    producer = Producer(logins.librdkafka(alice) | {"bootstrap.servers": secured.servers(alice), "retries": 0})
    outcomes: list[object] = []
    end = time.monotonic() + 2.1 * SESSION_MS / 1000
    while time.monotonic() < end:
        producer.produce("words", b"again", on_delivery=lambda error, _: outcomes.append(error))
        producer.poll(0.05)
    assert producer.flush(10) == 0
    assert set(outcomes) == {None}
    assert "the session has expired" not in secured.cluster.logs()


def test_clients_find_the_new_leader_on_the_listener_they_connected_to(secured: Secured) -> None:
    leader = secured.cluster.leader("words")
    secured.cluster.kill(leader)
    try:
        alice = secured.alice("SCRAM-SHA-512")
        assert round_trip_confluent(secured.servers(alice), alice, b"after a failover")
    finally:
        secured.cluster.start(leader)


def test_no_secret_leaks_through_logs_configs_errors_or_process_lists(secured: Secured) -> None:
    """Runs after the tests above, and also sends secrets in fields where they do not belong."""
    open_ = {
        "bootstrap.servers": secured.cluster.servers("OPEN"),
        "security.protocol": "SASL_PLAINTEXT",
        "log_level": 0,
    }
    for name in ("bob", SECRETS["bob"]):
        client = AdminClient(open_ | {"sasl.mechanism": "PLAIN", "sasl.username": name, "sasl.password": CANARY})
        with pytest.raises(KafkaException):
            client.list_topics(timeout=1)
    found = secured.cluster.logs()
    assert "login failed" in found
    alice = secured.alice("PLAIN")
    admin = AdminClient(logins.librdkafka(alice) | {"bootstrap.servers": secured.servers(alice)})
    for node in secured.cluster.local.nodes:
        resource = ConfigResource(ResourceType.BROKER, str(node.node_id))
        configs = admin.describe_configs([resource])[resource].result(10)
        assert configs["ssl.key.password"].is_sensitive
        found += "".join(f"{config} {config.value}" for config in configs.values())
        for pid in (node.pid, *roles(node.pid or 0).values()):
            found += command_line(pid)
        checked = blumfeld("config", "check", str(node.properties_file), check=False)
        found += checked.stdout + checked.stderr
        spoiled = node.directory / "spoiled.properties"
        for key in ("ssl.key.password=x", "listener.name.secure.plain.sasl.jaas.config=x", "ssl.client.auth=required"):
            spoiled.write_text(f"{node.properties_file.read_text()}\n{key} {CANARY}\n")
            refused = blumfeld("config", "check", str(spoiled), check=False)
            assert refused.returncode
            found += (refused.stdout + refused.stderr).replace(f"{key.partition('=')[2]} {CANARY}", "")
    assert CANARY not in found
