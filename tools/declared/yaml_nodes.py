"""Reads YAML as mappings, lists and texts that know their line. No I/O.

No scalar is converted by its look, so a topic named `on` or `010` keeps its name. The caller asks for a type.
"""

import re
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from typing import Any, Final

import yaml

from cluster.config.values import ConfigError, did_you_mean

_LOADER: Final = yaml.CBaseLoader if yaml.__with_libyaml__ else yaml.BaseLoader
_DEPTH_MAX: Final = 20
#: Aliases let a small file stand for a huge one.
_VALUES_MAX: Final = 1_000_000
_NULLS: Final = ("", "~", "null", "Null", "NULL")
_MERGE_KEY: Final = "<<"
_COUNT: Final = re.compile(r"[1-9][0-9]{0,8}")
#: What a key begins with. The rest may be a password, as in `password:secret` without a space.
_KEY_START: Final = re.compile(r"[^\s:=]*")
#: The usual mistakes, by the character at which the parser has stopped.
_MISTAKES: Final = {
    "\t": "a tab cannot indent -> use spaces",
    "*": "a * at the start of a value refers to an anchor, and none has that name -> put the value in quotes",
    **dict.fromkeys("@`%", "a value cannot begin with this character -> put the value in quotes"),
}


class FileError(ConfigError):
    """The message begins with the file and the line."""


class Value:
    """A node of the document. `name` is its key, for messages. The methods raise FileError."""

    def __init__(self, node: yaml.Node, name: str, document: "_Document", *, is_in_braces: bool = False) -> None:
        self._node = node
        self._is_in_braces = is_in_braces
        self._document = document
        self.name = name
        document.value_count += 1
        if document.value_count > _VALUES_MAX:
            raise self.error(f"the file has more than {_VALUES_MAX:,} values -> split it into several files")

    def error(self, message: str) -> FileError:
        return FileError(f"{self._document.source}:{self._node.start_mark.line + 1}: {message}")

    @contextmanager
    def locating(self, *kinds: type[Exception]) -> Iterator[None]:
        """Give the errors of the block the line of this value."""
        try:
            yield
        except FileError:
            raise
        except kinds as error:
            raise self.error(str(error)) from None

    @property
    def is_mapping(self) -> bool:
        return isinstance(self._node, yaml.MappingNode)

    @property
    def is_list(self) -> bool:
        return isinstance(self._node, yaml.SequenceNode)

    @property
    def is_quoted(self) -> bool:
        return isinstance(self._node, yaml.ScalarNode) and bool(self._node.style)

    def text(self) -> str:
        if not isinstance(self._node, yaml.ScalarNode) or self._plain() in _NULLS:
            raise self._wrong_type("a text or a number")
        return str(self._node.value)

    def joined_text(self) -> str:
        """Return a text, or the texts of a list as Kafka writes one."""
        return ",".join(each.text() for each in self.items()) if self.is_list else self.text()

    def refuse_split_text(self) -> None:
        """Between braces, a comma ends a value, and the rest becomes a key without a value."""
        if self._is_in_braces and self._plain() == "":
            raise self.error(
                "between braces, a key has no value -> put a value with a comma in quotes, and a space after each colon"
            )

    def count(self) -> int:
        if not (isinstance(self._node, yaml.ScalarNode) and _COUNT.fullmatch(self._node.value)):
            raise self._wrong_type("a whole number of at least 1")
        return int(self._node.value)

    def flag(self) -> bool:
        if not isinstance(self._node, yaml.ScalarNode) or self._node.value.lower() not in ("true", "false"):
            raise self._wrong_type("true or false")
        return bool(self._node.value.lower() == "true")

    def choice(self, choices: Collection[str]) -> str:
        if (text := self.text()) not in choices:
            raise self.error(
                f"{self.name} has an unknown value{did_you_mean(text, choices)} -> choose from {', '.join(choices)}"
            )
        return text

    def items(self) -> list["Value"]:
        """Return the items of a list. A single value stands for a list of one."""
        if self._plain() in _NULLS:
            return []
        nodes = self._node.value if isinstance(self._node, yaml.SequenceNode) else [self._node]
        return [Value(each, self.name, self._document) for each in nodes]

    def entries(self) -> list[tuple["Value", "Value"]]:
        """Return the keys and the values of a mapping. No value, or an empty list, stands for an empty mapping."""
        return list(self._entries(0).values())

    def fields(self, *known: str, ignored_prefix: str = "", is_secret: bool = False) -> dict[str, "Value"]:
        """Return the values of a mapping that may have only these keys. With `is_secret`, no error quotes a key."""
        fields = {}
        for key, value in self.entries():
            if value.name in known:
                fields[value.name] = value
            elif not (ignored_prefix and value.name.startswith(ignored_prefix)):
                value.refuse_split_text()
                start = "".join(_KEY_START.findall(value.name)[:1])
                named = "an unknown key" if is_secret else f"the unknown key {start!r}"
                raise key.error(f"{self.name} has {named}{did_you_mean(start, known)} -> use {', '.join(known)}")
        return fields

    def _entries(self, depth: int) -> dict[str, tuple["Value", "Value"]]:
        if self._plain() in _NULLS or (self.is_list and not self._node.value):
            return {}
        if not self.is_mapping:
            raise self._wrong_type("a mapping")
        if depth > _DEPTH_MAX:
            raise self.error(f"{_MERGE_KEY} merges a mapping into itself")
        own: dict[str, tuple[Value, Value]] = {}
        for key_node, node in self._node.value:
            key = Value(key_node, f"a key of {self.name}", self._document)
            if not isinstance(key_node, yaml.ScalarNode):
                raise key._wrong_type("a text")
            if (name := key_node.value) in own:
                line = own[name][0]._node.start_mark.line + 1
                raise key.error(f"{self.name} has the key {name!r} already in line {line} -> merge the two")
            own[name] = key, Value(node, name, self._document, is_in_braces=self._is_flow())
        if _MERGE_KEY in own and own[_MERGE_KEY][0]._plain():
            for merged in own.pop(_MERGE_KEY)[1].items():
                own = merged._entries(depth + 1) | own
        return own

    def _is_flow(self) -> bool:
        return isinstance(self._node, yaml.CollectionNode) and bool(self._node.flow_style)

    def _plain(self) -> str | None:
        """Return the text of a scalar without quotes, or else None."""
        is_plain = isinstance(self._node, yaml.ScalarNode) and not self._node.style
        return str(self._node.value) if is_plain else None

    def _wrong_type(self, wanted: str) -> FileError:
        """The value is not quoted, because a user may have put a password there."""
        if isinstance(self._node, yaml.ScalarNode):
            found = "is empty" if self._plain() in _NULLS else "has another value"
        else:
            found = "is a mapping" if self.is_mapping else "is a list"
        return self.error(f"{self.name} must be {wanted}, but {found}")


class _Document:
    def __init__(self, source: str) -> None:
        self.source = source
        self.value_count = 0


def read_yaml(text: str, source: str) -> Value:
    """Return the top of the one document in `text`. Raises FileError."""
    try:
        _check_events(text, source)
        nodes = [each for each in yaml.compose_all(text, _LOADER) if each.value != ""]
    except yaml.MarkedYAMLError as error:
        problem = _mistake(text, error) or ", ".join(filter(None, (error.context, error.problem)))
        raise FileError(f"{source}{_line(error.problem_mark)}: the file is not valid YAML: {problem}") from None
    except yaml.YAMLError:
        raise FileError(f"{source} has a control character, which YAML does not allow") from None
    if len(nodes) > 1:
        raise FileError(f"{source}{_line(nodes[1].start_mark)}: the file must be a single document -> remove the ---")
    if not nodes:
        raise FileError(f"{source} is empty -> declare topics, services, queues or subjects in it")
    return Value(nodes[0], "the file", _Document(source))


def _mistake(text: str, error: yaml.MarkedYAMLError) -> str | None:
    lines = text.splitlines()
    for mark in filter(None, (error.problem_mark, error.context_mark)):
        line = lines[mark.line] if mark.line < len(lines) else ""
        if mistake := _MISTAKES.get("\t" if line.lstrip(" ").startswith("\t") else line[mark.column : mark.column + 1]):
            return mistake
    return None


def _check_events(text: str, source: str) -> None:
    """The library builds its nodes by recursion in C, and would ignore a tag."""
    depth = 0
    for event in yaml.parse(text, _LOADER):
        depth += isinstance(event, yaml.CollectionStartEvent) - isinstance(event, yaml.CollectionEndEvent)
        if depth > _DEPTH_MAX or getattr(event, "tag", None):
            problem = (
                "the values are nested too deeply"
                if depth > _DEPTH_MAX
                else "tags are not supported -> put a value that begins with ! in quotes"
            )
            raise FileError(f"{source}{_line(event.start_mark)}: {problem}")


def _line(mark: Any) -> str:
    return "" if mark is None else f":{mark.line + 1}"
