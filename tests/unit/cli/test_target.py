"""Tests for how a command selects its cluster, and how it fails when the cluster is unreachable."""

import contextlib
import json
import os
import socket
import subprocess
import sys
from functools import partial
from pathlib import Path

import pytest
from click.testing import CliRunner

from cli import options
from cli.options import DEFAULT_SERVER, duration_ms
from cli.topic.command import topic
from client.client_file import SERVERS_VARIABLE
from cluster.ids import Endpoint
from cluster.wire.messages.api_versions import API_VERSIONS
from node.runtime import node_lock
from tests.unit.cli.conftest import Run
from tests.unit.client.fake_cluster import FakeCluster
from tools.local_cluster import has_own_cluster_file


def list_topics(*arguments: str, environment: str | None = None) -> tuple[int, str]:
    result = CliRunner().invoke(topic, ["list", *arguments], env={SERVERS_VARIABLE: environment})
    return result.exit_code, result.stderr


def test_an_unreachable_cluster_is_reported_immediately_with_a_hint() -> None:
    code, reported = list_topics("-b", "127.0.0.1:1")
    assert (code, reported) == (
        1,
        "NETWORK_EXCEPTION 127.0.0.1:1: cannot connect: Connection refused -> check that a majority of "
        "the nodes is running; choose another cluster: -b HOST:PORT; or start one: blumfeld up\n",
    )


@pytest.mark.parametrize(
    ("arguments", "environment", "expected_address"),
    [
        (["-b", "127.0.0.1:1", "-X", "bootstrap.servers=127.0.0.1:2"], "127.0.0.1:3", "127.0.0.1:1"),
        (["-X", "bootstrap.servers=127.0.0.1:2"], "127.0.0.1:3", "127.0.0.1:2"),
        ([], "127.0.0.1:3", "127.0.0.1:3"),
    ],
)
def test_a_flag_overrides_x_which_overrides_the_environment(
    arguments: list[str], environment: str, expected_address: str
) -> None:
    assert list_topics(*arguments, environment=environment)[1].startswith(f"NETWORK_EXCEPTION {expected_address}: ")


def test_the_help_shows_the_local_default_server() -> None:
    assert DEFAULT_SERVER in CliRunner().invoke(topic, ["list", "--help"]).stdout.replace("\n", "")


@pytest.mark.parametrize(
    ("there", "expected_address"),
    [
        ((19092, 19093, 19094, 9092), "127.0.0.1:19092,127.0.0.1:19093,127.0.0.1:19094"),
        ((19094, 9092), "127.0.0.1:19094"),
        ((9092,), "127.0.0.1:9092"),
        ((), "127.0.0.1:19092"),
    ],
)
def test_the_local_cluster_is_found_through_any_of_its_nodes(
    monkeypatch: pytest.MonkeyPatch, there: tuple[int, ...], expected_address: str
) -> None:
    def connect(address: tuple[str, int], _timeout: float) -> contextlib.AbstractContextManager[None]:
        if address[1] not in there:
            raise ConnectionRefusedError
        return contextlib.nullcontext()

    monkeypatch.setattr(options.socket, "create_connection", connect)
    assert ",".join(options._local_servers()) == expected_address


def test_brokers_may_be_given_one_by_one_or_in_a_list() -> None:
    _, reported = list_topics("-b", "127.0.0.1:1,127.0.0.1:2", "-b", "127.0.0.1:3")
    for port in (1, 2, 3):
        assert f"127.0.0.1:{port}" in reported.partition(": ")[0]


def test_a_local_cluster_is_found_by_its_directory(fake: FakeCluster, run: Run, tmp_path: Path) -> None:
    fake.add_topic("orders")
    (tmp_path / "cluster.json").write_text(json.dumps({"bootstrap_servers": fake.bootstrap_servers}))
    assert list_topics("--dir", str(tmp_path), environment="127.0.0.1:1") == (0, "")


def test_the_environment_overrides_a_cluster_in_the_current_directory(
    fake: FakeCluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    fake.add_topic("orders")
    (tmp_path / "cluster.json").write_text(json.dumps({"bootstrap_servers": fake.bootstrap_servers}))
    monkeypatch.chdir(tmp_path)
    assert list_topics() == (0, "")
    assert "127.0.0.1:1" in list_topics(environment="127.0.0.1:1")[1]


@pytest.mark.parametrize("content", ['{"nodes": 3}', "[]", "not JSON", "[" * 100_000], ids=range(4))
def test_another_programs_cluster_file_is_ignored(tmp_path: Path, content: str) -> None:
    (tmp_path / "cluster.json").write_text(content)
    assert not has_own_cluster_file(tmp_path, os.getuid())


def test_another_users_cluster_file_is_ignored(tmp_path: Path) -> None:
    (tmp_path / "cluster.json").write_text('{"bootstrap_servers": "h:1"}')
    assert has_own_cluster_file(tmp_path, os.getuid())
    assert not has_own_cluster_file(tmp_path, os.getuid() + 1)


def test_a_directory_without_a_cluster_exits_with_3(tmp_path: Path) -> None:
    assert list_topics("--dir", str(tmp_path)) == (
        3,
        f"there is no cluster in {tmp_path} -> create one: blumfeld up --dir {tmp_path}\n",
    )
    (tmp_path / "cluster.json").write_text("{}")
    code, reported = list_topics("--dir", str(tmp_path))
    assert (code, "cannot be read" in reported) == (3, True)


def test_dir_and_bootstrap_server_are_mutually_exclusive(tmp_path: Path) -> None:
    assert list_topics("--dir", str(tmp_path), "-b", "127.0.0.1:1")[0] == 2


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("500ms", 500),
        ("2s", 2000),
        ("1.5s", 1500),
        ("10m", 600_000),
        ("1h", 3_600_000),
        ("2d", 172_800_000),
        ("7", 7000),
    ],
)
def test_durations_are_parsed(text: str, expected: int) -> None:
    assert duration_ms(text) == expected


@pytest.mark.parametrize("text", ["", "s", "-1s", "1w", "1 2"])
def test_an_invalid_duration_parses_as_none(text: str) -> None:
    assert duration_ms(text) is None


def test_settings_can_come_from_a_shared_client_config_file(tmp_path: Path) -> None:
    file = tmp_path / "client.properties"
    file.write_text("bootstrap.servers=127.0.0.1:2\nsecurity.protocol=PLAINTEXT\nacks=1\n", "utf-8-sig")
    assert "127.0.0.1:2" in list_topics("--command-config", str(file))[1]
    file.write_text("security.protocol=SSL\nssl.ca.location=/no/such\n")
    assert "/no/such cannot be read" in list_topics("--command-config", str(file))[1]
    # As with any other setting, the command line overrides the file.
    assert "/nor/this cannot" in list_topics("-F", str(file), "-X", "ssl_truststore_location=/nor/this")[1]
    file.write_text("ack=1\n")
    assert "did you mean acks?" in list_topics("--command-config", str(file))[1]


@pytest.mark.long
def test_a_token_endpoint_failure_is_not_blamed_on_the_cluster(fake: FakeCluster) -> None:
    settings = {
        "security.protocol": "SASL_PLAINTEXT",
        "sasl.mechanism": "OAUTHBEARER",
        "sasl.oauthbearer.token.endpoint.url": "http://127.0.0.1:1/token",
        "sasl.oauthbearer.client.id": "me",
        "sasl.oauthbearer.client.secret": "s3cret",
    }
    arguments = [part for key, value in settings.items() for part in ("-X", f"{key}={value}")]
    code, reported = list_topics("-b", fake.bootstrap_servers, *arguments)
    assert code == 1
    assert reported.startswith("NETWORK_EXCEPTION: cannot get a token from http://127.0.0.1:1/token: ")
    assert reported.endswith("Connection refused -> check that the token server is running and reachable\n")


@pytest.mark.parametrize(
    ("running", "words"),
    [
        ((), "none of its nodes is running; start them: blumfeld up --dir"),
        ((1,), "1 of its 3 nodes are running, but a majority is needed; start another one: blumfeld node start 2"),
        ((1, 3), "check that a majority"),
    ],
)
def test_a_local_cluster_without_a_majority_is_reported(tmp_path, request, running, words) -> None:
    nodes = [{"id": node_id} for node_id in (1, 2, 3)]
    (tmp_path / "cluster.json").write_text(json.dumps({"bootstrap_servers": "127.0.0.1:1", "nodes": nodes}))
    for node_id in (1, 2, 3):
        data = tmp_path / f"node-{node_id}" / "data"
        data.mkdir(parents=True)
        lock = node_lock.take(data)
        if node_id in running:
            request.addfinalizer(partial(os.close, lock))
        else:
            os.close(lock)
    assert words in list_topics("--dir", str(tmp_path))[1]


@pytest.mark.parametrize("host", ["a..b", "a" * 70])
def test_an_invalid_host_name_is_rejected_with_a_clear_error(host: str) -> None:
    code, reported = list_topics("-b", f"{host}:1")
    assert (code, "the host name is not valid" in reported) == (1, True)


def test_a_cluster_file_with_servers_of_the_wrong_type_is_rejected_with_a_clear_error(tmp_path: Path) -> None:
    (tmp_path / "cluster.json").write_text('{"bootstrap_servers": 5}')
    assert "cannot be read" in list_topics("--dir", str(tmp_path))[1]


@pytest.mark.long
@pytest.mark.parametrize("command", ["produce t", "consume t -e", "topic create u"])
def test_an_advertised_address_that_fails_is_named_with_its_cure(fake, run, command):
    fake.add_topic("t")
    # These brokers are too old to tell their ids, so no bootstrap address can be used instead.
    fake.versions[API_VERSIONS] = range(5)
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        for broker in fake.brokers.values():
            broker.endpoint = Endpoint(*unused.getsockname())
        result = run(*command.split(), "--timeout", "500ms", given="a")
    assert f"advertises {broker.endpoint}" in result.stderr
    assert "set its advertised.listeners" in result.stderr


@pytest.mark.long
def test_a_command_warns_once_if_it_uses_a_bootstrap_address_instead_of_the_advertised_one(fake):
    servers = fake.bootstrap_servers
    fake.add_topic("t")
    fake.brokers[1].endpoint = Endpoint("127.0.0.1", 1)
    command = [sys.executable, "-m", "blumfeld", "produce", "t", "-b", servers]
    done = subprocess.run(command, input="a", text=True, capture_output=True, timeout=60, check=True)
    assert done.stderr.count("broker 1 advertises 127.0.0.1:1 ") == 1
