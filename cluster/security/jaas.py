"""Parse and format `sasl.jaas.config`, which names a Java login module and its options. No I/O.

    org.apache.kafka.common.security.plain.PlainLoginModule required username="alice" password="secret";

No Java class is loaded: the class name selects the mechanism, and the options hold user names and passwords. A section
of a JAAS file, which wraps the same text in a name and braces, is also accepted. Error messages never include a value
or text that could be part of one. Source: JaasConfig of Apache Kafka, and java.io.StreamTokenizer, which it uses.
"""

import re
from collections.abc import Iterator, Mapping
from dataclasses import field
from typing import Final

from cluster.structures.value_class import value_class

_FLAGS: Final = ("required", "requisite", "sufficient", "optional")
_EXAMPLE: Final = 'CLASS required name="value";'

_TOKEN: Final = re.compile(
    r"""
    (?P<space> [\x00-\x20]+ | //[^\r\n]* | /\*.*?\*/ )
    | (?P<word> [A-Za-z_$\x80-\U0010ffff] [A-Za-z0-9._$\x80-\U0010ffff-]* )
    | (?P<quoted> "(?:[^"\\\r\n]|\\.)*" | '(?:[^'\\\r\n]|\\.)*' )
    | (?P<mark> [=;{}] )
    """,
    re.VERBOSE | re.DOTALL,
)
_ESCAPE: Final = re.compile(r"\\([0-3][0-7]{0,2}|[0-7]{1,2}|.)", re.DOTALL)
#: Characters that must be escaped inside quotes.
_QUOTED: Final = re.compile(r'["\\\x00-\x1f]')
_ESCAPES: Final = {"a": "\a", "b": "\b", "f": "\f", "n": "\n", "r": "\r", "t": "\t", "v": "\v"}


class JaasError(ValueError):
    """The JAAS text is invalid. The message names the cause and the fix, and contains no option values."""


@value_class(frozen=True, slots=True)
class LoginModule:
    """A parsed `sasl.jaas.config`."""

    #: The fully qualified class name, such as org.apache.kafka.common.security.scram.ScramLoginModule.
    name: str
    #: The control flag, in lower case. It has no effect, because Kafka allows only one module.
    flag: str
    #: The module's options, which may contain passwords.
    options: Mapping[str, str] = field(repr=False)


def parse(text: str) -> LoginModule:
    """Parse `text`, which must contain exactly one login module. Raises JaasError."""
    tokens = _tokens(text)
    if tokens and tokens[-1] == ("mark", ";") and tokens[1:2] == [("mark", "{")] and tokens[-2] == ("mark", "}"):
        # Strip the section wrapper of a JAAS file: KafkaServer { ... };
        tokens = tokens[2:-2]
    return _module(tokens)


def parse_file(text: str) -> Mapping[str, tuple[LoginModule, ...]]:
    """Parse a JAAS file into login modules by section name, such as KafkaServer. Raises JaasError."""
    sections: dict[str, tuple[LoginModule, ...]] = {}
    tokens = _tokens(text)
    while tokens:
        (kind, name), braces = tokens[0], [index for index, token in enumerate(tokens) if token == ("mark", "}")]
        if kind == "mark" or tokens[1:2] != [("mark", "{")] or not braces:
            raise JaasError(f"has a section that is not NAME {{ {_EXAMPLE} }};")
        inside, tokens = tokens[2 : braces[0]], tokens[braces[0] + 1 :]
        if tokens[:1] == [("mark", ";")]:
            tokens = tokens[1:]
        modules = []
        while inside:
            end = inside.index(("mark", ";")) + 1 if ("mark", ";") in inside else len(inside)
            modules.append(_module(inside[:end]))
            inside = inside[end:]
        sections[name] = tuple(modules)
    return sections


def render(module: LoginModule) -> str:
    """Format `module` as text that `parse` accepts."""
    quoted = [tuple(f'"{_QUOTED.sub(_quote, text)}"' for text in option) for option in module.options.items()]
    return " ".join([module.name, module.flag, *map("=".join, quoted)]) + ";"


def _module(tokens: list[tuple[str, str]]) -> LoginModule:
    if not tokens:
        raise JaasError(f"names no login module: write {_EXAMPLE}")
    (kind, name), rest = tokens[0], iter(tokens[1:])
    flag = next(rest, ("", ""))[1].lower()
    if kind == "mark" or flag not in _FLAGS:
        raise JaasError(
            f"does not begin with the class of a login module and a flag such as required: write {_EXAMPLE}"
        )
    options: dict[str, str] = {}
    for token in rest:
        if token == ("mark", ";"):
            if next(rest, None) is not None:
                raise JaasError("has text after its semicolon: only one login module is allowed")
            return LoginModule(name, flag, options)
        equals, value = next(rest, None), next(rest, None)
        if token[0] == "mark" or equals != ("mark", "=") or value is None or value[0] == "mark":
            # Do not show the token: it may be part of an unquoted password.
            location = f"after option {len(options)}" if options else f"after {flag}"
            raise JaasError(f'has text {location} that is not name="value": put values in quotes')
        options[token[1]] = value[1]
    raise JaasError("does not end with a semicolon")


def _tokens(text: str) -> list[tuple[str, str]]:
    return [(kind, value) for kind, value in _scan(text) if kind != "space"]


def _scan(text: str) -> Iterator[tuple[str, str]]:
    """Yield (kind, value) for each token. A quoted string has the kind "word"."""
    position = 0
    while position < len(text):
        match = _TOKEN.match(text, position)
        if match is None:
            if text[position] in "\"'":
                raise JaasError(f"has a quote at character {position + 1} that is not closed in its line")
            raise JaasError(f"cannot be read from character {position + 1} on: put values in double quotes")
        position = match.end()
        kind, value = match.lastgroup or "", match[0]
        if kind == "quoted":
            yield "word", _ESCAPE.sub(_escaped, value[1:-1])
        else:
            yield kind, value


def _quote(match: "re.Match[str]") -> str:
    return f"\\{ord(match[0]):03o}"


def _escaped(match: "re.Match[str]") -> str:
    letter = match[1]
    return chr(int(letter, 8)) if letter[0] in "01234567" else _ESCAPES.get(letter, letter)
