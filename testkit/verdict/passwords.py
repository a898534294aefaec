"""Keeps passwords out of the report, and out of the command line that repeats a scenario. No I/O."""

import re
import shlex
from collections.abc import Sequence
from typing import Final

_NAME: Final = (
    r"(?:passw(?:or)?d|pwd|secret|token|api[._-]?key|access[._-]?key|keystore\.key|user[._]info)(?:[._-]key)?"
)
#: The last group of each pattern is the password.
_PATTERNS: Final = (
    re.compile(r"://[^/?#@:\s]*:([^/?#\s]+)@"),
    re.compile(rf"""{_NAME}["']?(?:=|:\s*(?=["']))(?:"([^"]+)"|'([^']+)'|([^\s"'&;]*[^\s"'&;,\]]))""", re.IGNORECASE),
    re.compile(rf"""--[\w-]*{_NAME}\s+(?:"([^"]+)"|'([^']+)'|([^\s"']+))""", re.IGNORECASE),
    re.compile(r"""(?:authorization:\s*\w+ |(?<!\S)(?:-u|--user)[ =]["']?[^\s:]+:)([^\s"']+)""", re.IGNORECASE),
)
#: A word that is one assignment holds a password up to its end, and so does the word after an option.
_ASSIGNMENT: Final = re.compile(rf"[a-z0-9.-]*{_NAME}=(.+)", re.DOTALL)
_OPTION: Final = re.compile(rf"--[\w-]*{_NAME}", re.IGNORECASE)
_ESCAPES: Final = {"\n": r"\n", "\t": r"\t", "\\": r"\\", "'": r"\'"}


def _spans(text: str) -> list[tuple[int, int]]:
    """Return where the passwords are, in order and without overlaps. A reference to a variable is no password."""
    spans: list[tuple[int, int]] = []
    for start, end in sorted(
        each.span(each.lastindex or 0) for pattern in _PATTERNS for each in pattern.finditer(text)
    ):
        if spans and start <= spans[-1][1]:
            spans[-1] = (spans[-1][0], max(end, spans[-1][1]))
        elif not re.fullmatch(r"\$\{?[A-Z_][A-Z0-9_]*\}?", text[start:end]):
            spans.append((start, end))
    return spans


def without_passwords(text: str) -> str:
    for start, end in reversed(_spans(text)):
        text = f"{text[:start]}***{text[end:]}"
    return text


def shell_line(words: Sequence[str]) -> str:
    """Return one line that gives a shell these words, with `$PASSWORD_1` and so on in place of the passwords."""
    numbers: dict[str, int] = {}
    quoted = []
    for previous, word in zip(("", *words), words, strict=False):
        if _OPTION.fullmatch(previous) and not word.startswith("--"):
            spans = [(0, len(word))]
        else:
            spans = [whole.span(1)] if (whole := _ASSIGNMENT.fullmatch(word)) else _spans(word)
        pieces = []
        position = 0
        for start, end in spans:
            number = numbers.setdefault(word[start:end], len(numbers) + 1)
            pieces += [_quoted(word[position:start]), f'"${{PASSWORD_{number}:?}}"']
            position = end
        quoted.append("".join([*pieces, _quoted(word[position:])]) or "''")
    return " ".join(quoted)


def _quoted(text: str) -> str:
    if text.isprintable():
        return text and shlex.quote(text)
    return f"$'{''.join(map(_escaped, text))}'"


def _escaped(character: str) -> str:
    if character.isprintable() or character in _ESCAPES:
        return _ESCAPES.get(character, character)
    return "".join(f"\\{byte:03o}" for byte in character.encode(errors="surrogateescape"))
