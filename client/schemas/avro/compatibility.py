"""Decides whether one Avro schema reads data of another. Source: Avro's specification, "Schema Resolution"."""

from collections.abc import Iterator
from itertools import islice
from typing import Final

from client.schemas.avro.types import NO_DEFAULT, Type
from client.schemas.format import INCOMPATIBILITIES_MAX, Incompatibility, InvalidSchema

#: A reader's type -> the other types that it reads.
PROMOTIONS: Final = {
    "long": ("int",),
    "float": ("int", "long"),
    "double": ("int", "long", "float"),
    "string": ("bytes",),
    "bytes": ("string",),
}
_STEPS_MAX: Final = 1_000_000


def incompatibilities(reader: Type, writer: Type) -> list[Incompatibility]:
    """Return why `reader` cannot read data of `writer`. Raises InvalidSchema if that takes too many steps."""
    return _Comparison().compare(reader, writer, "the top-level type")


class _Comparison:
    def __init__(self) -> None:
        #: The results for pairs of named types. A pair that is being compared counts as compatible.
        self._results: dict[tuple[Type, Type], list[Incompatibility]] = {}
        self._steps = 0

    def compare(self, reader: Type, writer: Type, place: str) -> list[Incompatibility]:
        self._count(1)
        if not (reader.name and writer.name):
            return list(islice(self._differences(reader, writer, place), INCOMPATIBILITIES_MAX))
        if (reader, writer) not in self._results:
            self._results[reader, writer] = []
            found = dict.fromkeys(self._differences(reader, writer, place))
            self._results[reader, writer] = list(found)[:INCOMPATIBILITIES_MAX]
        return self._results[reader, writer]

    def _count(self, steps: int) -> None:
        self._steps += steps
        if self._steps > _STEPS_MAX:
            raise InvalidSchema(f"comparing the schemas takes more than {_STEPS_MAX:,} steps: use smaller unions")

    def _differences(self, reader: Type, writer: Type, place: str) -> Iterator[Incompatibility]:
        if reader.kind == "union":
            yield from self._union(reader, writer.members if writer.kind == "union" else [writer], place)
        elif writer.kind == "union":
            for branch in writer.members:
                yield from self.compare(reader, branch, place)
        elif reader.kind != writer.kind:
            if writer.kind not in PROMOTIONS.get(reader.kind, ()):
                yield Incompatibility(
                    error_type="TYPE_MISMATCH",
                    description=f"In the {{reader}} schema {place} is {reader.label}, which cannot read the "
                    f"{writer.label} of the {{writer}} schema",
                    cure="keep the type, or add a field with another name and a default",
                )
        elif reader.name:
            yield from self._named(reader, writer, place)
        elif reader.members:
            yield from self.compare(reader.members[0], writer.members[0], f"an element of {place}")

    def _union(self, reader: Type, branches: list[Type], place: str) -> Iterator[Incompatibility]:
        candidates: dict[str, list[Type]] = {}
        for member in reader.members:
            for key in (member.short_name or member.kind, *member.aliases, *PROMOTIONS.get(member.kind, ())):
                candidates.setdefault(key, []).append(member)
        self._count(len(reader.members))
        for branch in branches:
            similar = [*candidates.get(branch.short_name or branch.kind, ()), *candidates.get(branch.name, ())]
            if any(not self.compare(member, branch, place) for member in similar):
                continue
            yield Incompatibility(
                error_type="MISSING_UNION_BRANCH",
                description=f"In the {{reader}} schema {place} is a union in which no type reads the {branch.label} "
                "of the {writer} schema",
                cure=f"both unions need a compatible {branch.label}",
            )
            if similar:
                yield from self.compare(similar[0], branch, place)

    def _named(self, reader: Type, writer: Type, place: str) -> Iterator[Incompatibility]:
        self._count(len(reader.fields) + len(reader.symbols) + len(writer.symbols))
        if reader.short_name != writer.short_name and writer.name not in reader.aliases:
            yield Incompatibility(
                error_type="NAME_MISMATCH",
                description=f"In the {{reader}} schema {place} has the name {reader.name}, but in the {{writer}} "
                f"schema {writer.name}",
                cure=f"keep the name, or give {reader.name} the alias {writer.name}",
            )
        if reader.size != writer.size:
            yield Incompatibility(
                error_type="FIXED_SIZE_MISMATCH",
                description=f"The type {reader.name} has {reader.size} bytes in the {{reader}} schema, but "
                f"{writer.size} in the {{writer}} schema",
                cure="keep the size, or add a field with another name and a default",
            )
        if reader.default_symbol is None and (missing := sorted(set(writer.symbols) - set(reader.symbols))):
            yield Incompatibility(
                error_type="MISSING_ENUM_SYMBOLS",
                description=f"The enum {reader.name} of the {{reader}} schema lacks symbols of the {{writer}} schema: "
                f"{', '.join(missing[:20])}",
                cure="keep the same symbols, or give the enum a default in the {reader} schema",
            )
        yield from self._fields(reader, writer)

    def _fields(self, reader: Type, writer: Type) -> Iterator[Incompatibility]:
        for field in reader.fields.values():
            place = f"the field {reader.short_name}.{field.name}"
            written = [writer.fields[name] for name in (field.name, *field.aliases) if name in writer.fields]
            if len(written) > 1:
                yield Incompatibility(
                    error_type="NAME_MISMATCH",
                    description=f"By its aliases, {place} of the {{reader}} schema matches several fields of the "
                    "{writer} schema",
                    cure="remove the aliases that are names of other fields",
                )
            elif written:
                yield from self.compare(field.type, written[0].type, place)
            elif field.default is NO_DEFAULT:
                yield Incompatibility(
                    error_type="READER_FIELD_MISSING_DEFAULT_VALUE",
                    description=f"In the {{reader}} schema {place} has no default value, and the {{writer}} schema "
                    "lacks the field",
                    cure=f"the field {field.name} needs a default in the {{reader}} schema, or must be in both schemas",
                )
