"""Names of subjects and contexts. `:.name:subject` is a subject in the context `.name`, and `:.name:` is the context.

A *scope* is what a config or a mode belongs to: a subject, a context, or None for the default context.
"""

import re
from typing import Final

from node.registry.errors import Code, RegistryError

DEFAULT_CONTEXT: Final = "."
#: The scope whose config and mode apply to all contexts.
GLOBAL_SCOPE: Final = ":.__GLOBAL:"
#: A prefix that begins with this matches subjects in all contexts.
ANY_CONTEXT: Final = ":*:"
#: See `companions`.
COMPANION_SUFFIX: Final = "#indexes"
NAME_CHARS_MAX: Final = 1_000

_CONTROL_CHARACTER: Final = re.compile("[\x00-\x1f\x7f-\x9f]")


def split(subject: str) -> tuple[str, str]:
    """Return the context, and the name within it."""
    if not subject.startswith(":."):
        return DEFAULT_CONTEXT, subject
    context, _, name = subject[1:].partition(":")
    return context, name


def context_of(subject: str) -> str:
    return split(subject)[0]


def join(context: str, name: str) -> str:
    return name if context == DEFAULT_CONTEXT else f":{context}:{name}"


def qualified(subject: str, context: str) -> str:
    """Return the one spelling of a subject, which is in `context` unless it names its own."""
    return join(*split(subject)) if subject.startswith(":.") else join(context, subject)


def has_prefix(subject: str, prefix: str) -> bool:
    context, name = split(subject)
    if prefix.startswith(ANY_CONTEXT):
        return name.startswith(prefix.removeprefix(ANY_CONTEXT))
    wanted_context, start = split(prefix)
    return context == wanted_context and name.startswith(start)


def is_in_scope(subject: str, scope: str | None) -> bool:
    context, name = split(scope or "")
    return subject == scope if name else scope == GLOBAL_SCOPE or context_of(subject) == context


def enclosing_scopes(scope: str | None) -> list[str | None]:
    """Return the scopes whose settings apply to `scope`, the closest first."""
    return list(dict.fromkeys((scope, join(context_of(scope or ""), "") or None, GLOBAL_SCOPE)))


def check_scope(scope: str) -> None:
    """Raise RegistryError unless a new subject, config or mode may have this name."""
    name = split(scope)[1]
    if len(scope.removesuffix(COMPANION_SUFFIX)) > NAME_CHARS_MAX or _CONTROL_CHARACTER.search(scope):
        cause = f"a subject has at most {NAME_CHARS_MAX} characters, and no control characters"
    elif name in ("__GLOBAL", "__EMPTY") or name.startswith((":.", ANY_CONTEXT)):
        cause = "the name is reserved"
    else:
        return
    raise RegistryError(Code.INVALID_SUBJECT, f"The subject {scope[:100]!r} is not valid: {cause}")


def check_subject(subject: str) -> None:
    """Raise RegistryError unless schemas may be registered under this name."""
    check_scope(subject)
    if not split(subject)[1] or subject.startswith(GLOBAL_SCOPE):
        raise RegistryError(Code.INVALID_SUBJECT, f"{subject!r} cannot hold schemas: name a subject in a context")
