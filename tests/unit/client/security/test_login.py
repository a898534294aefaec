"""Tests for SASL on client connections: authentication, error messages and re-authentication."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any

import pytest

from client.admin.admin import Admin
from client.config import client_config
from client.consumer.consumer import Consumer
from client.errors import AuthenticationError, ClientError
from client.network.connection import Connection, ConnectionSettings
from client.producer.producer import Producer
from client.security.login import PasswordCredentials, credentials_of
from client.security.mechanisms import Exchange
from cluster.config.values import ConfigError
from cluster.errors import ErrorCode
from cluster.host.clock import SystemClock
from cluster.ids import TopicPartition
from cluster.wire.messages.metadata import METADATA, MetadataRequest, MetadataRequestTopic
from cluster.wire.messages.sasl import SASL_AUTHENTICATE, SASL_HANDSHAKE
from tests.fakes.clocks import ManualClock
from tests.unit.client.fake_cluster import FakeCluster, InjectedFault
from tests.unit.client.fake_logins import FakeLogins

PASSWORDS = {"alice": "s3cret", "token": "t0ken"}
ALICE = {"sasl.username": "alice", "sasl.password": "s3cret"}
QUICK = {"retry.backoff.ms": 1, "retry.backoff.max.ms": 2, "default.api.timeout.ms": 10_000}


def ask(logins: FakeLogins | None, settings: dict[str, Any], brokers: int = 1) -> FakeCluster:
    """Send one request from a new client and return the cluster. Raises the client's error."""

    async def main() -> FakeCluster:
        async with FakeCluster(brokers, logins=logins) as fake:
            config = {"bootstrap.servers": fake.bootstrap_servers, "security.protocol": "SASL_PLAINTEXT", **QUICK}
            async with Admin({**config, **settings}) as admin:
                await admin.describe_cluster()
            return fake

    return asyncio.run(main())


@pytest.mark.parametrize(
    "settings",
    [
        {"sasl.mechanism": "PLAIN", **ALICE},
        {"sasl.mechanism": "SCRAM-SHA-256", **ALICE},
        {"sasl.mechanisms": "SCRAM-SHA-512", **ALICE},
        {"sasl_mechanism": "OAUTHBEARER", "sasl_oauthbearer_token": "t0ken\n"},
        {"sasl.mechanism": "OAUTHBEARER", "sasl.oauthbearer.token": lambda: "t0ken"},
        {
            "sasl.mechanism": "SCRAM-SHA-512",
            "sasl.jaas.config": "org.apache.kafka.common.security.scram.ScramLoginModule required "
            'username="alice" password="s3cret";',
        },
    ],
)
def test_a_client_authenticates_before_its_first_request(settings: dict[str, Any]) -> None:
    logins = FakeLogins(PASSWORDS)
    ask(logins, settings)
    assert logins.succeeded == [settings.get("sasl.mechanism") or settings.get("sasl.mechanisms") or "OAUTHBEARER"]


@pytest.mark.parametrize("mechanism", ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"])
def test_a_wrong_password_is_not_retried_on_other_brokers(mechanism: str) -> None:
    logins = FakeLogins(PASSWORDS)
    fake: list[FakeCluster] = []

    async def main() -> None:
        async with FakeCluster(3, logins=logins) as cluster:
            fake.append(cluster)
            config = {"bootstrap.servers": cluster.bootstrap_servers, "security.protocol": "SASL_PLAINTEXT", **QUICK}
            async with Admin({**config, **ALICE, "sasl.password": "wr0ng", "sasl.mechanism": mechanism}) as admin:
                await admin.list_topics()

    with pytest.raises(AuthenticationError, match="check user and password") as refused:
        asyncio.run(main())
    assert refused.value.code is ErrorCode.SASL_AUTHENTICATION_FAILED
    assert "wr0ng" not in str(refused.value)
    assert len(fake[0].requests_of(SASL_HANDSHAKE)) == 1


@pytest.mark.parametrize(
    ("logins", "settings", "expected"),
    [
        (
            FakeLogins(PASSWORDS, mechanisms=("GSSAPI", "SCRAM-SHA-512")),
            {"sasl.mechanism": "PLAIN", **ALICE},
            "the broker does not support PLAIN, only GSSAPI, SCRAM-SHA-512 -> set sasl.mechanism=SCRAM-SHA-512",
        ),
        (FakeLogins(PASSWORDS, mechanisms=("GSSAPI",)), {"sasl.mechanism": "PLAIN", **ALICE}, "enable a supported"),
        (None, {"sasl.mechanism": "PLAIN", **ALICE}, "this port does not use SASL -> set security.protocol=PLAINTEXT"),
        (
            FakeLogins(PASSWORDS, forged_signature=b"x" * 32),
            {"sasl.mechanism": "SCRAM-SHA-256", **ALICE},
            "could not prove that it knows the password",
        ),
        (
            FakeLogins(PASSWORDS),
            {"sasl.mechanism": "OAUTHBEARER", "sasl.oauthbearer.token": "other"},
            "the broker did not accept the token",
        ),
        (
            FakeLogins(PASSWORDS),
            {"sasl.mechanism": "OAUTHBEARER", "sasl.oauthbearer.token": "two words"},
            "the token cannot be sent",
        ),
    ],
)
def test_an_authentication_failure_is_raised_immediately_with_its_reason(
    logins: FakeLogins | None, settings: dict[str, Any], expected: str
) -> None:
    with pytest.raises(AuthenticationError, match=expected):
        ask(logins, settings)


@pytest.mark.long
def test_a_client_without_sasl_gets_a_hint_to_enable_it() -> None:
    with pytest.raises(ClientError, match=r"may require SASL .* -> set security.protocol=SASL_PLAINTEXT"):
        ask(FakeLogins(PASSWORDS), {"security.protocol": "PLAINTEXT", "default.api.timeout.ms": 500})


@pytest.mark.long
@pytest.mark.parametrize(
    ("settings", "expected"),
    [
        ({}, "sasl.mechanism is missing: expected one of PLAIN"),
        ({"sasl.mechanism": "GSSAPI"}, "one of PLAIN, SCRAM-SHA-256"),
        ({"sasl.mechanism": "PLAIN"}, "needs sasl.username"),
        ({"sasl.mechanism": "PLAIN", "sasl.username": "alice"}, "needs sasl.password"),
        ({"sasl.mechanism": "PLAIN", **ALICE, "sasl.username": "a\0b"}, "null character"),
        ({"sasl.mechanism": "PLAIN", "sasl.jaas.config": "s3cret"}, "sasl.jaas.config does not begin with the class"),
        ({"sasl.mechanism": "OAUTHBEARER"}, "needs sasl.oauthbearer.token"),
        ({"sasl.mechanism": "PLAIN", **ALICE, "sasl.login.callback.handler.class": "com.example.Own"}, "a Java class"),
        ({"sasl.mechanism": "PLAIN", "sasl.username": lambda: "alice"}, "sasl.username cannot be a function"),
    ],
)
def test_incomplete_credentials_are_rejected_by_the_constructor(settings: dict[str, Any], expected: str) -> None:
    with pytest.raises(ConfigError, match=expected) as refused:
        Admin({"bootstrap.servers": "a:1", "security.protocol": "SASL_SSL", **settings})
    assert "s3cret" not in str(refused.value)


def test_explicit_credentials_override_the_jaas_config() -> None:
    jaas = 'PlainLoginModule required username="bob" password="other";'
    logins = FakeLogins(PASSWORDS)
    ask(logins, {"sasl.mechanism": "PLAIN", "sasl.jaas.config": jaas, **ALICE})
    assert logins.succeeded == ["PLAIN"]


# Session expiry and re-authentication.

LIFETIME_MS = 100_000


def on_connection(
    scenario: Callable[[FakeCluster, Connection, ManualClock], Awaitable[None]],
    credentials: Any = None,
    lifetime_ms: int = LIFETIME_MS,
) -> FakeLogins:
    """Run the scenario on a connection whose session expires after `lifetime_ms` on a manual clock."""
    logins = FakeLogins(PASSWORDS, lifetime_ms=lifetime_ms)

    async def main() -> None:
        async with FakeCluster(logins=logins) as fake, asyncio.timeout(10):
            clock = ManualClock(time_ms=0, wall_offset_ms=0)
            settings = ConnectionSettings(
                client_id="test",
                connect_timeout_ms=5000,
                request_timeout_ms=5000,
                frame_size_max=1_000_000,
                credentials=credentials or PasswordCredentials("SCRAM-SHA-256", "alice", "s3cret"),
            )
            connection = await Connection.open(fake.brokers[1].endpoint, settings, clock)
            try:
                await scenario(fake, connection, clock)
            finally:
                connection.abort()

    asyncio.run(main())
    return logins


def metadata_request(name: str) -> MetadataRequest:
    return MetadataRequest(topics=[MetadataRequestTopic(name=name)])


def test_reauthentication_happens_before_expiry_and_loses_no_requests() -> None:
    """KIP-368."""

    async def scenario(fake: FakeCluster, connection: Connection, clock: ManualClock) -> None:
        before = [connection.start(metadata_request(f"before-{number}")) for number in range(3)]
        clock.time_ms += LIFETIME_MS + 1
        after = [connection.start(metadata_request(f"after-{number}")) for number in range(5)]
        assert connection.in_flight == 8
        assert not connection.is_writable
        responses = [(await response).topics[0].name for response in (*before, *after)]
        assert responses == [*(f"before-{number}" for number in range(3)), *(f"after-{number}" for number in range(5))]
        assert connection.is_writable
        sent = [request.api for _, request in fake.requests]
        assert sent[-10:] == [*[METADATA] * 2, SASL_HANDSHAKE, *[SASL_AUTHENTICATE] * 2, *[METADATA] * 5]

    assert len(on_connection(scenario).succeeded) == 2


def test_reauthentication_starts_between_80_and_96_percent_of_the_session() -> None:
    async def scenario(fake: FakeCluster, connection: Connection, clock: ManualClock) -> None:
        clock.time_ms += int(LIFETIME_MS * 0.8)
        await connection.call(metadata_request("early"))
        assert len(fake.requests_of(SASL_HANDSHAKE)) == 1
        clock.time_ms += int(LIFETIME_MS * 0.16)
        await connection.call(metadata_request("in time"))
        await connection.call(metadata_request("behind it"))
        assert len(fake.requests_of(SASL_HANDSHAKE)) == 2

    on_connection(scenario)


def test_an_idle_connection_is_not_reauthenticated() -> None:
    async def scenario(fake: FakeCluster, connection: Connection, clock: ManualClock) -> None:
        clock.time_ms += 100 * LIFETIME_MS
        fake.brokers[1].logins[0].is_expired = True
        assert (await connection.call(metadata_request("late"))).topics
        assert len(fake.requests_of(SASL_HANDSHAKE)) == 2

    on_connection(scenario)


@pytest.mark.parametrize("lifetime_ms", [1, 200, 1000])
def test_a_very_short_session_is_renewed_once_a_second_without_losing_requests(lifetime_ms: int) -> None:
    async def scenario(fake: FakeCluster, connection: Connection, clock: ManualClock) -> None:
        for number in range(3):
            begun = clock.time_ms
            clock.time_ms += lifetime_ms
            assert (await connection.call(metadata_request(str(number)))).topics
            # Kafka rejects a re-authentication within one second of the previous one.
            assert clock.time_ms - begun >= 1000

    on_connection(scenario, lifetime_ms=lifetime_ms)


def test_a_failed_reauthentication_fails_all_pending_requests() -> None:
    async def scenario(fake: FakeCluster, connection: Connection, clock: ManualClock) -> None:
        assert fake.logins is not None
        fake.logins.passwords = {"alice": "changed"}
        clock.time_ms += LIFETIME_MS
        responses = [connection.start(metadata_request("a")), connection.start(metadata_request("b"))]
        for response in responses:
            with pytest.raises(AuthenticationError, match="re-authentication failed: the broker did not accept"):
                await response
        assert not connection.is_open
        with pytest.raises(AuthenticationError):
            connection.start(metadata_request("c"))

    on_connection(scenario)


def test_a_connection_lost_during_reauthentication_fails_like_any_other() -> None:
    async def scenario(fake: FakeCluster, connection: Connection, clock: ManualClock) -> None:
        fake.script(SASL_HANDSHAKE, InjectedFault.CLOSE)
        clock.time_ms += LIFETIME_MS
        with pytest.raises(ClientError, match=r"Metadata v\d+ got no response") as lost:
            await connection.call(metadata_request("a"))
        assert lost.value.code is ErrorCode.NETWORK_EXCEPTION

    on_connection(scenario)


class Flaky(PasswordCredentials):
    """Credentials that fail `failures` times, as if the token server were unavailable."""

    def __init__(self) -> None:
        super().__init__("PLAIN", "alice", "s3cret")
        self.failures = 0

    async def begin(self) -> Exchange:
        if self.failures:
            self.failures -= 1
            raise ClientError(ErrorCode.NETWORK_EXCEPTION, "no token server")
        return await super().begin()


def test_fetching_a_token_is_retried_until_the_session_expires() -> None:
    credentials = Flaky()

    async def scenario(fake: FakeCluster, connection: Connection, clock: ManualClock) -> None:
        credentials.failures = 1
        clock.time_ms += int(LIFETIME_MS * 0.96)
        await connection.call(metadata_request("goes on"))
        await asyncio.sleep(0)
        assert credentials.failures == 0
        clock.time_ms += 1100
        await connection.call(metadata_request("goes on"))
        await connection.call(metadata_request("renewed"))
        assert len(fake.requests_of(SASL_HANDSHAKE)) == 2
        credentials.failures = 1
        clock.time_ms += LIFETIME_MS
        with pytest.raises(ClientError, match="re-authentication failed: no token server") as lost:
            await connection.call(metadata_request("too late"))
        # The error is retriable, because another connection or a later attempt may succeed.
        assert lost.value.code is ErrorCode.NETWORK_EXCEPTION

    on_connection(scenario, credentials)


# Authentication failures in background tasks.


def quick(fake: FakeCluster) -> dict[str, Any]:
    return {
        "bootstrap.servers": fake.bootstrap_servers,
        "security.protocol": "SASL_PLAINTEXT",
        "sasl.mechanism": "PLAIN",
        "retry.backoff.ms": 1,
        "retry.backoff.max.ms": 2,
        **ALICE,
    }


def test_records_fail_immediately_if_authentication_with_the_leader_fails() -> None:
    async def main() -> None:
        logins = FakeLogins(dict(PASSWORDS))
        async with FakeCluster(2, logins=logins) as fake, asyncio.timeout(10):
            fake.add_topic("orders", 2)
            async with Producer(quick(fake), linger_ms=0) as producer:
                known = await producer.partitions_for("orders")
                connected_id = next(
                    node_id
                    for node_id, broker in fake.brokers.items()
                    if any(login.is_authenticated for login in broker.logins)
                )
                connected, unconnected = sorted(
                    known.partitions, key=lambda number: known.partitions[number].leader_id != connected_id
                )
                logins.passwords["alice"] = "changed"
                assert (await producer.send_and_wait("orders", b"a", partition=connected)).offset == 0
                with pytest.raises(AuthenticationError, match="check user and password"):
                    await producer.send_and_wait("orders", b"b", partition=unconnected)
                logins.passwords["alice"] = "s3cret"
                assert (await producer.send_and_wait("orders", b"c", partition=unconnected)).offset == 0

    asyncio.run(main())


@pytest.mark.parametrize("group", ["", "billing"])
def test_poll_raises_an_authentication_error_and_recovers_once_it_is_fixed(group: str) -> None:
    async def main() -> None:
        logins = FakeLogins({"alice": "changed"})
        async with FakeCluster(logins=logins) as fake, asyncio.timeout(10):
            topic = fake.add_topic("orders")
            async with Consumer(quick(fake), group_id=group, auto_offset_reset="earliest") as consumer:
                if group:
                    consumer.subscribe(["orders"])
                else:
                    consumer.assign([TopicPartition("orders", 0)])
                for _ in range(2):
                    with pytest.raises(AuthenticationError, match="check user and password"):
                        await consumer.poll(10_000)
                logins.passwords["alice"] = "s3cret"
                async with Producer(quick(fake)) as producer:
                    await producer.send_and_wait("orders", b"a")
                records = []
                while not records:
                    try:
                        records = await consumer.poll(10_000)
                    except AuthenticationError:
                        # This error is from an attempt made before the password was fixed.
                        pass
                assert [record.value for record in records] == [b"a"]
                assert topic.logs[0].end == 1

    asyncio.run(main())


def test_credentials_can_use_librdkafka_key_names() -> None:
    config = client_config(
        {
            "metadata.broker.list": "a:1",
            "sasl.mechanisms": "OAUTHBEARER",
            "sasl.oauthbearer.method": "oidc",
            "sasl.oauthbearer.client.id": "me",
            "sasl.oauthbearer.client.secret": "s3cret",
            "sasl.oauthbearer.token.endpoint.url": "https://example.com/token",
        }
    )
    assert credentials_of(config, 1000, SystemClock()).mechanism == "OAUTHBEARER"
    assert "s3cret" not in repr(config)
