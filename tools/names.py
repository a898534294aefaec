"""Refuses new names that no client would match, such as one with a trailing space. All raise ConfigError. No I/O.

Nothing here applies to a removal, so that an existing entry with such a name can be removed.
"""

from cluster.config.values import ConfigError


def check_name(noun: str, name: str) -> None:
    if not name.strip():
        raise ConfigError(f"the name of the {noun} is empty")
    if name != name.strip():
        raise ConfigError(f"the {noun} {name!r} begins or ends with white space -> write {name.strip()!r}")


def check_user_name(name: str) -> None:
    """Users and quotas are named without the prefix that a principal has."""
    check_name("user", name)
    if name.startswith("User:"):
        raise ConfigError(f"the user {name!r} has the prefix of a principal -> write {name.removeprefix('User:')!r}")
