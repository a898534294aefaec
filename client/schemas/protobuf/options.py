"""Converts between the options of the text and the options messages of a descriptor, such as `FieldOptions`.

A custom option is an extension of such a message. Only the message's class from the schema's own pool knows it.
"""

import struct
from collections.abc import Callable, Iterator
from typing import Any, Final

from google.protobuf import message_factory
from google.protobuf.descriptor import FieldDescriptor
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message import DecodeError, EncodeError

from client.schemas.protobuf.elements import Constant, Option, Value
from client.schemas.protobuf.parser import parse_value
from client.schemas.protobuf.printer import print_value
from client.schemas.protobuf.tokens import to_float, to_integer

#: Returns the full name of an extension that is named in an option, or None.
Resolve = Callable[[str], str | None]

_BOOLEANS: Final = {"true": True, "True": True, "t": True, "false": False, "False": False, "f": False}
_UNINTERPRETED: Final = "uninterpreted_option"


def is_custom(option: Option) -> bool:
    return any(part.startswith("(") for part in option.name)


def set_option(options: Any, option: Option, pool: DescriptorPool, resolve: Resolve) -> bool:
    """Merge `option` into the message `options`. Return False if the option is unknown or its value does not fit."""
    try:
        value = option.value
        for part in reversed(option.name):
            value = {f"[{part[1:-1]}]" if part.startswith("(") else part: value}
        scratch = _class_in(pool, options)() if is_custom(option) else type(options)()
        _fill(scratch, value, pool, resolve)
        options.MergeFromString(scratch.SerializePartialToString())
    except (KeyError, ValueError, TypeError, OverflowError, DecodeError, EncodeError):
        return False
    return True


def keep_uninterpreted(options: Any, option: Option) -> None:
    """Store an option for which `set_option` failed, so that `read_options` returns it."""
    kept = options.uninterpreted_option.add(aggregate_value=print_value(option.value))
    for part in option.name:
        kept.name.add(name_part=part.strip("()"), is_extension=part.startswith("("))


def read_options(parent: Any, pool: DescriptorPool) -> list[Option]:
    """Return the options of the descriptor `parent`. Extensions that `pool` does not know are left out."""
    if not parent.HasField("options"):
        return []
    try:
        known = _class_in(pool, parent.options).FromString(parent.options.SerializePartialToString())
    except (KeyError, DecodeError):
        known = parent.options
    options = [
        Option((f"({key[1:-1]})" if key.startswith("[") else key,), each)
        for key, value in _entries(known)
        if key != _UNINTERPRETED
        for each in (value if isinstance(value, list) else [value])
    ]
    for kept in parent.options.uninterpreted_option:
        if kept.HasField("aggregate_value"):
            name = tuple(f"({part.name_part})" if part.is_extension else part.name_part for part in kept.name)
            options.append(Option(name, parse_value(kept.aggregate_value)))
    return options


def is_repeated(field: Any) -> bool:
    # Protobuf 7 has only the first attribute, and protobuf 4 only the second.
    return bool(field.is_repeated if hasattr(field, "is_repeated") else field.label == FieldDescriptor.LABEL_REPEATED)


def _class_in(pool: DescriptorPool, options: Any) -> Any:
    """Raises KeyError if the schema does not import descriptor.proto."""
    return message_factory.GetMessageClass(pool.FindMessageTypeByName(options.DESCRIPTOR.full_name))


def _is_map(field: Any) -> bool:
    return field.message_type is not None and bool(field.message_type.GetOptions().map_entry)


def _fill(message: Any, values: Value, pool: DescriptorPool, resolve: Resolve) -> None:
    if not isinstance(values, dict) or _UNINTERPRETED in values:
        raise ValueError("not a message")
    message.SetInParent()
    for key, value in values.items():
        if key.startswith("["):
            field = pool.FindExtensionByName(resolve(key[1:-1]) or "")
        else:
            field = message.DESCRIPTOR.fields_by_name[key]
        current = message.Extensions[field] if field.is_extension else getattr(message, field.name)
        if is_repeated(field):
            for item in value if isinstance(value, list) else [value]:
                _append(current, field, item, pool, resolve)
        elif field.message_type is not None:
            _fill(current, value, pool, resolve)
        elif field.is_extension:
            message.Extensions[field] = _scalar(field, value)
        else:
            setattr(message, field.name, _scalar(field, value))


def _append(items: Any, field: Any, item: Value, pool: DescriptorPool, resolve: Resolve) -> None:
    if _is_map(field):
        entry: Any = message_factory.GetMessageClass(field.message_type)()
        _fill(entry, item, pool, resolve)
        if field.message_type.fields_by_name["value"].message_type is None:
            items[entry.key] = entry.value
        else:
            items[entry.key].CopyFrom(entry.value)
    elif field.message_type is not None:
        _fill(items.add(), item, pool, resolve)
    else:
        items.append(_scalar(field, item))


def _scalar(field: Any, value: Value) -> Any:
    if not isinstance(value, Constant) or value.is_string != (field.cpp_type == FieldDescriptor.CPPTYPE_STRING):
        raise ValueError("another type")
    if value.is_string:
        content = value.text.encode(errors="surrogateescape")
        return content if field.type == FieldDescriptor.TYPE_BYTES else content.decode()
    if field.enum_type is not None and value.text in field.enum_type.values_by_name:
        return field.enum_type.values_by_name[value.text].number
    if field.type == FieldDescriptor.TYPE_BOOL:
        return _BOOLEANS[value.text]
    is_float = field.type in (FieldDescriptor.TYPE_FLOAT, FieldDescriptor.TYPE_DOUBLE)
    return to_float(value.text) if is_float else to_integer(value.text)


def _entries(message: Any) -> Iterator[tuple[str, Value]]:
    for field, content in message.ListFields():
        key = f"[{field.full_name}]" if field.is_extension else field.name
        if _is_map(field):
            keys, values = (field.message_type.fields_by_name[name] for name in ("key", "value"))
            yield key, [{"key": _value(keys, each), "value": _value(values, content[each])} for each in sorted(content)]
        else:
            yield key, [_value(field, each) for each in content] if is_repeated(field) else _value(field, content)


def _value(field: Any, content: Any) -> Value:
    if field.message_type is not None:
        return dict(_entries(content))
    if isinstance(content, str | bytes):
        return Constant(content if isinstance(content, str) else content.decode(errors="surrogateescape"), True)
    if field.enum_type is not None and content in field.enum_type.values_by_number:
        return Constant(field.enum_type.values_by_number[content].name)
    if field.type == FieldDescriptor.TYPE_FLOAT and struct.pack("f", float(f"{content:.6g}")) == struct.pack(
        "f", content
    ):
        return Constant(f"{content:.6g}")
    return Constant(str(content).lower())
