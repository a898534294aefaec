"""A command acts on the cluster that the command line or a named file names, or on none."""

import json

import pytest
from click.testing import CliRunner

from cli.main import main
from client.client_file import SERVERS_VARIABLE, URL_VARIABLE
from cluster.records.record import NewRecord, build_batch

#: Nothing listens there.
OTHER = "127.0.0.1:1"


@pytest.fixture
def file(fake, tmp_path):
    def write(*lines):
        (path := tmp_path / "client.properties").write_text(
            "\n".join([f"bootstrap.servers={fake.bootstrap_servers}", *lines])
        )
        return str(path)

    fake.add_topic("orders").logs[0].append(build_batch([NewRecord(None, b"one", 1, ())]))
    return write


def blumfeld(*arguments, given="", **variables):
    return CliRunner().invoke(
        main, arguments, input=given, env={SERVERS_VARIABLE: None, URL_VARIABLE: None} | variables
    )


def test_a_read_follows_the_file_and_warns_of_the_variable(file):
    result = blumfeld("topic", "list", "--format", "kafka", "-F", file(), **{SERVERS_VARIABLE: OTHER})
    assert (result.stdout, SERVERS_VARIABLE in result.stderr) == ("orders\n", True)


def test_a_change_is_refused_until_b_chooses_between_the_file_and_the_variable(fake, file):
    line, variables = ("topic", "delete", "orders", "-F", file()), {SERVERS_VARIABLE: OTHER}
    assert (blumfeld(*line, **variables).exit_code, "orders" in fake.topics) == (2, True)
    assert (blumfeld(*line, "-b", fake.bootstrap_servers, **variables).exit_code, fake.topics) == (0, {})


def test_other_addresses_of_the_same_cluster_are_no_conflict(fake, file):
    first, _, others = fake.bootstrap_servers.partition(",")
    result = blumfeld(
        "topic", "delete", "orders", "-F", file(f"bootstrap.servers={first}"), **{SERVERS_VARIABLE: others}
    )
    assert (result.exit_code, result.stderr) == (0, "")


def test_a_schema_change_refuses_the_variables_registry_for_named_brokers(fake):
    line = ("schema", "delete", "a-value", "-b", fake.bootstrap_servers)
    result = blumfeld(*line, **{URL_VARIABLE: f"http://{OTHER}"})
    assert (result.exit_code, "name the registry with --registry" in result.stderr) == (2, True)


def test_the_registry_of_the_file_beats_the_variable(file):
    named = file("schema.registry.url=http://127.0.0.1:2")
    variables = {URL_VARIABLE: f"http://{OTHER}"}
    assert "127.0.0.1:2" in blumfeld("schema", "list", "-F", named, **variables).stderr
    assert "nothing was changed" in blumfeld("schema", "delete", "a-value", "-F", named, **variables).stderr


def test_a_directory_refuses_another_cluster_on_its_ports(fake, file, tmp_path):
    content = {"cluster_id": "another", "bootstrap_servers": fake.bootstrap_servers, "nodes": [{"id": 1}]}
    (tmp_path / "cluster.json").write_text(json.dumps(content | {"schema_registry_url": f"http://{OTHER}"}))
    result = blumfeld("topic", "delete", "orders", "--dir", str(tmp_path))
    assert (result.exit_code, "another cluster responds" in result.stderr, "orders" in fake.topics) == (1, True, True)


def test_the_registry_of_a_stopped_cluster_is_not_asked(tmp_path):
    content = {"bootstrap_servers": OTHER, "nodes": [{"id": 1}], "schema_registry_url": f"http://{OTHER}"}
    (tmp_path / "cluster.json").write_text(json.dumps(content))
    assert "is stopped" in blumfeld("schema", "delete", "a-value", "--dir", str(tmp_path)).stderr


def test_the_file_of_an_application_works_and_its_group_is_left_alone(fake, file):
    keys = ("client.dns.lookup=use_all_dns_ips", "key.serializer=X", "ssl.protocol=TLSv1.3", "group.id=billing")
    result = blumfeld("consume", "orders", "--until", "end", "-F", file(*keys, "message.timeout.ms=5000"))
    assert result.stdout == "one\n"
    assert result.stderr.endswith("ignoring client.dns.lookup, key.serializer, ssl.protocol, group.id\n")
    assert "billing" not in blumfeld("group", "list", "-F", file()).stdout


def test_all_misspelt_keys_and_unknown_security_keys_are_named_at_once(file):
    result = blumfeld("topic", "list", "-F", file("bootstrap.server=a:1", "ssl.cipher.suites=X"))
    assert result.exit_code == 2
    assert ("did you mean bootstrap.servers?" in result.stderr, "ssl.cipher.suites" in result.stderr) == (True, True)


def test_an_option_of_the_command_beats_the_file(file):
    result = blumfeld("produce", "orders", "--acks", "all", "-F", file("acks=1"), given="x")
    assert "every in-sync replica" in result.output
