"""Which variables of the environment a command applies to its schema registry."""

import click
import pytest
from click.testing import CliRunner

from cli.options import target_options
from cli.schema.options import registry_options
from client.client_file import AUTHORITY_VARIABLE, CLIENT_FILE_VARIABLE, URL_VARIABLE
from tools.local_cluster import DIRECTORY_VARIABLE


def registry_of(arguments, variables, *, is_secured_run):
    found = []

    @click.command()
    @target_options
    @registry_options
    def command(registry):
        found.append(registry)

    environment = variables | {CLIENT_FILE_VARIABLE: "client.properties" if is_secured_run else None}
    CliRunner().invoke(command, arguments, env=environment, catch_exceptions=False)
    return found[0]


@pytest.mark.parametrize("is_secured_run", [False, True])
def test_the_ca_in_the_environment_applies_only_under_run_secure(is_secured_run):
    """Other programs read the same variable, and accept a directory."""
    variables = {URL_VARIABLE: "https://registry.test", AUTHORITY_VARIABLE: "certs"}
    registry = registry_of(["-b", "broker.test:1"], variables, is_secured_run=is_secured_run)
    assert (registry.authority_file is not None) == is_secured_run


@pytest.mark.parametrize("is_secured_run", [False, True])
def test_dir_ignores_the_user_in_the_environment_only_under_run_secure(tmp_path, is_secured_run):
    (tmp_path / "cluster.json").write_text('{"bootstrap_servers": "lab.test:1"}')
    registry = registry_of(["--dir", str(tmp_path)], {DIRECTORY_VARIABLE: str(tmp_path)}, is_secured_run=is_secured_run)
    assert registry.login == ("" if is_secured_run else None)
