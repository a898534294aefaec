"""Gives the cells of a CSV row the types of a schema's fields. No I/O.

A cell that does not fit stays a string, so that the encoder names the field and what it expects.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any, Final, NamedTuple

from client.schemas.avro.parser import Parser
from client.schemas.avro.types import NO_DEFAULT
from client.schemas.format import parse
from client.schemas.json_schema.constraints import Constraint, Loader
from client.schemas.json_text import read_json
from client.schemas.records.avro_scalars import UNITS_NS, logical_type
from client.schemas.records.codec import log_warning
from client.schemas.registry import SchemaText
from tools.files.documents import Number, parse_cell

_AVRO_TEXTS: Final = ("string", "bytes", "fixed", "enum")
_PROTOBUF_TEXTS: Final = ("google.protobuf.StringValue", "google.protobuf.BytesValue")


class _Column(NamedTuple):
    is_text: bool
    #: What an empty cell is: the empty `text`, `null`, or `absent`, so that the field gets its default.
    empty: str
    #: Avro's logical type, if that is a date or a timestamp.
    time_type: str | None = None


class ColumnTypes:
    """`message` names a Protobuf message other than the first. Raises ValueError."""

    def __init__(
        self,
        schema: SchemaText,
        imports: Mapping[str, str],
        message: str | None = None,
        warn: Callable[[str], None] = log_warning,
    ) -> None:
        self._warn = warn
        self._warned: set[str] = set()
        if schema.schema_type == "PROTOBUF":
            self._columns = dict(_protobuf_columns(schema.text, imports, message))
        else:
            self._columns = dict(
                (_avro_columns if schema.schema_type == "AVRO" else _json_columns)(schema.text, imports)
            )

    def apply(self, row: dict[str, Any], names: Iterable[str]) -> None:
        """Replace the strings at `names`."""
        for name in names:
            if (column := self._columns.get(name)) is None:
                continue
            if column.empty != "text" and not row[name].strip():
                row[name] = None
                if column.empty == "absent":
                    del row[name]
            elif not column.is_text:
                row[name] = _typed(row[name].strip())
                if column.time_type and name not in self._warned and isinstance(row[name], Number):
                    self._check_time(name, column.time_type, row[name])

    def _check_time(self, name: str, time_type: str, number: Number) -> None:
        """A spreadsheet writes a date without a format as its days since 1900. As a timestamp, that is in 1970."""
        if time_type == "date" or 0 < float(number) * UNITS_NS[time_type] < 365 * UNITS_NS["date"]:
            self._warned.add(name)
            unit = "days" if time_type == "date" else f"{time_type.rpartition('-')[2].removesuffix('s')}seconds"
            self._warn(
                f"{name} has numbers such as {number[:20]}, which count as {unit} since 1970 -> if they are "
                "a spreadsheet's dates, write them as 2026-01-31"
            )


def _typed(cell: str) -> Any:
    try:
        # Spreadsheets write TRUE.
        return parse_cell(cell.lower() if cell.lower() in ("true", "false") else cell)
    except (ValueError, RecursionError):
        return cell


def _avro_columns(text: str, imports: Mapping[str, str]) -> Iterator[tuple[str, _Column]]:
    resolved = parse("AVRO", text, imports, strict=False).formatted("resolved")
    for name, field in Parser().parse(resolved, strict=False).fields.items():
        branches = field.type.members if field.type.kind == "union" else [field.type]
        is_text = any(each.kind in _AVRO_TEXTS and logical_type(each) != "decimal" for each in branches)
        if any(each.kind in ("string", "bytes") and not logical_type(each) for each in branches):
            empty = "text"
        elif any(each.kind == "null" for each in branches):
            empty = "null"
        else:
            empty = "text" if field.default is NO_DEFAULT else "absent"
        times = (it for each in branches if (it := logical_type(each)) in UNITS_NS and not it.startswith("time-"))
        yield name, _Column(is_text, empty, next(times, None))


def _json_columns(text: str, imports: Mapping[str, str]) -> Iterator[tuple[str, _Column]]:
    loader = Loader({name: read_json(each) for name, each in imports.items()}, strict=False)
    for schema in _parts(loader.load(read_json(text))):
        if schema.kind != "object":
            continue
        for name, member in schema.named.items():
            parts = _parts(member)
            kinds = {each.kind for each in parts}
            values = [it for each in parts for it in (*each.keywords.get("enum", ()), each.keywords.get("const"))]
            is_typed = bool(kinds & {"number", "boolean", "object", "array"}) or any(it is not None for it in values)
            if "string" in kinds or not is_typed or any(type(it) is str for it in values):
                yield name, _Column(True, "text")
            else:
                yield name, _Column(False, "null" if "null" in kinds else "absent")


def _parts(schema: Constraint) -> list[Constraint]:
    """Return a schema with all that it combines or refers to."""
    found = [schema]
    for each in found:
        found += [member for member in each.members if each.kind != "not" and member not in found]
    return found


def _protobuf_columns(text: str, imports: Mapping[str, str], message: str | None) -> Iterator[tuple[str, _Column]]:
    from client.schemas.records.protobuf_codec import ProtobufCodec

    for field in ProtobufCodec(text, imports, message).written_descriptor().fields:
        is_repeated = field.is_repeated if hasattr(field, "is_repeated") else field.label == field.LABEL_REPEATED
        is_wrapper = field.message_type is not None and field.message_type.full_name in _PROTOBUF_TEXTS
        is_text = not is_repeated and (field.cpp_type == field.CPPTYPE_STRING or is_wrapper)
        for name in (field.name, field.json_name):
            yield name, _Column(is_text, "text" if is_text else "absent")
