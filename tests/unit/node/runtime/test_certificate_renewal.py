"""Certificates as issuers write and renew them. A node never changes to one that its peers would refuse."""

import logging
from datetime import UTC, datetime, timedelta

import pytest
from cryptography import x509
from cryptography.x509.oid import ExtendedKeyUsageOID

from cli.nodes.config_check import check_settings
from cluster.config.node import node_config
from cluster.config.properties import BrokerProperties
from cluster.metadata.image import MetadataImage
from cluster.net.certificates import RenewableCertificates
from cluster.net.identity import CertificateExpiry, most_urgent
from cluster.net.tls_client import https_context
from cluster.net.tls_port import TlsPorts
from node.registry.server import tls_context
from node.runtime.node_auth import NodeAuth
from node.runtime.serving import read_settings
from tests.unit.cluster.security.certificate_authority import Authority, shake_hands

AUTHORITY = Authority(days=(-100, 1000))
#: The arguments of certificates that nodes refuse, with the cure, and whether a listener for clients takes them.
FLAWS = {
    "server-only": ({"usages": [ExtendedKeyUsageOID.SERVER_AUTH]}, "includes clientAuth", True),
    "client-only": ({"usages": [ExtendedKeyUsageOID.CLIENT_AUTH]}, "includes serverAuth", False),
    "other-host": ({"hosts": ["other.test"]}, "alternative name 127.0.0.1", True),
    "other-ca": ({"authority": Authority("other")}, "add its CA to the trust store", True),
    "expired": ({"days": (-2, -1)}, "renew it", False),
    "early": ({"days": (1, 2)}, "wait, or correct the clock", False),
}


class Node:
    """The files and the settings of a node with SSL on all its ports."""

    def __init__(self, directory):
        self.key_store, self.trust_store = directory / "node.pem", directory / "ca.pem"
        self.trust_store.write_bytes(AUTHORITY.pem)
        self.first = self.issue()
        self.values = {
            "log.dirs": str(directory),
            "listeners": "SSL://127.0.0.1:1,CONTROLLER://127.0.0.1:2",
            "listener.security.protocol.map": "SSL:SSL,CONTROLLER:SSL",
            "inter.broker.listener.name": "SSL",
            "ssl.keystore.location": str(self.key_store),
            "ssl.truststore.location": str(self.trust_store),
        }
        self.config = node_config(BrokerProperties.of(self.values))
        self.stores = self.config.broker_link.tls.stores

    def issue(self, authority=AUTHORITY, **arguments):
        issued = authority.issue("node", **arguments)
        (new := self.key_store.with_suffix(".new")).write_bytes(issued.pem())
        new.replace(self.key_store)
        return issued.certificate

    def check(self, **values):
        return check_settings(
            read_settings(None, [f"{key}={each}" for key, each in (self.values | values).items()], {})
        )


@pytest.fixture
def node(tmp_path):
    return Node(tmp_path)


def in_use(source):
    return x509.load_pem_x509_certificate(source.current().chain)


@pytest.mark.long
@pytest.mark.parametrize("role", ["broker", "controller"])
@pytest.mark.parametrize("flaw", FLAWS)
def test_a_renewal_that_nodes_would_refuse_is_not_loaded(node, role, flaw, caplog):
    arguments, cure, _ = FLAWS[flaw]
    source = NodeAuth(node.config, role, MetadataImage).inbound_certificates
    node.issue(**arguments)
    assert in_use(source) == node.first
    assert cure in caplog.text
    renewed = node.issue(usages=[ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH])
    assert in_use(source) == renewed


@pytest.mark.long
@pytest.mark.parametrize("flaw", FLAWS)
def test_ports_for_clients_take_what_clients_may_accept_unless_nodes_use_them_too(node, flaw):
    arguments, _, is_taken = FLAWS[flaw]
    ports = TlsPorts(NodeAuth(node.config, "broker", MetadataImage).inbound_certificates)
    ports(node.config.inter_broker_listener, nodes=object())
    assert ports.sources() == []
    ports(node.config.inter_broker_listener)
    renewed = node.issue(**arguments)
    assert [in_use(source) for source in ports.sources()] == [renewed if is_taken else node.first]


@pytest.mark.long
@pytest.mark.parametrize("flaw", FLAWS)
def test_config_check_objects_to_what_a_node_would_refuse_from_itself(node, flaw):
    errors, lines = node.check()
    assert (errors, [line for line in lines if line.startswith("warning")]) == ([], [])
    arguments, cure, _ = FLAWS[flaw]
    node.issue(**arguments)
    [error], _ = node.check()
    assert cure in error


def test_a_broker_that_only_other_nodes_trust_is_warned_of_and_still_gets_its_renewals(node):
    node.issue(Authority("own"))
    values = {"process.roles": "broker", "listeners": "SSL://127.0.0.1:1", "controller.quorum.voters": "9@127.0.0.1:2"}
    errors, lines = node.check(**values)
    assert errors == []
    assert "add its CA to the trust store" in lines[-1]
    source = NodeAuth(
        node_config(BrokerProperties.of(node.values | values)), "broker", MetadataImage
    ).inbound_certificates
    renewed = node.issue(Authority("own"))
    assert in_use(source) == renewed


@pytest.mark.long
def test_a_renewal_that_was_early_is_loaded_once_it_is_valid(node, caplog):
    now = datetime.now(UTC) - timedelta(hours=1)
    source = RenewableCertificates(node.stores, 1, lambda: now)
    renewed = node.issue(days=(0, 90))
    for _ in range(59):
        now += timedelta(minutes=1)
        assert in_use(source) == node.first
    now += timedelta(minutes=2)
    assert in_use(source) == renewed
    assert [record.levelno for record in caplog.records].count(logging.ERROR) == 1


def test_the_registry_presents_a_renewed_certificate_also_without_a_server_name(node):
    server, client = tls_context(node.stores), https_context(str(node.trust_store))
    shake_hands(client, server)
    for host in ("registry.test", "127.0.0.2"):
        node.issue(hosts=[host])
        assert shake_hands(client, server, host) is None


@pytest.mark.parametrize(
    ("days", "is_due"), [((0, 6), False), ((-4, 2), False), ((-5, 1), True), ((-60, 30), False), ((-70, 20), True)]
)
def test_only_the_last_quarter_of_the_own_certificate_causes_a_warning(node, days, is_due, caplog):
    node.trust_store.write_bytes(Authority("expired", days=(-2, -1)).pem + AUTHORITY.pem)
    node.issue(days=days)
    RenewableCertificates(node.stores, 1).current()
    assert [record.levelname for record in caplog.records] == ["WARNING"] * is_due


def test_a_fresh_short_certificate_does_not_hide_an_overdue_one():
    short, overdue = CertificateExpiry(60, "short", 45), CertificateExpiry(100, "overdue", 10)
    assert [most_urgent([overdue, short], now_ms) for now_ms in (0, 20, 50)] == [short, overdue, short]
