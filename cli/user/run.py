"""Implements the `user` commands. Imported only when one of them runs."""

import shlex
from collections.abc import Sequence

from cli.connection import open_admin
from cli.failures import fail_on_errors
from cli.options import Target
from cli.output import as_json, table
from cli.terminal import echo
from client.admin.admin import Admin
from client.admin.users import NewScramCredential
from cluster.diagnostics.printable import one_line
from cluster.errors import ErrorCode, KafkaError
from cluster.security.acls import AclFilter
from cluster.security.principals import user
from cluster.security.scram import ScramMechanism


async def create(target: Target, name: str, password: str, mechanisms: Sequence[str], iterations: int) -> None:
    async with open_admin(target) as admin:
        before = (await admin.describe_user_scram_credentials([name]))[name]
        if isinstance(before, KafkaError) and before.code is not ErrorCode.RESOURCE_NOT_FOUND:
            raise before
        # A request may change only one credential per user.
        for mechanism in mechanisms:
            new = NewScramCredential(
                user=name,
                password=password,
                mechanism=ScramMechanism[mechanism.upper().replace("-", "_")],
                iterations=iterations,
            )
            error = (await admin.alter_user_scram_credentials([new]))[name]
            if error is not None:
                raise error
    action = "created user" if isinstance(before, KafkaError) else "changed the password of"
    echo(f"{action} {one_line(name)}, who logs in with {' or '.join(mechanisms)}")


async def list_users(target: Target, style: str) -> None:
    async with open_admin(target) as admin:
        credentials = {
            name: infos
            for name, infos in (await admin.describe_user_scram_credentials()).items()
            if not isinstance(infos, KafkaError)
        }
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
        for name, infos in (await admin.describe_user_scram_credentials(names)).items():
            if isinstance(infos, KafkaError):
                errors.append(infos)
                continue
            for info in infos:
                result = (await admin.alter_user_scram_credentials(deleted=[(name, info.mechanism)]))[name]
                if result is not None:
                    errors.append(result)
                    break
            else:
                echo(f"deleted user {one_line(name)}")
                await _warn_about_remaining_acls(admin, name)
    fail_on_errors(errors)


async def _warn_about_remaining_acls(admin: Admin, name: str) -> None:
    """Warn if ACLs for a deleted user remain, because a new user with the same name would inherit them."""
    try:
        remaining = await admin.describe_acls(AclFilter(principal=user(name)))
    except KafkaError:
        # There is no authorizer, or this user may not describe ACLs.
        return
    if remaining:
        command = f"blumfeld acl remove --principal {shlex.quote(one_line(name))}"
        echo(f"  its ACLs remain and would apply to a new user with this name -> {command}", err=True)
