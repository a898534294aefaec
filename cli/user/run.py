"""Implements the `user` commands. Imported only when one of them runs."""

import sys
from collections.abc import Sequence
from pathlib import Path

import click

from cli.connection import open_admin
from cli.failures import fail_on_errors, usage_errors
from cli.options import Target
from cli.output import as_json, table
from cli.terminal import echo, shell_word
from client.admin.users import ScramCredentialInfo
from client.config import client_config
from cluster.config.values import ConfigError
from cluster.diagnostics.printable import one_line
from cluster.errors import KafkaError
from cluster.security.scram import ScramMechanism
from tools.names import check_user_name
from tools.security import passwords, users


def read_password(given: str | None, file: Path | None) -> str:
    """Return the password from the option, the file, a prompt or standard input. Raises click.ClickException."""
    if given is not None and file is not None:
        raise click.UsageError("--password and --password-file cannot be combined")
    with usage_errors(ConfigError):
        if given is not None:
            return passwords.check_password(given, "--password")
        if file is not None and str(file) != "-":
            return passwords.read_password_file(file)
        if file is None and sys.stdin.isatty():
            password: str = click.prompt("Password", hide_input=True, confirmation_prompt=True, err=True)
            return passwords.check_password(password, "the password")
        return passwords.read_password(sys.stdin.buffer, "the standard input")


async def create(target: Target, name: str, password: str, mechanisms: Sequence[str], iterations: int) -> None:
    async with open_admin(target) as admin:
        existed = bool(await users.credentials_of(admin, name))
        if not existed:
            check_user_name(name)
        credentials = [
            ScramCredentialInfo(mechanism=ScramMechanism[each.upper().replace("-", "_")], iterations=iterations)
            for each in mechanisms
        ]
        await users.set_password(admin, name, password, credentials)
    action = "changed the password of" if existed else "created user"
    echo(f"{action} {one_line(name)}, who logs in with {' or '.join(mechanisms)}")


async def list_users(target: Target, style: str) -> None:
    async with open_admin(target) as admin:
        credentials = await users.list_users(admin)
    if style == "json":
        content = [
            {
                "user": name,
                "credentials": [
                    {"mechanism": info.mechanism.sasl_name, "iterations": info.iterations} for info in infos
                ],
            }
            for name, infos in sorted(credentials.items())
        ]
        echo(as_json(content))
    elif style == "kafka":
        for name in sorted(credentials):
            echo(one_line(name))
    elif credentials:
        rows = [
            (name, ", ".join(info.mechanism.sasl_name for info in infos)) for name, infos in sorted(credentials.items())
        ]
        echo(table(("USER", "LOGS IN BY"), rows))
    else:
        echo("no users yet -> create one: blumfeld user create alice", err=True)


async def delete(target: Target, names: Sequence[str]) -> None:
    errors = []
    async with open_admin(target) as admin:
        own_mechanism = client_config(target.config()).sasl_mechanism
        for name, infos in (await admin.describe_user_scram_credentials(names)).items():
            if isinstance(infos, KafkaError):
                errors.append(infos)
            elif (error := await users.delete_user(admin, name, infos, own_mechanism)) is not None:
                errors.append(error)
            else:
                echo(f"deleted user {one_line(name)}")
                if await users.has_acls(admin, name):
                    command = f"blumfeld acl remove --principal {shell_word(name)}"
                    echo(f"  its ACLs remain and would apply to a new user with this name -> {command}", err=True)
    fail_on_errors(errors)
