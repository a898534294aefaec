"""Test clusters with `secure=True` and `run --secure`: their users, their denials, and their secrets."""

import asyncio
import os
import shlex
import ssl
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import aiokafka
import confluent_kafka
import httpx
import kafka
import pytest

from blumfeld import KafkaError
from blumfeld.sync import Admin, Consumer, Producer
from blumfeld.testing import ClusterError, local_cluster
from cluster.diagnostics.rate_limited_log import WARNINGS_MAX
from tests.e2e.testkit.user_projects import pytest_on

BLUMFELD = (sys.executable, "-m", "blumfeld")


@pytest.fixture(scope="module")
def secured():
    with local_cluster(secure=True) as cluster:
        yield cluster


@pytest.fixture
def cluster(secured):
    secured.forget_denials()
    yield secured
    secured.heal()


def send_with_ours(user, topic):
    with Producer(user.settings) as producer:
        producer.send(topic, b"tea").result()


def send_with_confluent_kafka(user, topic):
    producer, errors = confluent_kafka.Producer(user.settings), []
    producer.produce(topic, b"tea", on_delivery=lambda error, _: errors.append(error))
    producer.flush(60)
    [error] = errors
    if error is not None:
        raise confluent_kafka.KafkaException(error)


def send_with_kafka_python(user, topic):
    producer = kafka.KafkaProducer(**user.kafka_python_settings)
    try:
        producer.send(topic, b"tea").get(60)
    finally:
        producer.close(timeout=5)


def send_with_aiokafka(user, topic):
    async def send():
        async with aiokafka.AIOKafkaProducer(**user.aiokafka_settings) as producer:
            await producer.send_and_wait(topic, b"tea")

    asyncio.run(send())


SENDERS = [send_with_ours, send_with_confluent_kafka, send_with_kafka_python, send_with_aiokafka]
REFUSALS = (KafkaError, confluent_kafka.KafkaException, kafka.errors.KafkaError, aiokafka.errors.KafkaError)


def apply(cluster, command):
    subprocess.run([*BLUMFELD, *shlex.split(command)[1:]], env=os.environ | cluster.environment, check=True)


@pytest.mark.parametrize("mutual_tls", [False, True], ids=["scram", "mutual-tls"])
@pytest.mark.parametrize("send", SENDERS)
def test_a_client_writes_only_its_topics_until_the_printed_command_has_run(cluster, send, mutual_tls):
    name = f"{send.__name__}-{mutual_tls}"
    user = cluster.create_user(name, write=f"{name}-own*", mutual_tls=mutual_tls)
    send(user, f"{name}-own-1")
    with pytest.raises(REFUSALS):
        send(user, name)
    [denial] = [each for each in cluster.denials() if each.kind == "acl"]
    assert (denial.user, denial.operation, denial.resource_type) == (name, "describe", "topic")
    apply(cluster, denial.commands[0])
    send(user, name)
    assert [each.value for each in cluster.read(name, 1)] == [b"tea"]


@pytest.mark.parametrize("case", ["no-entry", "reader", "reader-of-no-topic", "deny-entry"])
def test_a_producer_that_may_write_to_no_topic_passes_after_the_first_printed_command(cluster, case):
    user = cluster.create_user(case, read=[case] * ("reader" in case), write=[case] * (case == "deny-entry"))
    if case == "reader":
        cluster.send(case, "first")
    if case == "deny-entry":
        apply(cluster, f"blumfeld acl add --deny-principal {case} --operation write --topic {case}")
    with pytest.raises(KafkaError):
        send_with_ours(user, case)
    apply(cluster, next(each for each in cluster.denials() if each.kind == "acl").commands[0])
    send_with_ours(user, case)


def test_the_permissions_suffice_for_a_transactional_copy(cluster):
    cluster.send("in", "tea")
    user = cluster.create_user("copier", read="in", write="out", groups="copy", transactional_ids="copy-*")
    with (
        Consumer(user.settings, group_id="copy", auto_offset_reset="earliest") as consumer,
        Producer(user.settings, transactional_id="copy-1") as producer,
    ):
        consumer.subscribe("in")
        with producer.transaction():
            producer.send("out", next(consumer).value)
        consumer.commit()
    cluster.wait_until_consumed("copy", "in")
    assert [each.value for each in cluster.read("out", 1)] == [b"tea"]
    assert cluster.denials() == []


def test_every_running_broker_knows_a_new_user_at_once(cluster):
    for number, fail in enumerate([cluster.aio.kill, cluster.aio.pause, cluster.aio.cut_off]):
        asyncio.run(fail(3))
        user = cluster.create_user(f"at-once-{number}", read="in")
        for server in user.bootstrap_servers.split(",")[:2]:
            with Admin(user.settings | {"bootstrap.servers": server}) as admin:
                admin.list_topics()
        asyncio.run(cluster.aio.heal())
    assert [each for each in cluster.denials() if each.kind != "tls"] == []
    with pytest.raises(ClusterError, match="exists already"):
        cluster.create_user("at-once-0")


def test_failed_authentications_and_handshakes_are_reported_beyond_the_rate_limit_of_the_log(cluster):
    user, certified = cluster.create_user("anna"), cluster.create_user("bert", mutual_tls=True)
    server = {"bootstrap.servers": user.bootstrap_servers.split(",")[0]}

    def without(settings, word):
        return {key: value for key, value in settings.items() if word not in key}

    def denials_of(settings):
        cluster.forget_denials()
        with pytest.raises(KafkaError), Admin(settings, default_api_timeout_ms=3000) as admin:
            admin.list_topics()
        return cluster.denials()

    for _ in range(WARNINGS_MAX + 1):
        [denial] = denials_of(user.settings | server | {"sasl.password": "a wrong one"})
        assert (denial.kind, denial.user) == ("authentication", "anna")
    for settings, kind, text in [
        (user.settings | server | {"sasl.username": "nobody"}, "authentication", "no such user"),
        (without(user.settings, "sasl") | {"security.protocol": "SSL"}, "authentication", "requires security.protocol"),
        (without(user.settings, "ssl.ca"), "tls", "CA file"),
        (server, "tls", "without TLS"),
        (without(without(certified.settings, "ssl.key"), "ssl.cert"), "tls", "presented no certificate"),
    ]:
        assert any(each.kind == kind and text in str(each) for each in denials_of(settings)), text


def test_denials_outlast_their_nodes(cluster):
    with pytest.raises(KafkaError):
        send_with_ours(cluster.create_user("late", write="other"), "orders")
    for node_id in (1, 2, 3):
        cluster.kill(node_id)
        [denial] = [each for each in cluster.denials() if each.kind == "acl"]
        assert denial.commands[0].endswith("User:late --producer --topic orders")
    assert "unknown" in denial.reason


def test_the_registry_and_the_rest_proxy_accept_a_users_credentials(cluster):
    user = cluster.create_user("web", write="clicks")
    record = {
        "json": {"records": [{"value": 1}]},
        "headers": {"Content-Type": "application/vnd.kafka.json.v2+json"},
    }
    with httpx.Client(verify=ssl.create_default_context(cafile=user.ca_file), trust_env=False, timeout=60) as http:
        for auth, status in ((user.name, user.password), 200), (None, 401):
            url = f"{cluster.schema_registry_url}/subjects/clicks-value/versions"
            assert http.post(url, json={"schema": '"int"'}, auth=auth).status_code == status
            assert http.post(f"{cluster.rest_proxy_url}/topics/clicks", auth=auth, **record).status_code == status
    assert "_schemas" not in [each.resource_name for each in cluster.denials()]


def test_secrets_are_only_in_private_files(cluster):
    users = [cluster.administrator, cluster.create_user("secret"), cluster.create_user("key", mutual_tls=True)]
    secrets = [b"PRIVATE KEY", *(each.password.encode() for each in users)]
    found = set()
    for file in (*Path(cluster.environment["BLUMFELD_DIR"]).rglob("*"), *Path("/proc").glob("[0-9]*/cmdline")):
        with suppress(OSError):
            if any(each in file.read_bytes() for each in secrets[file.name == "cmdline" :]):
                found.add((file.name, file.stat().st_mode & 0o777))
    assert found == {
        (name, 0o600)
        for name in (
            "client.json",
            "client.properties",
            "librdkafka.conf",
            "registry-client.properties",
            "node.pem",
            "user.pem",
        )
    }
    for user in users:
        assert user.password not in repr([user, user.settings, user.aiokafka_settings, user.environment])


PROJECT = """
import pytest
from blumfeld.sync import Admin, Producer

pytestmark = pytest.mark.blumfeld(nodes=1, secure=True)

@pytest.fixture(scope="class", params=["a", "b"])
def lasting(blumfeld_cluster, request):
    user = blumfeld_cluster.create_user("lasting", write=request.param)
    yield user, request.param
    send(user, request.param)

def send(user, topic):
    settings = user.settings
    with Producer(settings) as producer:
        producer.send(topic, "tea").result()

class TestWithAFixture:
    @pytest.mark.parametrize("number", range(2))
    def test_the_fixtures_user_stays(self, blumfeld_cluster, lasting, number):
        send(*lasting)
        send(blumfeld_cluster.create_user("own", write="own"), "own")

def test_is_denied(blumfeld_cluster):
    user = blumfeld_cluster.create_user("shop", write="carts")
    open("password", "w").write(user.password)
    send(user, "orders")

def test_nothing_is_left(blumfeld_cluster):
    assert blumfeld_cluster.denials() == []
    with Admin(blumfeld_cluster.administrator.settings) as admin:
        assert (list(admin.describe_user_scram_credentials()), admin.describe_acls()) == (["admin"], [])
"""


def test_users_end_with_their_test_or_fixture_and_the_report_has_the_denial_but_no_password(tmp_path):
    output = pytest_on(tmp_path, PROJECT, "--showlocals")
    assert "= 1 failed, 5 passed in" in output, output
    denials = output.partition("denials during the test")[2]
    assert "denied User:shop: describe on topic orders" in denials
    assert "to write: blumfeld acl add --allow-principal User:shop --producer --topic orders\n" in denials
    assert (tmp_path / "password").read_text() not in output


def test_commands_under_run_act_as_the_user_and_with_dir_as_the_administrator(tmp_path):
    (tmp_path / "a.avsc").write_text('"int"')
    script = f"""
        blumfeld() {{ {shlex.join(BLUMFELD)} "$@"; }}
        blumfeld schema register orders-value a.avsc
        echo 7 | blumfeld produce orders --create-topic --encode
        blumfeld schema register other-value a.avsc && exit 9
        blumfeld schema register other-value a.avsc --dir "$BLUMFELD_DIR"
        blumfeld consume orders --from beginning -e
    """
    command = [*BLUMFELD, "run", "-n1", "--secure", "--user", "shop", "--write", "orders", "--", "sh", "-ec", script]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=120)
    assert done.returncode == 4, done.stderr
    assert done.stderr.endswith("blumfeld acl add --allow-principal User:shop --operation read --topic orders\n")
