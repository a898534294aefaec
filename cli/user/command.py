"""`blumfeld user`: create, list, delete."""

from pathlib import Path

import click

from cli import failures
from cli.options import HELP_OPTIONS, Target, format_option, target_options

_MECHANISMS = ("SCRAM-SHA-256", "SCRAM-SHA-512")


@click.group(context_settings=HELP_OPTIONS)
def user() -> None:
    """Create, list and delete users who authenticate with a password.

    Use `blumfeld acl` to set their permissions and `blumfeld quota` to set their limits.
    """


@user.command()
@click.argument("name")
@click.option(
    "--password-file",
    "file",
    type=click.Path(path_type=Path),
    metavar="FILE",
    help="Read the password from this file; - for the standard input.",
)
@click.option(
    "--password",
    metavar="TEXT",
    help="The password itself. Others on this machine can see it in the list of processes, and in shell history.",
)
@click.option(
    "--mechanism",
    "mechanisms",
    type=click.Choice(_MECHANISMS, case_sensitive=False),
    multiple=True,
    help="Create the credential for this mechanism only.  [default: both]",
)
@click.option(
    "--iterations", type=click.IntRange(4096, 16384), default=4096, show_default=True, help="Number of hash iterations."
)
@target_options
def create(
    name: str,
    file: Path | None,
    password: str | None,
    mechanisms: tuple[str, ...],
    iterations: int,
    target: Target,
) -> None:
    """Create a user, or change an existing user's password.

    The password is prompted for or read from a pipe. It is hashed locally, so the cluster never sees it.

    \b
      blumfeld user create alice
      blumfeld user create alice --password-file alice.password
      openssl rand -hex 16 | tee bob.password | blumfeld user create bob
    """
    from cli.user import run

    secret = run.read_password(password, file)
    failures.run(run.create(target, name, secret, mechanisms or _MECHANISMS, iterations))


@user.command("list")
@format_option("table", "json", "kafka")
@target_options
def list_users(style: str, target: Target) -> None:
    """List users and their authentication mechanisms. `--format kafka` prints only the names.

    \b
      blumfeld user list
    """
    from cli.user import run

    failures.run(run.list_users(target, style))


@user.command()
@click.argument("names", nargs=-1, required=True, metavar="NAME...")
@target_options
def delete(names: tuple[str, ...], target: Target) -> None:
    """Delete users, and close their connections.

    Their ACL entries and quotas are kept. Apache Kafka does not close the connections.

    \b
      blumfeld user delete alice bob
    """
    from cli.user import run

    failures.run(run.delete(target, names))
