"""A node accepts no clients until it has loaded the JWKS for OAUTHBEARER."""

import json
import socket
import subprocess
import sys

import pytest
from confluent_kafka.admin import AdminClient

from testkit.local.free_ports import free_ports
from tests.e2e.harness import wait_for
from tests.e2e.security.token_issuer import AUDIENCE, ISSUER, TokenIssuer

pytestmark = pytest.mark.release


def test_listeners_open_when_the_keys_are_read(tmp_path):
    port, keys, log = free_ports(2), tmp_path / "keys.json", tmp_path / "node.log"
    settings = (
        f"log.dir={tmp_path / 'data'}",
        f"listeners=SASL_PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{port + 1}",
        "sasl.enabled.mechanisms=OAUTHBEARER",
        f"sasl.oauthbearer.jwks.endpoint.url={keys.as_uri()}",
        f"sasl.oauthbearer.expected.audience={AUDIENCE}",
        f"sasl.oauthbearer.expected.issuer={ISSUER}",
    )
    command = [sys.executable, "-m", "blumfeld", "serve", "--no-environment", *(f"--set={each}" for each in settings)]
    with TokenIssuer() as issuer, log.open("w") as output, subprocess.Popen(command, stderr=output) as node:
        try:
            wait_for(
                lambda: log.read_text().count("OAUTHBEARER authentication is not possible yet") > 3 or None,
                "four attempts",
            )
            with pytest.raises(ConnectionRefusedError):
                socket.create_connection(("127.0.0.1", port))
            keys.write_text(json.dumps({"keys": [issuer.public_key]}))
            admin = AdminClient(
                {
                    "bootstrap.servers": f"127.0.0.1:{port}",
                    "security.protocol": "SASL_PLAINTEXT",
                    "sasl.mechanism": "OAUTHBEARER",
                    "oauth_cb": lambda _: (issuer.token("alice"), 2**32),
                    "log_level": 0,
                }
            )
            assert list(admin.list_topics(timeout=30).brokers) == [1]
            assert "login failed" not in log.read_text()
        finally:
            node.terminate()
