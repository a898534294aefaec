"""Sorts the parts of a file whose order has no meaning. Messages keep their order, as records name them by index."""

from client.schemas.protobuf.elements import Enum, Field, File, Message, Option, Range, nested_messages


def normalize(file: File) -> None:
    """Sort `file` in place. It must come from a descriptor, which has resolved its names and merged its options."""
    file.imports.sort()
    _sort_declarations(file, is_open=file.syntax not in (None, "proto2"))
    for service in file.services:
        _sort_options(service.options)
        for method in service.methods:
            _sort_options(method.options)


def _sort_declarations(parent: File | Message, *, is_open: bool) -> None:
    _sort_options(parent.options)
    for extend in parent.extends:
        _sort_fields(extend.fields)
    for enum in parent.enums:
        _sort_enum(enum, is_open=is_open)
    for message in nested_messages(parent):
        _sort_fields(message.fields)
        for oneof in message.oneofs:
            _sort_fields(oneof.fields)
            _sort_options(oneof.options)
        message.oneofs.sort(key=lambda oneof: oneof.fields[0].number)
        message.extensions.sort(key=lambda extensions: extensions.ranges)
        message.reserved.sort(key=_numbers_then_names)
        _sort_declarations(message, is_open=is_open)


def _sort_enum(enum: Enum, *, is_open: bool) -> None:
    # An open enum must begin with zero, even if it has negative values.
    enum.values.sort(key=lambda value: (is_open and value.number != 0, value.number, value.name))
    enum.reserved.sort(key=_numbers_then_names)
    _sort_options(enum.options)
    for value in enum.values:
        _sort_options(value.options)


def _sort_fields(fields: list[Field]) -> None:
    fields.sort(key=lambda field: field.number)
    for field in fields:
        _sort_options(field.options)


def _sort_options(options: list[Option]) -> None:
    options.sort(key=lambda option: [part.strip("()") for part in option.name])


def _numbers_then_names(statement: list[Range | str]) -> tuple[str, int]:
    (item,) = statement
    return (item, 0) if isinstance(item, str) else ("", item.first)
