"""A deleted user does not stay connected, and another local account cannot use a secured node's controller."""

import os
import subprocess
import sys

import pytest

from client.security.mechanisms import SaltedPasswords, ScramExchange
from cluster.net.grpc_net import PEER_KEY
from cluster.security.scram import ScramMechanism
from cluster.wire.messages.metadata import MetadataRequest
from cluster.wire.messages.sasl import SaslAuthenticateRequest, SaslHandshakeRequest
from testkit.local.cluster import CONTROLLER_PORT_OFFSET, HOST
from tests.e2e.harness import blumfeld
from tests.e2e.raw import Raw
from tests.e2e.security.secured import secured_cluster
from tests.unit.cluster.net.declared_calls import DECLARED

MECHANISM = ScramMechanism.SCRAM_SHA_512
#: Prints the status of each call, as the account in the first argument.
CALLER = f"""
import os, sys, grpc
os.setuid(int(sys.argv[1]))
with grpc.insecure_channel(sys.argv[2], [("grpc.enable_http_proxy", 0)]) as channel:
    for method in sys.argv[3:]:
        call = channel.unary_stream("/" + method)(b"", metadata=[({PEER_KEY!r}, "broker-2")], timeout=1)
        print(call.code().name)
"""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    listeners = {"PLAINTEXT": "PLAINTEXT", "LOGIN": "SASL_PLAINTEXT"}
    settings = {"sasl.enabled.mechanisms": ",".join(each.sasl_name for each in ScramMechanism)}
    with secured_cluster(tmp_path_factory.mktemp("closed"), listeners, settings, nodes=1) as cluster:
        yield cluster


def log_in(cluster, user):
    blumfeld("user", "create", user, "--password", "secret", "-b", cluster.bootstrap)
    raw = Raw(cluster.ports("LOGIN")[0])
    raw.ask(SaslHandshakeRequest(mechanism=MECHANISM.sasl_name), 1)
    exchange = ScramExchange(MECHANISM, user, SaltedPasswords(MECHANISM, "secret"), "nonce")
    token = exchange.first
    while token is not None:
        token = exchange.reply(bytes(raw.ask(SaslAuthenticateRequest(auth_bytes=token), 1).auth_bytes))
    return raw


def test_deleting_a_user_closes_its_connections_and_a_new_password_closes_none(cluster):
    with log_in(cluster, "ann") as ann, log_in(cluster, "bob") as bob:
        blumfeld("user", "create", "ann", "--password", "another", "-b", cluster.bootstrap)
        assert bob.ask(MetadataRequest(topics=[]), 9).brokers
        blumfeld("user", "delete", "bob", "-b", cluster.bootstrap)
        assert bob.closes()
        assert ann.ask(MetadataRequest(topics=[]), 9).brokers


@pytest.mark.parametrize("mechanism", ScramMechanism)
def test_a_user_that_deletes_itself_keeps_no_credential(cluster, mechanism):
    blumfeld("user", "create", "carol", "--password", "secret", "-b", cluster.bootstrap)
    login = {"mechanism": mechanism.sasl_name, "username": "carol", "password": "secret"}
    options = ["-Xsecurity.protocol=SASL_PLAINTEXT", *(f"-Xsasl.{key}={value}" for key, value in login.items())]
    # The broker may close the connection before it responds.
    blumfeld("user", "delete", "carol", "-b", f"{HOST}:{cluster.ports('LOGIN')[0]}", *options, check=False)
    assert "carol" not in blumfeld("user", "list", "-b", cluster.bootstrap).stdout


@pytest.mark.skipif(sys.platform != "linux" or os.geteuid() != 0, reason="only root on Linux can be another account")
def test_the_controller_serves_its_own_account_and_no_other(cluster):
    def statuses(account):
        address = f"{HOST}:{cluster.node(1).port + CONTROLLER_PORT_OFFSET}"
        command = [sys.executable, "-c", CALLER, str(account), address, *DECLARED]
        return set(subprocess.run(command, capture_output=True, text=True, check=True, timeout=60).stdout.split())

    assert statuses(4321) == {"UNAUTHENTICATED"}
    assert "OK" in statuses(0)
