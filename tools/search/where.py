"""Conditions in the syntax of JSONPath's filters (RFC 9535), such as `@.value.cents > 5000`. No I/O.

The parsed condition is turned into functions, which count what makes a result misleading, such as a missing path.
A path visits each part of a record at most once, so the work is at most the condition's size times the record's.
"""

import re
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from decimal import Decimal
from typing import Any, Final

from client.consumer.record_reader import ConsumerRecord
from client.wording import count
from tools.reports.json_equality import are_equal
from tools.search.content import MISSING, PARTS, FilterError, NotJson, content_of
from tools.search.filter_syntax import Call, Constant, MalformedFilter, Node, Path, Selector, parse_filter

CONDITION_CHARS_MAX: Final = 2000

#: A compiled part of a condition. Its argument is what `@` stands for.
_Evaluate = Callable[[Any], Any]

_EXAMPLE: Final = "write a condition such as @.value.status != 'paid' && @.value.cents > 5000"
_NUMERIC_TEXT: Final = re.compile(r"-?[0-9]+(\.[0-9]+)?([eE][-+]?[0-9]{1,6})?")
_KINDS: Final[dict[type, str]] = {
    **dict.fromkeys((int, Decimal), "number"),
    **dict.fromkeys((str, NotJson), "string"),
    bool: "boolean",
    list: "array",
    dict: "object",
}
#: What is counted for a path -> the note about those records.
_NOTES: Final = {
    "lacking": "{path} is missing in {records}, for which != is true",
    "unlike": "{path} has another type than the other side of its comparison in {records}",
    "as text": "{path} is compared as text, with another result than as a number in {records} -> omit the quotes",
    "false": "{path} alone tests only that the field exists, and is false in {records} -> write {path} == true",
}


def _contains(whole: Any, part: Any) -> bool:
    if isinstance(whole, list):
        return any(are_equal(*_comparable(each, part)) for each in whole)
    return isinstance(whole, str) and isinstance(part, str) and part in whole


def _starts_with(whole: Any, part: Any) -> bool:
    return isinstance(whole, str) and isinstance(part, str) and whole.startswith(part)


_TESTS: Final = {"contains": _contains, "startswith": _starts_with}
_ARGUMENT_COUNTS: Final = dict.fromkeys(_TESTS, 2) | dict.fromkeys(("length", "count", "value"), 1)


def _is_numeric_text(content: Any) -> bool:
    return isinstance(content, str) and _NUMERIC_TEXT.fullmatch(content) is not None


def _comparable(left: Any, right: Any) -> tuple[Any, Any]:
    """Read numeric text that meets a number as a number, as Avro's decimals and Protobuf's longs are strings."""
    if isinstance(left, str):
        if _KINDS.get(type(right)) == "number" and _NUMERIC_TEXT.fullmatch(left):
            return Decimal(left), right
    elif isinstance(right, str) and _KINDS.get(type(left)) == "number" and _NUMERIC_TEXT.fullmatch(right):
        return left, Decimal(right)
    return left, right


def _is_less(left: Any, right: Any) -> bool:
    kind = _KINDS.get(type(left))
    return kind in ("number", "string") and kind == _KINDS.get(type(right)) and left < right


_COMPARISONS: Final[dict[str, Callable[[Any, Any], bool]]] = {
    "==": are_equal,
    "!=": lambda left, right: not are_equal(left, right),
    "<": _is_less,
    ">": lambda left, right: _is_less(right, left),
    "<=": lambda left, right: _is_less(left, right) or are_equal(left, right),
    ">=": lambda left, right: _is_less(right, left) or are_equal(left, right),
}


def _parse(text: str, advice: str) -> Node:
    if len(text) > CONDITION_CHARS_MAX:
        raise FilterError(f"the text has more than {CONDITION_CHARS_MAX:,} characters -> shorten it")
    try:
        return parse_filter(text)
    except MalformedFilter as error:
        raise FilterError(f"{text[:80]!r} is not understood: {error} -> {advice}") from None


def _at(content: Any, steps: Iterable[str | int]) -> Any:
    for step in steps:
        if isinstance(step, str):
            content = content.get(step, MISSING) if type(content) is dict else MISSING
        else:
            content = content[step] if type(content) is list and -len(content) <= step < len(content) else MISSING
    return content


def _children(content: Any) -> Iterable[Any]:
    return content.values() if type(content) is dict else content if type(content) is list else ()


def _written(steps: Iterable[str | int]) -> str:
    return "@" + "".join(f".{step}" if str(step).isidentifier() else f"[{step!r}]" for step in steps)


def _check_start(path: Path) -> None:
    """Raise FilterError unless the path begins with a part of the record."""
    if not (steps := path.steps) or steps[0] not in PARTS:
        problem = f"a record has no {_written(steps)}" if steps else "a path must name a part of the record"
        raise FilterError(f"{problem}; its parts are {', '.join(PARTS)} -> write {_written(['value', *steps])}")


def compile_path(text: str) -> tuple[str, Callable[[dict[str, Any]], Any]]:
    """Return the part of a record that a path begins with, and a function of `content_of`. Raises FilterError."""
    advice = "write a path such as @.key or @.value.items[0].sku"
    if isinstance(path := _parse(text, advice), Path):
        _check_start(path)
        if not path.rest:
            return str(path.steps[0]), lambda content: _at(content, path.steps)
    raise FilterError(f"{text[:80]!r} is not the path of one value -> {advice}")


class Conditions:
    """Conditions that must all be true. `counts` receives what the notes report. Raises FilterError."""

    def __init__(self, texts: Sequence[str], counts: Counter[str]) -> None:
        #: The parts of a record that the conditions read.
        self.parts: set[str] = set()
        self._counts = counts
        self._paths: dict[str, None] = {}
        self._looks_into_value = False
        #: What is counted for the present record. A record counts once, however often a condition repeats a path.
        self._marks: set[str] = set()
        try:
            self._tests = [self._test(_parse(text, _EXAMPLE), is_top=True) for text in texts]
        except RecursionError:
            raise FilterError("the condition is nested too deeply -> simplify it") from None

    def matches(self, record: ConsumerRecord) -> bool:
        """The caller has decoded the key and the value."""
        content, marks, counts = content_of(record, self.parts), self._marks, self._counts
        try:
            # Every path is looked up, also after a false condition, or it could seem to be in no record.
            results = [test(content) for test in self._tests]
        except RecursionError:
            results = [False]
            marks.add("not JSON")
        if self._looks_into_value and type(content["value"]) is NotJson:
            marks.add("not JSON")
        for mark in marks:
            counts[mark] += 1
        marks.clear()
        return all(results)

    def missing_paths(self) -> list[str]:
        """Return the paths that were looked up, and never found."""
        return [path for path in self._paths if self._counts[f"missing {path}"] and not self._counts[f"found {path}"]]

    def notes(self) -> list[str]:
        missing = self.missing_paths()
        notes = [
            note.format(path=path, records=count(number, "record"))
            for path in self._paths
            for kind, note in _NOTES.items()
            if path not in missing and (number := self._counts[f"{kind} {path}"])
        ]
        if number := self._counts["not JSON"]:
            notes.append(f"the value is not JSON in {count(number, 'record')}")
        return notes

    def _test(self, node: Node, *, is_top: bool) -> _Evaluate:
        """Return a function that is true or false."""
        match node:
            case Path():
                return self._existence(node, is_top=is_top)
            case Call("!", [operand]):
                negated = self._test(operand, is_top=is_top)
                return lambda current: not negated(current)
            case Call("&&" | "||" as operator, operands):
                left, right = (self._test(each, is_top=is_top) for each in operands)
                if operator == "&&":
                    return lambda current: left(current) & right(current)
                return lambda current: left(current) | right(current)
            case Call(operator, _) if operator in _COMPARISONS:
                return self._comparison(node, is_top=is_top)
            case Call(name, [_, _]) if name in _TESTS:
                return self._part_test(node, is_top=is_top)
            case Call("match" | "search" as name, _):
                raise FilterError(f"{name}() could take any time for one record -> use contains() or startswith()")
        _check_function(node)
        raise FilterError(f"a part of the condition is neither true nor false -> {_EXAMPLE}")

    def _existence(self, path: Path, *, is_top: bool) -> _Evaluate:
        select, rest = self._nodes(path, is_top=is_top), path.rest
        mark, add = f"false {_written(path.steps)}", self._marks.add

        def exists(current: Any) -> bool:
            found = select(current)
            if found and found[0] is False and not rest:
                add(mark)
            return bool(found)

        return exists

    def _part_test(self, node: Call, *, is_top: bool) -> _Evaluate:
        whole, part = (self._value(each, is_top=is_top) for each in node.arguments)
        test, add, subject = _TESTS[node.name], self._marks.add, node.arguments[0]
        mark = f"unlike {_written(subject.steps) if isinstance(subject, Path) else ''}"

        def evaluate(current: Any) -> bool:
            first, second = whole(current), part(current)
            kinds = _KINDS.get(type(first)), _KINDS.get(type(second))
            if None not in kinds and kinds != ("string", "string") and (test, kinds[0]) != (_contains, "array"):
                add(mark)
            return test(first, second)

        return evaluate

    def _comparison(self, node: Call, *, is_top: bool) -> _Evaluate:
        left, right = (self._value(each, is_top=is_top) for each in node.arguments)
        compare, is_unequal, add = _COMPARISONS[node.name], node.name == "!=", self._marks.add
        left_path, right_path = (_written(side.steps) if isinstance(side, Path) else "" for side in node.arguments)
        is_order = node.name not in ("==", "!=")
        has_constant = any(isinstance(side, Constant) for side in node.arguments)

        def evaluate(current: Any) -> bool:
            first, second = left(current), right(current)
            if is_order and _is_numeric_text(first) and _is_numeric_text(second):
                by_number = compare(Decimal(first), Decimal(second))
                if not has_constant:
                    return by_number
                if by_number != compare(first, second):
                    add(f"as text {left_path or right_path}")
            elif type(first) is not type(second):
                first, second = _comparable(first, second)
                kinds = _KINDS.get(type(first)), _KINDS.get(type(second))
                if None not in kinds and kinds[0] != kinds[1]:
                    add(f"unlike {left_path or right_path}")
                elif is_unequal and (first is MISSING or second is MISSING):
                    add(f"lacking {left_path if first is MISSING else right_path}")
            return compare(first, second)

        return evaluate

    def _value(self, node: Node, *, is_top: bool) -> _Evaluate:
        """Return a function that yields one value, or MISSING."""
        match node:
            case Constant(value):
                return lambda current: value
            case Path(_, []):
                return self._lookup(node, is_top=is_top)
            case Call("length", [argument]):
                measured = self._value(argument, is_top=is_top)
                return lambda current: len(it) if isinstance(it := measured(current), str | list | dict) else MISSING
            case Call("count" | "value" as name, [Path() as path]):
                select = self._nodes(path, is_top=is_top)
                if name == "count":
                    return lambda current: len(select(current))
                return lambda current: found[0] if len(found := select(current)) == 1 else MISSING
        _check_function(node)
        raise FilterError(f"only single values can be compared -> {_EXAMPLE}")

    def _lookup(self, start: Path, *, is_top: bool) -> _Evaluate:
        """Return a function that yields the value at the steps of a path, or MISSING."""
        if is_top:
            _check_start(start)
        steps = start.steps
        path, add = _written(steps), self._marks.add
        self._paths[path] = None
        if is_top:
            self.parts.add(str(steps[0]))
            self._looks_into_value |= steps[0] == "value" and len(steps) > 1
        missing, found = f"missing {path}", f"found {path}"

        def look_up(current: Any) -> Any:
            content = _at(current, steps)
            add(missing if content is MISSING else found)
            return content

        return look_up

    def _nodes(self, path: Path, *, is_top: bool) -> _Evaluate:
        """Return a function that lists the values that a path selects."""
        first, others = self._lookup(path, is_top=is_top), [self._selector(each) for each in path.rest]

        def select(current: Any) -> list[Any]:
            found = [first(current)]
            for selector in others:
                found = [child for each in found for child in selector(each)]
            return [each for each in found if each is not MISSING]

        return select

    def _selector(self, selector: Selector) -> _Evaluate:
        if isinstance(selector, str | int):
            return lambda content: (_at(content, (selector,)),)
        if isinstance(selector, slice):
            return lambda content: content[selector] if type(content) is list and selector.step != 0 else ()
        if selector.condition is None:
            return _children
        test = self._test(selector.condition, is_top=False)
        return lambda content: filter(test, _children(content))


def _check_function(node: Node) -> None:
    """Raise FilterError for the call of an unknown function, or with the wrong number of arguments."""
    if isinstance(node, Call) and node.name.isidentifier() and _ARGUMENT_COUNTS.get(node.name) != len(node.arguments):
        raise FilterError(
            f"there is no function {node.name[:40]}() with {count(len(node.arguments), 'argument')} -> use "
            "length(value), count(path), value(path), contains(whole, part) or startswith(whole, part)"
        )
