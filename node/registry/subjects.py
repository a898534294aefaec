"""Which subjects a context, a prefix or a scope includes. `client/schemas/subject_names.py` has the form of names.

A *scope* is what a config or a mode belongs to: a subject, a context, or None for the default context.
"""

from client.schemas.subject_names import ANY_CONTEXT as ANY_CONTEXT
from client.schemas.subject_names import COMPANION_SUFFIX as COMPANION_SUFFIX
from client.schemas.subject_names import DEFAULT_CONTEXT as DEFAULT_CONTEXT
from client.schemas.subject_names import GLOBAL_SCOPE, scope_error, subject_error
from client.schemas.subject_names import join as join
from client.schemas.subject_names import split as split
from node.registry.errors import Code, RegistryError


def context_of(subject: str) -> str:
    return split(subject)[0]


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
    if error := scope_error(scope):
        raise RegistryError(Code.INVALID_SUBJECT, error)


def check_subject(subject: str) -> None:
    """Raise RegistryError unless schemas may be registered under this name."""
    if error := subject_error(subject):
        raise RegistryError(Code.INVALID_SUBJECT, error)
