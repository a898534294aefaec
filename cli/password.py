"""Reads a password from a prompt, standard input or a file, so that it need not appear on the command line."""

import sys
from pathlib import Path

import click

_SIZE_MAX = 4096


def read_password(given: str | None, file: Path | None) -> str:
    """Return the password from the option, the file, a prompt or standard input. Raises click.ClickException."""
    if given is not None and file is not None:
        raise click.UsageError("--password and --password-file cannot be combined")
    if given is not None:
        return _validate(given, "--password")
    if file is not None and str(file) != "-":
        try:
            with file.open("rb") as content:
                return _decode_line(content.read(_SIZE_MAX + 1), str(file))
        except OSError as error:
            raise click.BadParameter(f"{file} cannot be read: {error.strerror}", param_hint="--password-file") from None
    if file is None and sys.stdin.isatty():
        password: str = click.prompt("Password", hide_input=True, confirmation_prompt=True, err=True)
        return _validate(password, "the password")
    return _decode_line(sys.stdin.buffer.read(_SIZE_MAX + 1), "the standard input")


def _decode_line(content: bytes, source: str) -> str:
    """Decode a one-line password and strip the trailing newline that editors and `echo` add."""
    if len(content) > _SIZE_MAX:
        raise click.UsageError(f"{source} is too long for a password")
    try:
        text = content.decode("utf-8-sig")
    except UnicodeDecodeError:
        raise click.UsageError(f"{source} holds a password that is not UTF-8") from None
    text = text.removesuffix("\n").removesuffix("\r")
    if "\n" in text:
        raise click.UsageError(f"{source} has several lines; a password must be a single line")
    return _validate(text, source)


def _validate(password: str, source: str) -> str:
    if not password:
        raise click.UsageError(f"{source} is empty: a user needs a password")
    if "\0" in password:
        raise click.UsageError(f"{source} holds a null character, which no client can send")
    return password
