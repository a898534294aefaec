"""Conditions in the syntax of JSONPath's filters (RFC 9535), such as `@.value.cents > 5000`. No I/O.

`python-jsonpath` parses a condition and checks its types. The tree is then turned into functions, which are several
times faster than the library's evaluation and count what makes a result misleading, such as a path that is missing.
A path visits each part of a record at most once, so the work is at most the condition's size times the record's.
"""

import re
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from decimal import Decimal
from typing import Any, Final

from jsonpath import JSONPath, JSONPathEnvironment, JSONPathError, selectors
from jsonpath import filter as nodes
from jsonpath.function_extensions import ExpressionType, FilterFunction
from jsonpath.parse import Parser
from jsonpath.segments import JSONPathChildSegment
from jsonpath.stream import TokenStream

from client.consumer.record_reader import ConsumerRecord
from client.wording import count
from tools.search.content import MISSING, PARTS, FilterError, NotJson, content_of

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
    "false": "{path} alone tests only that the field exists, and is false in {records} -> write {path} == true",
}


class _ExactNumbers(Parser):
    """The library reads literals as floats, which round long ids."""

    def parse_float_literal(self, stream: TokenStream) -> nodes.BaseExpression:
        return nodes.FilterExpressionLiteral(value=Decimal(stream.next().value))

    parse_integer_literal = parse_float_literal


class _Test(FilterFunction):
    """A function of two values that is true or false."""

    def __init__(self, test: Callable[[Any, Any], bool]) -> None:
        self._test = test

    @property
    def arg_types(self) -> list[ExpressionType]:
        return [ExpressionType.VALUE, ExpressionType.VALUE]

    @property
    def return_type(self) -> ExpressionType:
        return ExpressionType.LOGICAL

    def __call__(self, whole: Any, part: Any) -> bool:
        return self._test(whole, part)


def _contains(whole: Any, part: Any) -> bool:
    if isinstance(whole, list):
        return any(_are_equal(*_comparable(each, part)) for each in whole)
    return isinstance(whole, str) and isinstance(part, str) and part in whole


def _starts_with(whole: Any, part: Any) -> bool:
    return isinstance(whole, str) and isinstance(part, str) and whole.startswith(part)


_TESTS: Final = {"contains": _contains, "startswith": _starts_with}


class _Environment(JSONPathEnvironment):
    parser_class = _ExactNumbers

    def setup_function_extensions(self) -> None:
        super().setup_function_extensions()
        self.function_extensions |= {name: _Test(test) for name, test in _TESTS.items()}


def _comparable(left: Any, right: Any) -> tuple[Any, Any]:
    """Read numeric text that meets a number as a number, as Avro's decimals and Protobuf's longs are strings."""
    if isinstance(left, str):
        if _KINDS.get(type(right)) == "number" and _NUMERIC_TEXT.fullmatch(left):
            return Decimal(left), right
    elif isinstance(right, str) and _KINDS.get(type(left)) == "number" and _NUMERIC_TEXT.fullmatch(right):
        return left, Decimal(right)
    return left, right


def _are_equal(left: Any, right: Any) -> bool:
    """Unlike in Python, true is not 1."""
    kind = _KINDS.get(type(left))
    if kind != _KINDS.get(type(right)):
        return False
    if kind == "array":
        return len(left) == len(right) and all(map(_are_equal, left, right))
    if kind == "object":
        return left.keys() == right.keys() and all(_are_equal(each, right[name]) for name, each in left.items())
    return bool(left == right)


def _is_less(left: Any, right: Any) -> bool:
    kind = _KINDS.get(type(left))
    return kind in ("number", "string") and kind == _KINDS.get(type(right)) and left < right


_COMPARISONS: Final[dict[str, Callable[[Any, Any], bool]]] = {
    "==": _are_equal,
    "!=": lambda left, right: not _are_equal(left, right),
    "<": _is_less,
    ">": lambda left, right: _is_less(right, left),
    "<=": lambda left, right: _is_less(left, right) or _are_equal(left, right),
    ">=": lambda left, right: _is_less(right, left) or _are_equal(left, right),
}


def _parse(text: str, advice: str) -> nodes.BaseExpression:
    if len(text) > CONDITION_CHARS_MAX:
        raise FilterError(f"the text has more than {CONDITION_CHARS_MAX:,} characters -> shorten it")
    try:
        query = _Environment(strict=True).compile(f"$[?{text}]")
    except (JSONPathError, ValueError, LookupError, ArithmeticError, RecursionError) as error:
        problem = error.message if isinstance(error, JSONPathError) else "it is malformed"
        raise FilterError(f"{text[:80]!r} is not understood: {problem} -> {advice}") from None
    found = [each for segment in query.segments for each in segment.selectors] if isinstance(query, JSONPath) else []
    if len(found) != 1 or not isinstance(found[0], selectors.Filter):
        raise FilterError(f"{text[:80]!r} is more than one condition -> join conditions with && or ||")
    return found[0].expression.expression


def _at(content: Any, steps: Iterable[str | int]) -> Any:
    for step in steps:
        if isinstance(step, str):
            content = content.get(step, MISSING) if type(content) is dict else MISSING
        else:
            content = content[step] if type(content) is list and -len(content) <= step < len(content) else MISSING
    return content


def _children(content: Any) -> Iterable[Any]:
    return content.values() if type(content) is dict else content if type(content) is list else ()


def _step_of(selector: object) -> str | int | None:
    """Return the name or the index of a selector that selects at most one child."""
    if isinstance(selector, selectors.NameSelector):
        return selector.name
    return selector.index if isinstance(selector, selectors.IndexSelector) else None


def _written(steps: Iterable[str | int]) -> str:
    return "@" + "".join(f".{step}" if str(step).isidentifier() else f"[{step!r}]" for step in steps)


def _split(query: nodes.FilterQuery, *, is_top: bool) -> tuple[list[str | int], list[Any]]:
    """Return the names and indexes with which a path begins, and its other selectors."""
    if not isinstance(query, nodes.RelativeFilterQuery):
        raise FilterError("a path begins with @, which is the record -> write a path such as @.value.status")
    if any(type(each) is not JSONPathChildSegment or len(each.selectors) > 1 for each in query.path.segments):
        raise FilterError("a path cannot have .. or a list of selectors -> name each path, and join them with ||")
    rest = [segment.selectors[0] for segment in query.path.segments]
    steps: list[str | int] = []
    while rest and (step := _step_of(rest[0])) is not None:
        steps.append(step)
        del rest[0]
    if is_top and (not steps or steps[0] not in PARTS):
        problem = f"a record has no {_written(steps)}" if steps else "a path must name a part of the record"
        raise FilterError(f"{problem}; its parts are {', '.join(PARTS)} -> write {_written(['value', *steps])}")
    return steps, rest


def compile_path(text: str) -> tuple[str, Callable[[dict[str, Any]], Any]]:
    """Return the part of a record that a path begins with, and a function of `content_of`. Raises FilterError."""
    advice = "write a path such as @.key or @.value.items[0].sku"
    if isinstance(query := _parse(text, advice), nodes.FilterQuery):
        steps, rest = _split(query, is_top=True)
        if not rest:
            return str(steps[0]), lambda content: _at(content, steps)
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

    def _test(self, node: nodes.BaseExpression, *, is_top: bool) -> _Evaluate:
        """Return a function that is true or false."""
        if isinstance(node, nodes.PrefixExpression):
            negated = self._test(node.right, is_top=is_top)
            return lambda current: not negated(current)
        if isinstance(node, nodes.InfixExpression) and node.operator in ("&&", "||"):
            left, right = self._test(node.left, is_top=is_top), self._test(node.right, is_top=is_top)
            if node.operator == "&&":
                return lambda current: left(current) & right(current)
            return lambda current: left(current) | right(current)
        if isinstance(node, nodes.InfixExpression) and node.operator in _COMPARISONS:
            return self._comparison(node, is_top=is_top)
        if isinstance(node, nodes.FilterQuery):
            return self._existence(node, is_top=is_top)
        if isinstance(node, nodes.FunctionExtension) and node.name in _TESTS:
            test, (whole, part) = _TESTS[node.name], (self._value(each, is_top=is_top) for each in node.args)
            return lambda current: test(whole(current), part(current))
        if isinstance(node, nodes.FunctionExtension) and node.name in ("match", "search"):
            raise FilterError(f"{node.name}() could take any time for one record -> use contains() or startswith()")
        raise FilterError(f"a part of the condition is neither true nor false -> {_EXAMPLE}")

    def _existence(self, query: nodes.FilterQuery, *, is_top: bool) -> _Evaluate:
        select, (steps, rest) = self._nodes(query, is_top=is_top), _split(query, is_top=is_top)
        mark, add = f"false {_written(steps)}", self._marks.add

        def exists(current: Any) -> bool:
            found = select(current)
            if found and found[0] is False and not rest:
                add(mark)
            return bool(found)

        return exists

    def _comparison(self, node: nodes.InfixExpression, *, is_top: bool) -> _Evaluate:
        left, right = self._value(node.left, is_top=is_top), self._value(node.right, is_top=is_top)
        compare, is_unequal, add = _COMPARISONS[node.operator], node.operator == "!=", self._marks.add
        left_path, right_path = (
            _written(_split(side, is_top=is_top)[0]) if isinstance(side, nodes.FilterQuery) else ""
            for side in (node.left, node.right)
        )

        def evaluate(current: Any) -> bool:
            first, second = left(current), right(current)
            if type(first) is not type(second):
                first, second = _comparable(first, second)
                kinds = _KINDS.get(type(first)), _KINDS.get(type(second))
                if None not in kinds and kinds[0] != kinds[1]:
                    add(f"unlike {left_path or right_path}")
                elif is_unequal and (first is MISSING or second is MISSING):
                    add(f"lacking {left_path if first is MISSING else right_path}")
            return compare(first, second)

        return evaluate

    def _value(self, node: nodes.BaseExpression, *, is_top: bool) -> _Evaluate:
        """Return a function that yields one value, or MISSING."""
        if isinstance(node, nodes.FilterExpressionLiteral | nodes.Nil):
            literal = None if isinstance(node, nodes.Nil) else node.value
            return lambda current: literal
        if isinstance(node, nodes.FilterQuery) and node.path.singular_query():
            return self._lookup(_split(node, is_top=is_top)[0], is_top=is_top)
        if isinstance(node, nodes.FunctionExtension) and node.name == "length":
            measured = self._value(node.args[0], is_top=is_top)
            return lambda current: len(it) if isinstance(it := measured(current), str | list | dict) else MISSING
        if isinstance(node, nodes.FunctionExtension) and node.name in ("count", "value"):
            assert isinstance(node.args[0], nodes.FilterQuery), "the library checks the arguments"
            select = self._nodes(node.args[0], is_top=is_top)
            if node.name == "count":
                return lambda current: len(select(current))
            return lambda current: found[0] if len(found := select(current)) == 1 else MISSING
        raise FilterError(f"only single values can be compared -> {_EXAMPLE}")

    def _lookup(self, steps: list[str | int], *, is_top: bool) -> _Evaluate:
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

    def _nodes(self, query: nodes.FilterQuery, *, is_top: bool) -> _Evaluate:
        """Return a function that lists the values that a path selects."""
        steps, rest = _split(query, is_top=is_top)
        first, others = self._lookup(steps, is_top=is_top), [self._selector(each) for each in rest]

        def select(current: Any) -> list[Any]:
            found = [first(current)]
            for selector in others:
                found = [child for each in found for child in selector(each)]
            return [each for each in found if each is not MISSING]

        return select

    def _selector(self, selector: object) -> _Evaluate:
        if (step := _step_of(selector)) is not None:
            return lambda content: (_at(content, (step,)),)
        if isinstance(selector, selectors.Filter):
            test = self._test(selector.expression.expression, is_top=False)
            return lambda content: filter(test, _children(content))
        if isinstance(selector, selectors.SliceSelector):
            part = selector.slice
            return lambda content: content[part] if type(content) is list and part.step != 0 else ()
        if isinstance(selector, selectors.WildcardSelector):
            return _children
        raise FilterError(f"{selector} is not a selector of RFC 9535 -> use a name, an index, a slice, * or ?")
