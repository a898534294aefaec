"""Reads and validates a new password. All functions raise ConfigError, which never quotes the password."""

from pathlib import Path
from typing import IO, Final

from cluster.config.values import ConfigError

_SIZE_MAX: Final = 4096


def read_password_file(path: Path) -> str:
    try:
        with path.open("rb") as file:
            return read_password(file, str(path))
    except OSError as error:
        raise ConfigError(f"{path} cannot be read: {error.strerror}") from None


def read_password(file: IO[bytes], source: str) -> str:
    """Read a one-line password, and strip the trailing newline that editors and `echo` add."""
    if len(content := file.read(_SIZE_MAX + 1)) > _SIZE_MAX:
        raise ConfigError(f"{source} is too long for a password")
    try:
        text = content.decode("utf-8-sig")
    except UnicodeDecodeError:
        raise ConfigError(f"{source} holds a password that is not UTF-8") from None
    text = text.removesuffix("\n").removesuffix("\r")
    if "\n" in text:
        raise ConfigError(f"{source} has several lines; a password must be a single line")
    return check_password(text, source)


def check_password(password: str, source: str) -> str:
    if not password:
        raise ConfigError(f"{source} is empty: a user needs a password")
    if "\0" in password:
        raise ConfigError(f"{source} holds a null character, which no client can send")
    return password
