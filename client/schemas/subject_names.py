"""The names that a registry takes for subjects and contexts. No I/O.

`:.name:subject` is a subject in the context `.name`, and `:.name:` is the context.
"""

import re
from typing import Final

DEFAULT_CONTEXT: Final = "."
#: The scope whose config and mode apply to all contexts.
GLOBAL_SCOPE: Final = ":.__GLOBAL:"
#: A prefix that begins with this matches subjects in all contexts.
ANY_CONTEXT: Final = ":*:"
#: See `node/registry/companions.py`.
COMPANION_SUFFIX: Final = "#indexes"

_NAME_CHARS_MAX: Final = 1_000
_CONTROL_CHARACTER: Final = re.compile("[\x00-\x1f\x7f-\x9f]")


def split(subject: str) -> tuple[str, str]:
    """Return the context, and the name within it."""
    if not subject.startswith(":."):
        return DEFAULT_CONTEXT, subject
    context, _, name = subject[1:].partition(":")
    return context, name


def join(context: str, name: str) -> str:
    return name if context == DEFAULT_CONTEXT else f":{context}:{name}"


def scope_error(scope: str) -> str | None:
    """Return why no new subject, config or mode may have this name, or None."""
    name = split(scope)[1]
    if len(scope.removesuffix(COMPANION_SUFFIX)) > _NAME_CHARS_MAX or _CONTROL_CHARACTER.search(scope):
        cause = f"a subject has at most {_NAME_CHARS_MAX} characters, and no control characters"
    elif name in ("__GLOBAL", "__EMPTY") or name.startswith((":.", ANY_CONTEXT)):
        cause = "the name is reserved"
    else:
        return None
    return f"The subject {scope[:100]!r} is not valid: {cause}"


def subject_error(subject: str) -> str | None:
    """Return why no schema may be registered under this name, or None."""
    if error := scope_error(subject):
        return error
    if not split(subject)[1] or subject.startswith(GLOBAL_SCOPE):
        return f"{subject!r} cannot hold schemas: name a subject in a context"
    return None
