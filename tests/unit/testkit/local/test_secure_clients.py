"""Tests for the files that `blumfeld up --secure` creates: permissions, client configs and password cleanup."""

import json
import os
import stat

import pytest
from click.testing import CliRunner

from cli.options import read_client_file
from cli.topic.command import topic
from client.config import client_config
from client.security.login import credentials_of
from client.security.tls import ClientTls
from cluster.config.properties import BrokerProperties
from cluster.host.clock import SystemClock
from cluster.security.initial_users import parse_initial_users
from node.runtime import node_lock
from testkit.local.cluster import ClusterError, create, load
from testkit.local.secure_clients import check_secure_allowed, on_bootstrapped, rewrite_client_files, secure_clients
from tools.local_cluster import find_temporary_cluster

CLUSTER_ID = "ahjGwp6QSMyYBtzXS4iAXg"


@pytest.fixture
def lab(tmp_path):
    cluster = create(tmp_path / "lab", 2, 19092, CLUSTER_ID, {"num.partitions": "6"})
    secure_clients(cluster, {"num.partitions": "6"})
    return cluster


def password_of(lab):
    return json.loads((lab.directory / "client.json").read_text())["sasl.password"]


def files_with(lab, text):
    return {path.name for path in lab.directory.rglob("*") if path.is_file() and text in path.read_text()}


def test_the_only_client_listener_uses_sasl_over_tls(lab):
    for node in lab.nodes:
        (listener,) = node.config().listeners
        assert listener.advertised.security_protocol == "SASL_SSL"
        assert listener.tls is not None
        properties = BrokerProperties.of(node.settings())
        assert properties.integer("num.partitions") == 6
        (user,) = parse_initial_users(properties.string("blumfeld.first.users"), lambda: b"salt")
        assert f"User:{user.name}" in properties.list("super.users")


def test_the_password_is_owner_only_and_removed_from_node_configs_after_bootstrap(lab):
    password = password_of(lab)
    own = {"client.properties", "librdkafka.conf", "client.json", "registry-client.properties"}
    assert files_with(lab, password) == {*own, "server.properties"}
    for path in lab.directory.rglob("*"):
        if path.is_file() and password in path.read_text():
            assert stat.S_IMODE(path.stat().st_mode) == 0o600, path
    on_bootstrapped(lab)
    assert files_with(lab, password) == own
    assert load(lab.directory).node(1).config().listeners


def test_all_client_config_formats_agree_after_the_cluster_is_moved(lab):
    password = password_of(lab)
    moved = lab.directory.rename(lab.directory.with_name("moved"))
    java = client_config(read_client_file(moved / "client.properties"))
    reported = rewrite_client_files(load(moved))
    lines = dict(line.split("=", 1) for line in (moved / "librdkafka.conf").read_text().splitlines())
    assert lines == json.loads((moved / "client.json").read_text()) == reported
    assert reported["ssl.ca.location"] == str(moved / "ca.pem")
    assert reported["sasl.password"] == password
    for config in (java, client_config(reported)):
        assert credentials_of(config, 1000, SystemClock()).mechanism == "SCRAM-SHA-512"
        assert ClientTls(config).context().get_ca_certs()


def test_a_cluster_that_cannot_be_secured_is_left_unchanged(tmp_path):
    with pytest.raises(ClusterError, match="--secure sets listeners"):
        check_secure_allowed(tmp_path / "new", {"listeners": "PLAINTEXT://:1"})
    create(tmp_path / "lab", 1, 19092, CLUSTER_ID, {})
    with pytest.raises(ClusterError, match="a cluster without users"):
        check_secure_allowed(tmp_path / "lab", {})
    assert not (tmp_path / "new").exists()


def refusal(*arguments):
    """Run `topic list` without a running server and return its stderr. The config is read before connecting."""
    return CliRunner().invoke(topic, ["list", *arguments], env={"KAFKA_BOOTSTRAP_SERVERS": None}).stderr


def test_commands_read_the_client_config_from_the_cluster_directory(lab):
    file = lab.directory / "client.properties"
    file.write_text("security.protocol=SSL\nssl.truststore.location=/no/such\n")
    assert "/no/such cannot be read" in refusal("--dir", str(lab.directory))
    other = lab.directory / "other.properties"
    other.write_text("security.protocol=SSL\nssl.truststore.location=/nor/this\n")
    assert "/nor/this cannot be read" in refusal("--dir", str(lab.directory), "-F", str(other))


def test_a_temporary_cluster_is_found_by_its_address_while_it_runs(lab, tmp_path, request):
    directory = lab.directory.rename(tmp_path / "blumfeld-abc")
    assert find_temporary_cluster("127.0.0.1:19092", tmp_path, os.getuid()) is None
    lock = node_lock.take(directory / "node-1/data")
    request.addfinalizer(lambda: os.close(lock))
    assert find_temporary_cluster("127.0.0.1:19092", tmp_path, os.getuid()) == directory
    assert find_temporary_cluster("127.0.0.1:19094", tmp_path, os.getuid()) is None
    assert find_temporary_cluster("127.0.0.1:19092", tmp_path, os.getuid() + 1) is None, "it is somebody else's"
