"""What `blumfeld console` says about its address, and the clusters that its options name."""

import json
from pathlib import Path

import pytest
from click.testing import CliRunner

from cli.console.command import announcement, console
from client.client_file import LOGIN_VARIABLE, URL_VARIABLE
from client.schemas import registry
from cluster.config.values import ConfigError
from testkit.local import console as local_console


def test_one_address_gives_one_line():
    assert announcement(None, "localhost", "127.0.0.1", 80, None) == "console: http://localhost:80/"


@pytest.mark.parametrize(
    ("name", "address", "shown"),
    [(None, "0.0.0.0", "127.0.0.1"), (None, "::", "[::1]"), ("console.example.org", "0.0.0.0", "console.example.org")],
)
def test_a_wildcard_address_is_named_beside_a_link_that_works(name, address, shown):
    link, warning = announcement(name, address, address, 80, "secret").splitlines()
    assert link == f"console: http://{shown}:80/#token=secret"
    assert f"every interface ({address})" in warning


@pytest.fixture
def start(monkeypatch, tmp_path):
    """Return a function that runs the command up to its server, and returns the result, the clusters and the policy."""
    served = []

    async def serve(clusters, listener, policy):
        listener.close()
        served[:] = clusters, policy

    monkeypatch.setattr(local_console, "serve_clusters", serve)
    monkeypatch.chdir(tmp_path)
    return lambda *options: (CliRunner().invoke(console, ["--port=0", "-b", "first.test:1", *options]), *served)


def test_no_cluster_gets_the_settings_or_the_logins_of_another(start, monkeypatch):
    monkeypatch.setenv(URL_VARIABLE, "https://first.test")
    monkeypatch.setenv(LOGIN_VARIABLE, "first:secret-1")
    monkeypatch.setattr(registry, "SchemaRegistry", lambda url, username, password, **_: (url, username, password))
    Path("first").write_text("sasl.username=secret-1")
    Path("live").write_text(
        "bootstrap.servers=live.test:2\nsasl.password=secret-2\n"
        "schema.registry.url=https://live.test\nbasic.auth.user.info=live:secret-2"
    )
    Path("lab").mkdir()
    Path("lab/cluster.json").write_text(
        json.dumps({"bootstrap_servers": "lab.test:3", "schema_registry_url": "http://lab.test"})
    )
    others = ("--cluster=live=live", "--cluster=lab=lab", "--cluster=bare=a.test:4,b.test:4")
    _, clusters, _ = start("-F", "first", "-X", "sasl.password=secret-1", *others, "--read-only-cluster=live")
    configs = {each.name: each.registry.target.config() for each in clusters}
    assert {
        name: (it["bootstrap.servers"], it.get("sasl.username"), it.get("sasl.password"))
        for name, it in configs.items()
    } == {
        "default": ("first.test:1", "secret-1", "secret-1"),
        "live": ("live.test:2", None, "secret-2"),
        "lab": ("lab.test:3", None, None),
        "bare": ("a.test:4,b.test:4", None, None),
    }
    assert [each.registry.address() and each.registry.open() for each in clusters] == [
        ("https://first.test", "first", "secret-1"),
        ("https://live.test", "live", "secret-2"),
        ("http://lab.test", None, ""),
        None,
    ]
    assert [each.name for each in clusters if each.read_only] == ["live"]
    assert "secret" not in repr(clusters)
    with pytest.raises(ConfigError, match=r"-> .*schema\.registry\.url"):
        clusters[-1].registry.open()


@pytest.mark.parametrize(
    ("lines", "needs_token"),
    [
        ("", False),
        ("security.protocol=SASL_PLAINTEXT", True),
        ("schema.registry.url=http://b.test\nbasic.auth.user.info=a:b", True),
    ],
)
def test_the_login_of_a_further_cluster_needs_a_token(start, lines, needs_token):
    Path("b").write_text(f"bootstrap.servers=b.test:1\n{lines}")
    assert (start("--cluster=b=b")[2].token is not None) == needs_token


@pytest.mark.parametrize(
    ("option", "message"),
    [
        ("--cluster=b.test:1", "is not key=value"),
        ("--cluster=../b=b.test:1", "'../b' cannot name a cluster"),
        ("--name=", "'' cannot name a cluster"),
        ("--cluster=default=b.test:1", "two clusters have the name default"),
        ("--cluster=b=missing", "there is no file 'missing'"),
        ("--cluster=b=", "there is no file ''"),
        ("--cluster=b=.", "there is no cluster in ."),
        ("--cluster=b=empty", "add a line bootstrap.servers"),
        ("--cluster=b=typo", "--cluster: typo: schema.registry.uri is not a setting"),
        ("--read-only-cluster=b", "there is no cluster b"),
    ],
)
def test_a_mistake_in_the_clusters_is_refused_before_the_console_starts(start, option, message):
    Path("empty").touch()
    Path("typo").write_text("schema.registry.uri=x")
    [result] = start(option)
    assert (result.exit_code > 0, message in result.stderr, result.stdout) == (True, True, ""), result.stderr
