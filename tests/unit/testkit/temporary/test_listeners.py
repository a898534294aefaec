"""Options and settings with which a test cluster cannot work are refused before a node starts."""

import pytest
from click.testing import CliRunner

from blumfeld.testing import Cluster, local_cluster
from cli.run.command import run
from testkit.local.cluster import ClusterError, create
from testkit.temporary.listeners import check_own_access, secure_listeners

AUTHORIZER = {"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"}
SCRAM = {"sasl.enabled.mechanisms": "SCRAM-SHA-256"}
CONTROLLER = "CONTROLLER://127.0.0.1:19192"


def check(directory, settings, *, is_secure):
    cluster = create(directory, 1, 19092, "ahjGwp6QSMyYBtzXS4iAXg", {} if is_secure else settings)
    if is_secure:
        secure_listeners(cluster, settings)
    check_own_access(cluster, is_secure=is_secure)


@pytest.mark.parametrize(
    ("is_secure", "settings", "text"),
    [
        (False, SCRAM | {"listeners": f"SASL_PLAINTEXT://127.0.0.1:19092,{CONTROLLER}"}, "use --secure"),
        (False, {"listeners": f"PLAINTEXT://127.0.0.1:9092,{CONTROLLER}"}, "port 19092"),
        (False, {"max.connections": "0"}, "max.connections"),
        (False, {"max.connection.creation.rate": "0"}, "max.connection.creation.rate"),
        (True, {"listener.name.sasl_ssl.max.connections": "0"}, "max.connections"),
        (True, {"listener.name.sasl_ssl.max.connection.creation.rate": "0"}, "max.connection.creation.rate"),
        (True, SCRAM, "SCRAM-SHA-512"),
        (True, {"listener.name.sasl_ssl.sasl.enabled.mechanisms": "SCRAM-SHA-256"}, "SCRAM-SHA-512"),
        (True, {"super.users": "User:other"}, "super.users"),
        (True, {"authorizer.class.name": ""}, "authorizer"),
        (True, {"listener.name.sasl_ssl.ssl.client.auth": "required"}, "no certificate"),
        (True, {"listener.name.ssl.ssl.truststore.location": "ca.pem"}, "own certificates"),
        (True, {"blumfeld.first.users": ""}, "sets blumfeld.first.users"),
    ],
)
def test_settings_that_lock_out_the_tools_are_refused(tmp_path, is_secure, settings, text):
    with pytest.raises(ClusterError, match=text):
        check(tmp_path, settings, is_secure=is_secure)


@pytest.mark.parametrize(
    ("is_secure", "settings"),
    [
        # Such a cluster starts, and lets a test see how its application handles denials.
        (False, AUTHORIZER),
        (False, AUTHORIZER | {"super.users": "User:ANONYMOUS"}),
        (False, AUTHORIZER | {"allow.everyone.if.no.acl.found": "true"}),
        (False, AUTHORIZER | SCRAM | {"listeners": f"PLAINTEXT://:19092,SASL_PLAINTEXT://:9094,{CONTROLLER}"}),
        (True, {"listener.name.ssl.max.connections": "0"}),
        (True, {"super.users": "User:admin;User:other", "sasl.enabled.mechanisms": "SCRAM-SHA-512"}),
    ],
)
def test_other_security_settings_are_accepted(tmp_path, is_secure, settings):
    check(tmp_path, settings, is_secure=is_secure)


@pytest.mark.parametrize(
    ("options", "text"),
    [
        ("--secure --faults", "cannot read TLS"),
        ("--secure --chaos", "cannot read TLS"),
        ("--user shop", "--user needs --secure"),
        ("--secure --write orders", "--write needs --secure and --user"),
        ("--secure --mutual-tls", "--mutual-tls needs --secure and --user"),
        ("--secure --user ../shop", "cannot be the name"),
        ("--secure --user shop --read a,b", "name each topic separately"),
    ],
)
def test_run_refuses_options_that_cannot_work(options, text):
    result = CliRunner().invoke(run, [*options.split(), "--", "true"])
    assert (result.exit_code, text in result.stderr) == (2, True), result.stderr


def test_the_library_refuses_faults_with_tls_and_users_without_it():
    with pytest.raises(ClusterError, match="cannot read TLS"), local_cluster(faults=True, secure=True):
        pass
    with pytest.raises(ClusterError, match="secure=True"):
        Cluster("127.0.0.1:1").create_user("shop")
