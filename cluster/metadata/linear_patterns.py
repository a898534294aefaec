"""Regular expressions for topic names in RE2's syntax, without the library RE2, which is optional.

A pattern is compiled to a DFA. Matching never backtracks, and its cost depends only on the length of the name. Topic
names use few characters (`ALPHABET`), so most DFAs are small; a pattern that needs a large one is rejected.

Differs from RE2: an unknown Unicode script (`\\p{Klingon}`) is not an error, and matches nothing.

Source: https://github.com/google/re2/wiki/Syntax
"""

import re
import string
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Final

from cluster.structures.value_class import value_class

ALPHABET: Final = frozenset(string.ascii_letters + string.digits + "._-")
#: The size limit of a pattern, with all repetitions expanded.
_INSTRUCTIONS_MAX: Final = 10_000
#: The most instructions visited while the DFA is built. That many take about a tenth of a second.
_WORK_MAX: Final = 100_000
_NESTING_MAX: Final = 100
_REPEAT_MAX: Final = 1000

_WORD: Final = ALPHABET - set(".-")
_DIGITS: Final = frozenset(string.digits)
_LETTERS: Final = frozenset(string.ascii_letters)
_UPPER: Final = frozenset(string.ascii_uppercase)
_LOWER: Final = frozenset(string.ascii_lowercase)
_EMPTY: Final[frozenset[str]] = frozenset()

_PERL: Final = {"d": _DIGITS, "w": _WORD, "s": _EMPTY}
_POSIX: Final = {
    "alnum": _LETTERS | _DIGITS, "alpha": _LETTERS, "ascii": ALPHABET, "blank": _EMPTY, "cntrl": _EMPTY,
    "digit": _DIGITS, "graph": ALPHABET, "lower": _LOWER, "print": ALPHABET, "punct": frozenset("._-"),
    "space": _EMPTY, "upper": _UPPER, "word": _WORD, "xdigit": frozenset(string.hexdigits),
}  # fmt: skip
#: The characters of the alphabet in each Unicode category and script. All others have none.
_UNICODE: Final = {
    "Any": ALPHABET, "L": _LETTERS, "Lu": _UPPER, "Ll": _LOWER, "N": _DIGITS, "Nd": _DIGITS, "P": frozenset("._-"),
    "Pc": frozenset("_"), "Pd": frozenset("-"), "Po": frozenset("."), "Latin": _LETTERS,
    "Common": _DIGITS | frozenset("._-"),
}  # fmt: skip
_CATEGORIES: Final = re.compile("C[cfos]?|L[lmotu]?|M[cen]?|N[dlo]?|P[cdefios]?|S[ckmo]?|Z[lps]?")
_SCRIPTS: Final = re.compile("[A-Z][A-Za-z_]{2,}")
_CONTROLS: Final = {"a": "\a", "f": "\f", "n": "\n", "r": "\r", "t": "\t", "v": "\v"}
#: Non-ASCII letters that equal an ASCII letter when case is ignored.
_FOLDED: Final = {"k": "\u212a", "K": "\u212a", "s": "\u017f", "S": "\u017f"}

_REPEAT: Final = re.compile(r"\{([0-9]+)(,?)([0-9]*)\}")
_FLAGS: Final = re.compile(r"\(\?([imsU]*)(?:-([imsU]+))?([:)])")
_NAME: Final = re.compile(r"\(\?P?<(\w+)>")
_HEX: Final = re.compile(r"\\x(?:([0-9a-fA-F]{2})|\{([0-9a-fA-F]+)\})")
_OCTAL: Final = re.compile(r"\\(0[0-7]{0,2}|[1-7][0-7]{1,2})")
_GROUP: Final = re.compile(r"\\([pP])(?:\{(\^?)([^}]*)\}|(.))", re.DOTALL)
_POSIX_GROUP: Final = re.compile(r"\[:(\^?)(.*?):\]", re.DOTALL)


class PatternError(ValueError):
    """The pattern is invalid or too large."""


# The syntax tree of a pattern.


@value_class(frozen=True, slots=True)
class _CharSet:
    """One character of a set."""

    characters: frozenset[str]


@value_class(frozen=True, slots=True)
class _Assertion:
    """A zero-width assertion: `^`, `$`, `b` or `B`."""

    kind: str


@value_class(frozen=True, slots=True)
class _Concatenation:
    parts: tuple["_Node", ...]


@value_class(frozen=True, slots=True)
class _Alternation:
    options: tuple["_Node", ...]


@value_class(frozen=True, slots=True)
class _Repeated:
    part: "_Node"
    min_count: int
    #: None means unbounded.
    max_count: int | None


_Node = _CharSet | _Assertion | _Concatenation | _Alternation | _Repeated


class _Parser:
    """Parses a pattern from left to right."""

    def __init__(self, text: str) -> None:
        self._text = text
        self._position = 0
        self._names: set[str] = set()

    def read(self) -> _Node:
        node = self._alternatives(depth=0, fold=False)
        if self._position < len(self._text):
            raise PatternError(f"unexpected ): {self._text}")
        return node

    def _alternatives(self, *, depth: int, fold: bool) -> _Node:
        """Parse up to the closing parenthesis or the end. With `fold`, case is ignored."""
        if depth > _NESTING_MAX:
            raise PatternError("expression nests too deeply")
        options: list[_Node] = []
        parts: list[_Node] = []
        repeated = ""
        while self._position < len(self._text) and self._text[self._position] != ")":
            before = self._position
            character = self._text[before]
            bounds = self._repetition()
            if bounds is not None:
                operator = self._text[before : self._position]
                if repeated:
                    raise PatternError(f"bad repetition operator: {repeated}{operator}")
                if not parts:
                    raise PatternError(f"no argument for repetition operator: {operator}")
                parts[-1] = _Repeated(parts[-1], *bounds)
                repeated = operator
                continue
            repeated = ""
            if character == "|":
                self._position += 1
                options.append(_Concatenation(tuple(parts)))
                parts = []
            elif character == "(":
                flags = _FLAGS.match(self._text, self._position)
                inner = fold
                if flags is not None:
                    inner = (fold or "i" in flags[1]) and "i" not in (flags[2] or "")
                    self._position = flags.end()
                    if flags[3] == ")":
                        fold = inner
                        continue
                else:
                    self._open()
                parts.append(self._alternatives(depth=depth + 1, fold=inner))
                if self._position == len(self._text):
                    raise PatternError(f"missing ): {self._text}")
                self._position += 1
            elif self._text.startswith("\\Q", self._position):
                end = self._text.find("\\E", self._position + 2)
                literal = self._text[self._position + 2 : end if end >= 0 else None]
                parts.extend(_CharSet(_between(c, c, fold)) for c in literal)
                self._position = len(self._text) if end < 0 else end + 2
            else:
                parts.append(self._single(fold))
        return _Alternation((*options, _Concatenation(tuple(parts)))) if options else _Concatenation(tuple(parts))

    def _open(self) -> None:
        """Skip the opening of a capturing group."""
        name = _NAME.match(self._text, self._position)
        if name is not None:
            if name[1] in self._names:
                raise PatternError(f"duplicate capture group name: {name[1]}")
            self._names.add(name[1])
            self._position = name.end()
        elif self._text.startswith("(?", self._position):
            raise PatternError(f"invalid perl operator: {self._text[self._position : self._position + 3]}")
        else:
            self._position += 1

    def _repetition(self) -> tuple[int, int | None] | None:
        """Parse a repetition into (min, max), or return None. A brace without valid bounds is a literal."""
        simple = {"*": (0, None), "+": (1, None), "?": (0, 1)}.get(self._text[self._position])
        if simple is not None:
            self._position += 1
        else:
            found = _REPEAT.match(self._text, self._position)
            if found is None:
                return None
            min_count = int(found[1][:5])
            max_count = int(found[3][:5]) if found[3] else None if found[2] else min_count
            if max(min_count, max_count or 0) > _REPEAT_MAX or (max_count is not None and max_count < min_count):
                raise PatternError(f"invalid repetition size: {found[0]}")
            simple = (min_count, max_count)
            self._position = found.end()
        # A lazy repetition matches the same names.
        if self._text.startswith("?", self._position):
            self._position += 1
        return simple

    def _single(self, fold: bool) -> _Node:
        character = self._text[self._position]
        if character == "[":
            return _CharSet(self._class(fold))
        if character == "\\":
            escaped = self._text[self._position + 1 : self._position + 2]
            assertion = {"A": "^", "z": "$", "b": "b", "B": "B"}.get(escaped)
            if assertion is not None:
                self._position += 2
                return _Assertion(assertion)
            if escaped == "C":
                self._position += 2
                return _CharSet(ALPHABET)
            return _CharSet(self._group(fold) or _EMPTY) if self._is_group() else _CharSet(self._literal(fold))
        if character in "^$":
            self._position += 1
            return _Assertion(character)
        if character == ".":
            self._position += 1
            return _CharSet(ALPHABET)
        return _CharSet(self._literal(fold))

    def _literal(self, fold: bool) -> frozenset[str]:
        character = self._character()
        return _between(character, character, fold)

    def _is_group(self) -> bool:
        return self._text[self._position] == "\\" and self._text[self._position + 1 : self._position + 2] in set(
            "dDsSwWpP"
        )

    def _group(self, fold: bool) -> frozenset[str]:
        letter = self._text[self._position + 1]
        if letter.lower() != "p":
            self._position += 2
            found = _PERL[letter.lower()]
            return found if letter.islower() else ALPHABET - found
        group = _GROUP.match(self._text, self._position)
        name = (group[3] if group[4] is None else group[4]) if group is not None else ""
        if group is None or not (_CATEGORIES.fullmatch(name) or _SCRIPTS.fullmatch(name)):
            raise PatternError(f"invalid character class range: {self._text[self._position : self._position + 20]}")
        self._position = group.end()
        found = _UNICODE.get(name, _EMPTY)
        if fold:
            found = frozenset(c for c in ALPHABET if c.lower() in found or c.upper() in found)
        return found if (letter == "p") != bool(group[2]) else ALPHABET - found

    def _class(self, fold: bool) -> frozenset[str]:
        begin = self._position
        self._position += 1
        negated = self._text.startswith("^", self._position)
        self._position += negated
        found: set[str] = set()
        first = True
        while first or not self._text.startswith("]", self._position):
            if self._position >= len(self._text):
                raise PatternError(f"missing ]: {self._text[begin:]}")
            first = False
            named = _POSIX_GROUP.match(self._text, self._position)
            if named is not None:
                if named[2] not in _POSIX:
                    raise PatternError(f"invalid character class range: {named[0]}")
                self._position = named.end()
                found |= ALPHABET - _POSIX[named[2]] if named[1] else _POSIX[named[2]]
            elif self._is_group():
                found |= self._group(fold)
            else:
                start = self._position
                low = high = self._character()
                rest = self._text[self._position : self._position + 2]
                if len(rest) == 2 and rest[0] == "-" and rest[1] != "]":
                    self._position += 1
                    high = self._character()
                if high < low:
                    raise PatternError(f"invalid character class range: {self._text[start : self._position]}")
                found |= _between(low, high, fold)
        self._position += 1
        return ALPHABET - found if negated else frozenset(found)

    def _character(self) -> str:
        """Parse a literal or escaped character."""
        character = self._text[self._position]
        if character != "\\":
            self._position += 1
            return character
        for expression, base in ((_HEX, 16), (_OCTAL, 8)):
            number = expression.match(self._text, self._position)
            if number is not None:
                code = int(next(filter(None, number.groups())), base)
                if code <= 0x10FFFF:
                    self._position = number.end()
                    return chr(code)
        escaped = self._text[self._position + 1 : self._position + 2]
        if not escaped:
            raise PatternError("trailing \\")
        if escaped not in _CONTROLS and (escaped >= "\x80" or escaped in _LETTERS or escaped in _DIGITS):
            raise PatternError(f"invalid escape sequence: \\{escaped}")
        self._position += 2
        return _CONTROLS.get(escaped, escaped)


def _between(low: str, high: str, fold: bool) -> frozenset[str]:
    """Return the characters of the alphabet from `low` to `high`, inclusive."""
    if not fold:
        return frozenset(c for c in ALPHABET if low <= c <= high)
    return frozenset(
        c for c in ALPHABET if any(low <= same <= high for same in (c.lower(), c.upper(), _FOLDED.get(c, c)))
    )


# The pattern as an NFA program, whose instructions are numbered.


@dataclass(slots=True)
class _Instruction:
    #: The condition for continuing: a character of a set, or an assertion. None always holds.
    condition: frozenset[str] | str | None
    successors: list[int]


class _Program:
    def __init__(self, pattern: _Node) -> None:
        self.instructions = [_Instruction(None, [])]
        self.begin = self._compile(pattern, 0)

    def _add(self, condition: frozenset[str] | str | None, successors: Sequence[int]) -> int:
        if len(self.instructions) >= _INSTRUCTIONS_MAX:
            raise PatternError("pattern too large")
        self.instructions.append(_Instruction(condition, list(successors)))
        return len(self.instructions) - 1

    def _compile(self, node: _Node, successor: int) -> int:
        """Compile `node` to continue at the instruction `successor`, and return its first instruction."""
        match node:
            case _CharSet():
                return self._add(node.characters, [successor])
            case _Assertion():
                return self._add(node.kind, [successor])
            case _Concatenation():
                for part in reversed(node.parts):
                    successor = self._compile(part, successor)
                return successor
            case _Alternation():
                return self._add(None, [self._compile(option, successor) for option in node.options])
            case _Repeated():
                if node.max_count is None:
                    loop = self._add(None, [successor])
                    self.instructions[loop].successors.append(self._compile(node.part, loop))
                    successor = loop
                else:
                    end = successor
                    for _ in range(node.max_count - node.min_count):
                        successor = self._add(None, [end, self._compile(node.part, successor)])
                for _ in range(node.min_count):
                    successor = self._compile(node.part, successor)
                return successor


class LinearPattern:
    """A compiled pattern."""

    __slots__ = ("_accepts", "_next", "programsize")

    def __init__(self, text: str) -> None:
        """Raises PatternError."""
        program = _Program(_Parser(text).read())
        #: The cost of matching one character, in RE2 instructions.
        self.programsize = 100
        #: The DFA: state -> character -> next state, starting at state 0. A missing entry means no match.
        self._next: list[dict[str, int]] = []
        self._accepts: list[bool] = []
        self._build_dfa(program)

    def fullmatch(self, name: str) -> bool | None:
        """Return True if all of `name` matches, and None otherwise. `name` must consist of characters in `ALPHABET`."""
        state = 0
        transitions = self._next
        for character in name:
            found = transitions[state].get(character)
            if found is None:
                return None
            state = found
        return self._accepts[state] or None

    def _build_dfa(self, program: _Program) -> None:
        instructions = program.instructions
        has_assertions = any(isinstance(instruction.condition, str) for instruction in instructions)
        classes = _character_classes(
            {i.condition for i in instructions if isinstance(i.condition, frozenset)}, has_assertions=has_assertions
        )
        #: DFA state numbers by (NFA instructions, previous character). The character is "" without assertions.
        numbers = {(frozenset([program.begin]), ""): 0}
        queue = list(numbers)
        work = 0
        for reached, before in queue:
            at_end = closure = _epsilon_closure(instructions, reached, before, "")
            row: dict[str, int] = {}
            for characters in classes:
                character = characters[0]
                if has_assertions:
                    closure = _epsilon_closure(instructions, reached, before, character)
                work += len(closure)
                if work > _WORK_MAX:
                    raise PatternError("pattern too complex")
                follows: set[int] = set()
                for number in closure:
                    condition = instructions[number].condition
                    if isinstance(condition, frozenset) and character in condition:
                        follows.update(instructions[number].successors)
                if follows:
                    state = (frozenset(follows), character if has_assertions else "")
                    if state not in numbers:
                        numbers[state] = len(numbers)
                        queue.append(state)
                    row.update(dict.fromkeys(characters, numbers[state]))
            self._next.append(row)
            self._accepts.append(0 in at_end)


def _character_classes(sets: Iterable[frozenset[str]], *, has_assertions: bool) -> list[str]:
    """Split the alphabet into classes of characters that no set distinguishes."""
    distinguishing = [*sets, _WORD] if has_assertions else list(sets)
    groups: dict[tuple[bool, ...], str] = {}
    for character in sorted(ALPHABET):
        key = tuple(character in one for one in distinguishing)
        groups[key] = groups.get(key, "") + character
    return list(groups.values())


def _epsilon_closure(
    instructions: Sequence[_Instruction], reached: frozenset[int], before: str, after: str
) -> set[int]:
    """Return the instructions reachable without a character, between `before` and `after` ("" at the name's ends)."""
    seen = set(reached)
    queue = list(reached)
    for number in queue:
        condition = instructions[number].condition
        if condition is None or (isinstance(condition, str) and _assertion_holds(condition, before, after)):
            new = [target for target in instructions[number].successors if target not in seen]
            seen.update(new)
            queue.extend(new)
    return seen


def _assertion_holds(assertion: str, before: str, after: str) -> bool:
    match assertion:
        case "^":
            return not before
        case "$":
            return not after
    return ((before in _WORD) != (after in _WORD)) == (assertion == "b")
