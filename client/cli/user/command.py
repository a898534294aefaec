"""`blumfeld user`: create, list, delete."""

from pathlib import Path

import click

from client.cli.options import HELP_OPTIONS, Target, format_option, target_options

_MECHANISMS = ("SCRAM-SHA-256", "SCRAM-SHA-512")


@click.group(context_settings=HELP_OPTIONS)
def user() -> None:
    """Create, list and delete users who log in with a password.

    What they may do is said by `blumfeld acl`, how much of it by `blumfeld quota`.
    """


@user.command()
@click.argument("name")
@click.option(
    "--password-file",
    "file",
    type=click.Path(path_type=Path),
    metavar="FILE",
    help="Read the password there; - for the standard input.",
)
@click.option(
    "--password",
    metavar="TEXT",
    help="The password itself. Others on this machine can see it in the list of processes, and the shell keeps it.",
)
@click.option(
    "--mechanism",
    "mechanisms",
    type=click.Choice(_MECHANISMS, case_sensitive=False),
    multiple=True,
    help="Let the user log in by this one alone.  [default: both]",
)
@click.option(
    "--iterations", type=click.IntRange(4096, 16384), default=4096, show_default=True, help="How often it is hashed."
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
    """Create a user, or give one that exists another password.

    You are asked for the password, or it is read from what is piped in. It is hashed here: the cluster never sees it.

    \b
      blumfeld user create alice
      blumfeld user create alice --password-file alice.password
      openssl rand -hex 16 | tee bob.password | blumfeld user create bob
    """
    from client.cli import failures
    from client.cli.password import read_password
    from client.cli.user import run

    secret = read_password(password, file)
    failures.run(run.create(target, name, secret, mechanisms or _MECHANISMS, iterations))


@user.command("list")
@format_option("table", "json", "kafka")
@target_options
def list_users(style: str, target: Target) -> None:
    """List users and how they can log in. `--format kafka` prints names alone.

    \b
      blumfeld user list
    """
    from client.cli import failures
    from client.cli.user import run

    failures.run(run.list_users(target, style))


@user.command()
@click.argument("names", nargs=-1, required=True, metavar="NAME...")
@target_options
def delete(names: tuple[str, ...], target: Target) -> None:
    """Delete users, so that nobody can log in as one of them any more.

    Entries of access control lists and quotas that name them stay.

    \b
      blumfeld user delete alice bob
    """
    from client.cli import failures
    from client.cli.user import run

    failures.run(run.delete(target, names))
