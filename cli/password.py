"""Reads a password from a prompt, standard input or a file, so that it need not appear on the command line."""

import sys
from pathlib import Path

import click

from cluster.config.values import ConfigError
from tools.security import passwords


def read_password(given: str | None, file: Path | None) -> str:
    """Return the password from the option, the file, a prompt or standard input. Raises click.ClickException."""
    if given is not None and file is not None:
        raise click.UsageError("--password and --password-file cannot be combined")
    try:
        if given is not None:
            return passwords.check_password(given, "--password")
        if file is not None and str(file) != "-":
            return passwords.read_password_file(file)
        if file is None and sys.stdin.isatty():
            password: str = click.prompt("Password", hide_input=True, confirmation_prompt=True, err=True)
            return passwords.check_password(password, "the password")
        return passwords.read_password(sys.stdin.buffer, "the standard input")
    except ConfigError as error:
        raise click.UsageError(str(error)) from None
