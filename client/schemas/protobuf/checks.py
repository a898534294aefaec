"""The rules of protoc that protobuf's pool does not check, or reports without naming the place."""

from bisect import bisect_right
from collections.abc import Iterable
from itertools import accumulate

from client.schemas.format import InvalidSchema
from client.schemas.protobuf.elements import Constant, EnumValue, Field, File, Message, Range, nested_messages


def check_file(file: File) -> None:
    """Raises InvalidSchema."""
    _check_declarations(file, f"{file.package}." if file.package else "")


def _check_declarations(parent: File | Message, prefix: str) -> None:
    for enum in parent.enums:
        _check_reserved(f"{prefix}{enum.name}", enum.values, enum.reserved)
    for message in nested_messages(parent):
        name, fields = f"{prefix}{message.name}", message.all_fields()
        is_entry = any(option.name == ("map_entry",) and option.value == Constant("true") for option in message.options)
        if is_entry and [(field.name, field.number) for field in fields] != [("key", 1), ("value", 2)]:
            raise InvalidSchema(f"the map entry {name} must have the fields key = 1 and value = 2")
        by_number: dict[int, Field] = {}
        for field in fields:
            if (other := by_number.setdefault(field.number, field)) is not field:
                raise InvalidSchema(
                    f"the fields {other.name} and {field.name} of {name} both have the number {field.number}: "
                    "give each field its own number"
                )
            if 19_000 <= field.number <= 19_999:
                raise InvalidSchema(f"{name}.{field.name} has a number from 19,000 to 19,999, which Protobuf reserves")
        _check_reserved(name, fields, message.reserved)
        _check_declarations(message, f"{name}.")


def _check_reserved(parent: str, members: Iterable[Field | EnumValue], reserved: list[list[Range | str]]) -> None:
    names = {item for statement in reserved for item in statement if isinstance(item, str)}
    ranges = sorted(item for statement in reserved for item in statement if isinstance(item, Range))
    highest = list(accumulate((each.last for each in ranges), max))
    for member in members:
        if member.name in names:
            raise InvalidSchema(f"{parent}.{member.name} has a reserved name: choose another")
        begun = bisect_right(ranges, member.number, key=lambda each: each.first)
        if begun and highest[begun - 1] >= member.number:
            raise InvalidSchema(f"{parent}.{member.name} has the reserved number {member.number}: choose another")
