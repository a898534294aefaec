"""Parses a filter of JSONPath (RFC 9535), without the parts that `where.py` refuses. No I/O.

Numbers are exact. `where.py` checks the types of the operands.
"""

import json
import re
from decimal import Decimal
from typing import Final, NamedTuple

from tools.search.content import FilterError


class Constant(NamedTuple):
    value: Decimal | str | bool | None


class Path(NamedTuple):
    #: The names and indexes with which the path begins.
    steps: list[str | int]
    #: The selectors from the first that may select several children.
    rest: "list[Selector]"


class Call(NamedTuple):
    """A function, or an operator such as `!`, `&&` or `==`."""

    name: str
    arguments: "list[Node]"


class Where(NamedTuple):
    """Selects the children for which `condition` is true. Without one, it is the wildcard."""

    condition: "Node | None"


Node = Constant | Path | Call
Selector = str | int | slice | Where


class MalformedFilter(ValueError):
    """The text says what was expected, and where."""


_NESTING_MAX: Final = 100
_BLANKS: Final = re.compile(r"[ \t\r\n]*")
_NAME: Final = r"[A-Za-z_\x80-\U0010ffff][A-Za-z0-9_\x80-\U0010ffff]*"
_INTEGER: Final = r"-?[0-9]{1,16}"
_NUMBER: Final = r"-?[0-9]+(?:\.[0-9]+)?(?:[eE][-+]?[0-9]{1,9})?"
_STRING: Final = r"""'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*\""""
_WORDS: Final = {"true": True, "false": False, "null": None}
_ONE_SELECTOR: Final = "a path cannot have .. or a list of selectors -> name each path, and join them with ||"


def parse_filter(text: str) -> Node:
    """Raises MalformedFilter, and FilterError for what the standard has and this parser lacks."""
    parser = _Parser(text)
    node = parser.condition()
    if parser.take(r"[,\]]"):
        raise FilterError(f"{text[:80]!r} is more than one condition -> join conditions with && or ||")
    parser.expect(r"\Z", "an operator or the end")
    return node


class _Parser:
    def __init__(self, text: str) -> None:
        self._text = text
        self._position = 0
        self._nesting = 0

    def take(self, pattern: str) -> re.Match[str] | None:
        """Skip blanks, and consume the text that matches, if any does."""
        blanks = _BLANKS.match(self._text, self._position)
        assert blanks is not None
        match = re.compile(pattern).match(self._text, blanks.end())
        self._position = (match or blanks).end()
        return match

    def expect(self, pattern: str, description: str) -> re.Match[str]:
        if (match := self.take(pattern)) is None:
            rest = self._text[self._position :]
            raise MalformedFilter(f"{description} is expected {f'before {rest[:20]!r}' if rest else 'at the end'}")
        return match

    def condition(self) -> Node:
        node = self._conjunction()
        while self.take(r"\|\|"):
            node = Call("||", [node, self._conjunction()])
        return node

    def _conjunction(self) -> Node:
        node = self._comparison()
        while self.take("&&"):
            node = Call("&&", [node, self._comparison()])
        return node

    def _comparison(self) -> Node:
        node = self._operand()
        while operator := self.take("[=!]=|[<>]=?"):
            node = Call(operator[0], [node, self._operand()])
        return node

    def _operand(self) -> Node:
        self._nesting += 1
        if self._nesting > _NESTING_MAX:
            raise MalformedFilter("it is nested too deeply")
        node = self._term()
        self._nesting -= 1
        return node

    def _term(self) -> Node:
        if self.take("!"):
            return Call("!", [self._operand()])
        if self.take(r"\("):
            node = self.condition()
            self.expect(r"\)", "a closing parenthesis")
            return node
        if self.take("@"):
            return self._path()
        if self.take(r"\$"):
            raise FilterError("a path begins with @, which is the record -> write a path such as @.value.status")
        if function := self.take(r"([a-z][a-z0-9_]*)\("):
            arguments = [self.condition()]
            while self.take(","):
                arguments.append(self.condition())
            self.expect(r"\)", "a closing parenthesis")
            return Call(function[1], arguments)
        if string := self.take(_STRING):
            return Constant(_unquoted(string[0]))
        if number := self.take(_NUMBER):
            return Constant(Decimal(number[0]))
        return Constant(_WORDS[self.expect(r"(true|false|null)\b", "a path, a number or a text in quotes")[0]])

    def _path(self) -> Path:
        path = Path([], [])
        while (selector := self._segment()) is not None:
            if isinstance(selector, str | int) and not path.rest:
                path.steps.append(selector)
            else:
                path.rest.append(selector)
        return path

    def _segment(self) -> Selector | None:
        if self.take(r"\.\."):
            raise FilterError(_ONE_SELECTOR)
        if self.take(r"\.\*"):
            return Where(None)
        if name := self.take(rf"\.({_NAME})"):
            return name[1]
        if not self.take(r"\["):
            return None
        selector = self._selector()
        if self.take(","):
            raise FilterError(_ONE_SELECTOR)
        self.expect(r"\]", "a closing bracket")
        return selector

    def _selector(self) -> Selector:
        if self.take(r"\*"):
            return Where(None)
        if self.take(r"\?"):
            return Where(self.condition())
        if string := self.take(_STRING):
            return _unquoted(string[0])
        if bounds := self.take(rf"({_INTEGER})?\s*:\s*({_INTEGER})?\s*(?::\s*({_INTEGER})?)?"):
            return slice(*(each and int(each) for each in bounds.groups()))
        return int(self.expect(_INTEGER, "a name in quotes, an index, a slice, * or ?")[0])


def _unquoted(string: str) -> str:
    """The escapes are JSON's, and a text in single quotes escapes those instead of double quotes."""
    body = re.sub(r"""\\.|\"""", lambda found: {"\\'": "'", '"': '\\"'}.get(found[0], found[0]), string[1:-1])
    try:
        return str(json.loads(f'"{body}"'))
    except ValueError:
        raise MalformedFilter(f"{string[:20]!r} has a control character or an unknown escape") from None
