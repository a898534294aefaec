"""Turns bare values into those of a notation. Source: Avro's specification 1.12, "Schema Resolution". No I/O.

A union's value gets the name of its branch only where a `Writer` could not tell the branch without the name.
"""

from collections.abc import Callable
from typing import Any, Final, NoReturn

from client.schemas.avro.compatibility import PROMOTIONS
from client.schemas.avro.types import NO_DEFAULT, Field, Type
from client.schemas.records.avro_binary import has_choice
from client.schemas.records.avro_scalars import logical_type
from client.schemas.records.avro_writer import Notation, Writer
from client.schemas.records.codec import Misfit

#: Takes a bare value and the writer that judges the unions of this one value.
_Convert = Callable[[Any, Writer], Any]

_PROMOTE: Final[dict[str, Callable[[Any], Any]]] = {
    "long": int,
    "float": float,
    "double": float,
    "bytes": str.encode,
    "string": bytes.decode,
}


class Reader:
    """Reads values of the type `written` as the type `wanted` sees them. Threads may share it."""

    def __init__(self, notation: Notation, written: Type, wanted: Type) -> None:
        self._notation = notation
        self._records: dict[tuple[Type, Type], _Convert] = {}
        self._convert = self._converter(written, wanted)

    def read(self, bare: Any) -> Any:
        """Raises ValueError."""
        return self._convert(bare, Writer(self._notation))

    def _converter(self, written: Type, wanted: Type) -> _Convert:
        if written.kind == "union":
            return self._from_union(written, wanted)
        branches = wanted.members if wanted.kind == "union" else [wanted]
        branch = max(branches, key=lambda each: _likeness(written, each), default=wanted)
        if not _likeness(written, branch):
            return _refusal(f"the reader's {wanted.label} cannot read {written.label}")
        convert, named = self._single(written, branch), self._notation.named

        if self._notation.names_every_branch and wanted.kind == "union" and branch.kind != "null":
            return lambda bare, judge: named(branch.label, convert(bare, judge))

        def to_union(bare: Any, judge: Writer) -> Any:
            value = convert(bare, judge)
            return value if value is None or judge.implies(wanted, branch, value) else named(branch.label, value)

        def to_nullable(bare: Any, judge: Writer) -> Any:
            value = convert(bare, judge)
            is_misread = self._notation.may_be_plain(value) and judge.names_branch(wanted, value)
            return named(branch.label, value) if is_misread else value

        if has_choice(wanted):
            return to_union
        return to_nullable if wanted.kind == "union" and branch.kind in ("record", "map") else convert

    def _from_union(self, written: Type, wanted: Type) -> _Convert:
        branches = {
            None if each.kind == "null" else str(index): self._converter(each, wanted)
            for index, each in enumerate(written.members)
        }
        if not has_choice(written):
            only = next(filter(None, branches), None)
            is_same = all(each is _same for each in branches.values())
            return _same if is_same else lambda bare, judge: branches[None if bare is None else only](bare, judge)

        def convert(bare: Any, judge: Writer) -> Any:
            index, inner = (None, None) if bare is None else next(iter(bare.items()))
            return branches[index](inner, judge)

        return convert

    def _single(self, written: Type, wanted: Type) -> _Convert:
        kind, logical, from_bare = written.kind, logical_type(written), self._notation.from_bare
        if kind == "record":
            return self._records.get((written, wanted)) or self._record(written, wanted)
        if kind == "enum":
            return _enum(written, wanted)
        if written.members:
            inner = self._converter(written.members[0], wanted.members[0])
            if inner is _same:
                return _same
            if kind == "array":
                return lambda bare, judge: [inner(each, judge) for each in bare]
            return lambda bare, judge: {key: inner(each, judge) for key, each in bare.items()}
        # The writer's logical type says what the bytes mean, such as a decimal's scale.
        if logical or (kind == wanted.kind and kind in ("bytes", "fixed", "float", "double")):
            return lambda bare, _: from_bare(written, logical, bare)
        return _same if kind == wanted.kind else lambda bare, _: from_bare(wanted, "", _PROMOTE[wanted.kind](bare))

    def _record(self, written: Type, wanted: Type) -> _Convert:
        steps: list[tuple[str, str | None, _Convert]] = []

        def convert(bare: Any, judge: Writer) -> Any:
            record = {}
            for name, source, inner in steps:
                try:
                    record[name] = bare[source] if inner is _same else inner(bare.get(source), judge)
                except Misfit as error:
                    raise error.below(name) from None
            return record

        self._records[written, wanted] = convert
        for name, field in wanted.fields.items():
            source = next((each for each in (name, *field.aliases) if each in written.fields), None)
            inner = self._default(field) if source is None else self._converter(written.fields[source].type, field.type)
            steps.append((name, source, inner))
        return convert

    def _default(self, field: Field) -> _Convert:
        if field.default is NO_DEFAULT:
            return _refusal("the writer's schema lacks the field, and the reader's has no default")
        inner = self._converter(field.type, field.type)

        def convert(_: Any, judge: Writer) -> Any:
            try:
                return inner(Writer(Notation()).bare(field.type, field.default), judge)
            except Misfit:
                # Old schemas have defaults of the wrong type, such as null for a string.
                return field.default

        return convert


def _likeness(written: Type, wanted: Type) -> int:
    """Return 0 if `wanted` cannot read `written`, and more for a closer match."""
    if written.kind != wanted.kind:
        return written.kind in PROMOTIONS.get(wanted.kind, ())
    if written.size != wanted.size:
        return 0
    if written.name == wanted.name:
        return 3
    short_names = [each.rpartition(".")[2] for each in (wanted.name, *wanted.aliases)]
    return 2 if written.name in wanted.aliases else written.short_name in short_names


def _enum(written: Type, wanted: Type) -> _Convert:
    known = set(wanted.symbols)

    def convert(index: int, _: Writer) -> str:
        if not 0 <= index < len(written.symbols):
            raise Misfit(f"{written.name} has no symbol at the index {index}")
        symbol = written.symbols[index] if written.symbols[index] in known else wanted.default_symbol
        if symbol is None:
            raise Misfit(f"the reader's {wanted.name} lacks the symbol {written.symbols[index]}, and has no default")
        return symbol

    return convert


def _same(bare: Any, _: Writer) -> Any:
    return bare


def _refusal(cause: str) -> _Convert:
    """Only a value that reaches the mismatch is refused."""

    def refuse(bare: Any, _: Writer) -> NoReturn:
        raise Misfit(cause)

    return refuse
