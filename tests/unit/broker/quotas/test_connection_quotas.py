"""Limits on the number and the creation rate of connections."""

import pytest

from broker.quotas.client_quotas import ClientQuotas
from broker.quotas.connection_quotas import ConnectionQuotas, ConnectionSource
from cluster.config.connection_overrides import connection_overrides
from cluster.config.properties import BrokerProperties
from cluster.config.values import ConfigError
from cluster.security.quotas import QuotaEntity, QuotaPart

HERE, THERE = ConnectionSource("PLAINTEXT", "10.0.0.1"), ConnectionSource("PLAINTEXT", "10.0.0.2")
ELSEWHERE = ConnectionSource("SSL", "10.0.0.3")


def _connection_quotas(client_quotas: ClientQuotas | None = None, **settings: str) -> ConnectionQuotas:
    """Return quotas for `settings`, in whose keys underscores stand for dots."""
    given = {key.replace("_", "."): value for key, value in settings.items()}
    return ConnectionQuotas(BrokerProperties.of(given), client_quotas or ClientQuotas(), sockets_max=100)


def _come(admission: ConnectionQuotas, visitor: ConnectionSource, now_ms: int = 0) -> bool:
    may = not admission.rejection_reason(visitor, now_ms)
    if may:
        admission.add(visitor, now_ms)
    return may


def test_connections_per_address_are_limited_with_overrides():
    admission = _connection_quotas(max_connections_per_ip="1", max_connections_per_ip_overrides="10.0.0.2:2")
    assert [_come(admission, HERE), _come(admission, HERE)] == [True, False]
    assert [_come(admission, THERE) for _ in range(3)] == [True, True, False]
    admission.remove(HERE)
    assert _come(admission, HERE)


def test_listener_limits_apply_in_addition_to_broker_limits():
    admission = _connection_quotas(max_connections="3", listener_name_ssl_max_connections="1")
    assert [_come(admission, ELSEWHERE) for _ in range(2)] == [True, False]
    assert [_come(admission, HERE) for _ in range(3)] == [True, True, False]
    assert "3 connections are open" in admission.rejection_reason(HERE, 0)


@pytest.mark.parametrize(
    ("settings", "waits"),
    [
        ({"max_connections": "1"}, True),
        ({"listener_name_plaintext_max_connections": "1"}, True),
        ({"max_connection_creation_rate": "1"}, True),
        ({"max_connections_per_ip": "1"}, False),
        ({"max_connections": "1", "max_connections_per_ip": "1"}, False),
        pytest.param({}, False, id="no file descriptors"),
    ],
)
def test_a_client_waits_only_at_limits_of_the_broker_or_the_listener(settings, waits):
    admission = _connection_quotas(**settings)
    assert not admission.must_wait(HERE, 0)
    while _come(admission, HERE):
        pass
    assert admission.must_wait(HERE, 0) == waits


def test_the_system_socket_limit_applies_regardless_of_config():
    admission = _connection_quotas()
    assert sum(_come(admission, HERE) for _ in range(200)) == 100


def test_the_creation_rate_is_enforced_after_a_one_second_burst():
    admission = _connection_quotas(max_connection_creation_rate="10")
    assert sum(_come(admission, HERE, now_ms) for now_ms in range(0, 5000, 10)) == pytest.approx(60, abs=1)


def test_an_address_can_have_its_own_rate_including_zero():
    client_quotas = ClientQuotas()
    rates = {HERE.host: 2.0, THERE.host: 0.0}
    client_quotas.follow(
        {
            QuotaEntity(parts=(QuotaPart(kind="ip", name=host),)): {"connection_creation_rate": rate}
            for host, rate in rates.items()
        }
    )
    admission = _connection_quotas(client_quotas)
    assert [_come(admission, HERE) for _ in range(4)] == [True, True, True, False]
    assert not _come(admission, THERE)
    assert _come(admission, ELSEWHERE)


def test_per_address_overrides_are_parsed_or_rejected():
    assert connection_overrides("a:1, [::1]:2 ,") == {"a": 1, "::1": 2}
    for text in ("a", "a:", ":1", "a:x", "a:-1"):
        with pytest.raises(ConfigError, match="not address:number"):
            connection_overrides(text)
