"""Each TLS context trusts exactly its trust store, and not the system's CAs besides."""

import asyncio
import ssl

import pytest

from client.config import client_config
from client.security.tls import make_context
from cluster.config.node import node_config
from cluster.config.properties import BrokerProperties
from cluster.net.certificates import RenewableCertificates
from cluster.net.node_tls import NodeTls
from cluster.net.tls_client import https_context
from cluster.net.tls_port import TlsPort
from tests.unit.cluster.security.certificate_authority import Authority

OWN, SYSTEM = Authority("own"), Authority("system")


def node(store, client_auth="required"):
    issued = OWN.issue("broker", hosts=("127.0.0.1",))
    values = {
        "listeners": "SSL://127.0.0.1:1,CONTROLLER://127.0.0.1:2",
        "listener.security.protocol.map": "SSL:SSL,CONTROLLER:SSL",
        "inter.broker.listener.name": "SSL",
        "ssl.client.auth": client_auth,
        "ssl.keystore.key": issued.key_pem().decode(),
        "ssl.keystore.certificate.chain": issued.chain.decode(),
        "ssl.truststore.location": str(store),
    }
    return node_config(BrokerProperties.of(values))


def of_listener(config):
    settings = config.listeners[0].tls
    return asyncio.run(TlsPort("SSL", "SSL", settings, RenewableCertificates(settings.stores, None))._context.renewed())


def of_client(key, value):
    return make_context(client_config({"bootstrap.servers": "localhost:1", "security.protocol": "SSL", key: value}))


CONTEXTS = {
    "a listener that requires certificates": lambda store: of_listener(node(store)),
    "a listener that requests certificates": lambda store: of_listener(node(store, "requested")),
    "a called broker": lambda store: asyncio.run(NodeTls(node(store).broker_link, 1)._server.renewed()),
    "a called controller": lambda store: asyncio.run(NodeTls(node(store).controller_link, 1)._server.renewed()),
    "a calling node": lambda store: asyncio.run(NodeTls(node(store).broker_link, 1).client_context()),
    "a client with a file": lambda store: of_client("ssl.truststore.location", str(store)),
    "a client with a text": lambda store: of_client("ssl.truststore.certificates", store.read_text()),
    "an HTTPS client": lambda store: https_context(str(store)),
}


def trusted(context):
    assert context.verify_mode is not ssl.CERT_NONE
    return [ssl.DER_cert_to_PEM_cert(each).encode() for each in context.get_ca_certs(binary_form=True)]


@pytest.mark.parametrize("make", CONTEXTS.values(), ids=CONTEXTS)
def test_a_context_trusts_only_its_store(tmp_path, monkeypatch, make):
    (tmp_path / "own.pem").write_bytes(OWN.pem)
    (tmp_path / "system.pem").write_bytes(SYSTEM.pem)
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "system.pem"))
    assert trusted(https_context()) == [SYSTEM.pem]
    assert trusted(make(tmp_path / "own.pem")) == [OWN.pem]
