"""Protobuf's JSON mapping, with the fields that have default values. No I/O.

protobuf's `json_format` fails on a whole message for one field without a JSON form, drops unknown fields, and reads
some integers through a float. So it converts only the well-known types here. Bytes without a JSON form go under the key
`@base64`: unknown fields, or the content of an `Any` of an unknown type. An invalid time is shown by its fields.
"""

import base64
import json
import re
from contextlib import suppress
from decimal import Decimal
from typing import Any, Final

from google.protobuf import json_format
from google.protobuf.descriptor import FieldDescriptor as Field
from google.protobuf.message import DecodeError, Message
from google.protobuf.message_factory import GetMessageClass
from google.protobuf.unknown_fields import UnknownFieldSet

from client.schemas.json_text import shown
from client.schemas.protobuf.to_descriptor import SCALAR_TYPES
from client.schemas.records.codec import Misfit, json_float, shortest_single, to_float

TYPE_KEY: Final = "@type"
_BYTES_KEY: Final = "@base64"

#: The well-known messages -> their form in JSON.
_FORMS: Final = {
    f"google.protobuf.{name}": form
    for form, names in {
        "any": "Any",
        "text": "Timestamp Duration FieldMask",
        "json": "Struct Value ListValue",
        "wrapper": "DoubleValue FloatValue Int64Value UInt64Value Int32Value UInt32Value "
        "BoolValue StringValue BytesValue",
    }.items()
    for name in names.split()
}
_NULL: Final = "google.protobuf.NullValue"
_SCALAR_NAMES: Final = {number: name for name, number in SCALAR_TYPES.items()}
_INTEGERS: Final = {
    Field.CPPTYPE_INT32: range(-(2**31), 2**31),
    Field.CPPTYPE_ENUM: range(-(2**31), 2**31),
    Field.CPPTYPE_UINT32: range(2**32),
    Field.CPPTYPE_INT64: range(-(2**63), 2**63),
    Field.CPPTYPE_UINT64: range(2**64),
}
_BELOW_NANOSECONDS: Final = re.compile(r"\.\d{9}0*[1-9]")
_FAILURES: Final = (json_format.Error, DecodeError, ValueError, TypeError, ArithmeticError)


def to_json(message: Any, names: str = "schema") -> Any:
    """Fields have the `names` of the "schema", their "json" names, or "both"."""
    if names == "both":
        return _merged(to_json(message, "json"), to_json(message, "schema"))
    form = _FORMS.get(message.DESCRIPTOR.full_name)
    if form is None:
        return _show_fields(message, names)
    if not len(UnknownFieldSet(message)):
        if form == "any":
            return _show_any(message, names)
        if form == "wrapper":
            return _show(message.DESCRIPTOR.fields[0], message.value, names)
        with suppress(*_FAILURES):
            value = json_format.MessageToDict(message)
            if from_json(value, type(message)()) == message:
                return value
    if form == "text":
        return _show_fields(message, names)
    return {_BYTES_KEY: _base64(message.SerializePartialToString())}


def _merged(first: Any, second: Any) -> Any:
    """Join two forms of a value. What is below a field with two names is not joined, so the size at most doubles."""
    if isinstance(first, dict) and isinstance(second, dict):
        return first | {name: _merged(first[name], each) if name in first else each for name, each in second.items()}
    return list(map(_merged, first, second)) if isinstance(first, list) and isinstance(second, list) else first


def from_json(value: Any, message: Any) -> Any:
    """Fill an empty message, and return it. Raises Misfit."""
    name = message.DESCRIPTOR.full_name
    form, is_object = _FORMS.get(name), isinstance(value, dict)
    message.SetInParent()
    try:
        if is_object and (form in (None, "text") or value.keys() == {_BYTES_KEY}):
            _read_fields(value, message)
        elif is_object and form == "any":
            _read_any(value, message)
        elif form == "wrapper":
            message.value = _scalar(message.DESCRIPTOR.fields[0], value)
        elif form == "json" or (form == "text" and not _BELOW_NANOSECONDS.search(value)):
            json_format.Parse(json.dumps(value, default=float, allow_nan=False), message)
        else:
            raise ValueError
    except Misfit:
        raise
    except _FAILURES:
        raise Misfit.expected(name, value) from None
    return message


def _show_fields(message: Any, names: str) -> dict[str, Any]:
    fields = dict(message.ListFields())
    unset = [each for each in message.DESCRIPTOR.fields if not each.has_presence and each not in fields]
    content: dict[str, Any] = {}
    for field, value in (*fields.items(), *((each, _value_of(message, each)) for each in unset)):
        name = f"[{field.full_name}]" if field.is_extension else field.json_name if names == "json" else field.name
        if _is_map(field):
            member = field.message_type.fields_by_name["value"]
            content[name] = {
                json.dumps(key) if isinstance(key, int) else _text(key): _show(member, value[key], names)
                for key in value
            }
        else:
            content[name] = (
                [_show(field, each, names) for each in value] if _is_repeated(field) else _show(field, value, names)
            )
    if len(UnknownFieldSet(message)):
        rest = type(message).FromString(message.SerializePartialToString())
        for field in fields:
            rest.ClearExtension(field) if field.is_extension else rest.ClearField(field.name)
        content[_BYTES_KEY] = _base64(rest.SerializePartialToString())
    return content


def _show(field: Any, value: Any, names: str) -> Any:
    match field.cpp_type:
        case Field.CPPTYPE_MESSAGE:
            return to_json(value, names)
        case Field.CPPTYPE_ENUM if value in field.enum_type.values_by_number:
            return None if field.enum_type.full_name == _NULL else field.enum_type.values_by_number[value].name
        case Field.CPPTYPE_STRING:
            return _base64(value) if field.type == Field.TYPE_BYTES else _text(value)
        case Field.CPPTYPE_INT64 | Field.CPPTYPE_UINT64:
            return str(value)
        case Field.CPPTYPE_FLOAT:
            return json_float(shortest_single(value))
        case Field.CPPTYPE_DOUBLE:
            return json_float(value)
    return value


def _show_any(message: Any, names: str) -> dict[str, Any]:
    if not message.ListFields():
        return {}
    try:
        inner = _class_in(message).FromString(message.value)
    except (KeyError, DecodeError):
        return {TYPE_KEY: message.type_url, _BYTES_KEY: _base64(message.value)}
    content = to_json(inner, names)
    return {TYPE_KEY: message.type_url, **({"value": content} if inner.DESCRIPTOR.full_name in _FORMS else content)}


def _read_any(value: dict[str, Any], message: Any) -> None:
    content = dict(value)
    message.type_url = content.pop(TYPE_KEY, "")
    if content.keys() == {_BYTES_KEY}:
        message.value = _from_base64(content[_BYTES_KEY])
    elif value:
        try:
            inner = _class_in(message)()
        except KeyError:
            cure = f'import its file, or give its bytes as "{_BYTES_KEY}"'
            raise Misfit(f"the {TYPE_KEY} {shown(message.type_url)} is unknown: {cure}") from None
        is_wrapped = inner.DESCRIPTOR.full_name in _FORMS and content.keys() == {"value"}
        message.value = from_json(content["value"] if is_wrapped else content, inner).SerializePartialToString()


def _class_in(any_message: Any) -> type[Message]:
    """Raises KeyError."""
    return GetMessageClass(any_message.DESCRIPTOR.file.pool.FindMessageTypeByName(any_message.type_url.split("/")[-1]))


def _read_fields(content: dict[str, Any], message: Any) -> None:
    #: A field or a oneof -> the key that has set it.
    given: dict[str, str] = {}
    for name, value in content.items():
        if name == _BYTES_KEY:
            message.MergeFromString(_from_base64(value))
            continue
        field = _field_named(message.DESCRIPTOR, name)
        named_type = field.message_type or field.enum_type
        takes_null = named_type is not None and named_type.full_name in (_NULL, "google.protobuf.Value")
        if value is None and (_is_repeated(field) or not takes_null):
            continue
        if (other := given.setdefault((field.containing_oneof or field).full_name, name)) != name:
            if _field_named(message.DESCRIPTOR, other) == field and _are_equal(content, other, name, message):
                continue
            raise Misfit(f"only one of {other} and {name} can have a value")
        try:
            _read_field(value, message, field)
        except Misfit as error:
            raise error.below(name) from None


def _are_equal(content: dict[str, Any], first: str, second: str, message: Any) -> bool:
    """Return whether both names of a field have the same value, as `to_json` writes them."""
    both = [from_json({name: content[name]}, type(message)()) for name in (first, second)]
    return len({each.SerializePartialToString(deterministic=True) for each in both}) == 1


def _field_named(descriptor: Any, name: str) -> Any:
    if name in descriptor.fields_by_name:
        return descriptor.fields_by_name[name]
    for field in descriptor.file.pool.FindAllExtensions(descriptor) if name.startswith("[") else descriptor.fields:
        if name == (f"[{field.full_name}]" if field.is_extension else field.json_name):
            return field
    raise Misfit(f"{descriptor.full_name} has no field {shown(name)}")


def _read_field(value: Any, message: Any, field: Any) -> None:
    if _is_repeated(field):
        is_map = _is_map(field)
        if not isinstance(value, dict if is_map else list):
            raise Misfit.expected("an object" if is_map else "an array", value)
        for step, each in value.items() if isinstance(value, dict) else enumerate(value):
            try:
                _read_item(step, each, _value_of(message, field), field)
            except Misfit as error:
                raise error.below(step) from None
    elif field.message_type:
        from_json(value, _value_of(message, field))
    elif field.is_extension:
        message.Extensions[field] = _scalar(field, value)
    else:
        setattr(message, field.name, _scalar(field, value))


def _read_item(step: str | int, value: Any, items: Any, field: Any) -> None:
    if isinstance(step, int):
        from_json(value, items.add()) if field.message_type else items.append(_scalar(field, value))
        return
    keys, values = (field.message_type.fields_by_name[name] for name in ("key", "value"))
    key = _scalar(keys, {"true": True, "false": False}.get(step, step) if keys.type == Field.TYPE_BOOL else step)
    if key in items:
        raise Misfit(f"the key {key} is repeated in another spelling")
    if values.message_type:
        from_json(value, items[key])
    else:
        items[key] = _scalar(values, value)


def _scalar(field: Any, value: Any) -> Any:
    kind, enum, is_text = field.cpp_type, field.enum_type, isinstance(value, str)
    with suppress(ValueError, ArithmeticError):
        if enum and is_text and value in enum.values_by_name:
            return enum.values_by_name[value].number
        if enum and value is None and enum.full_name == _NULL:
            return 0
        if kind in _INTEGERS:
            number, allowed = Decimal(str(value)), _INTEGERS[kind]
            is_integer = allowed.start <= number < allowed.stop and number == int(number)
            if is_integer and not (enum and enum.is_closed and int(number) not in enum.values_by_number):
                return int(number)
        elif kind in (Field.CPPTYPE_FLOAT, Field.CPPTYPE_DOUBLE):
            return to_float(Decimal(value) if is_text else value, is_single=kind == Field.CPPTYPE_FLOAT)
        elif kind == Field.CPPTYPE_STRING and is_text:
            # Encoding refuses half of a surrogate pair.
            return _from_base64(value) if field.type == Field.TYPE_BYTES else value.encode().decode()
        elif kind == Field.CPPTYPE_BOOL and isinstance(value, bool):
            return value
    expected = f"one of {', '.join(list(enum.values_by_name)[:20])}" if enum else _SCALAR_NAMES[field.type]
    raise Misfit.expected("base64" if field.type == Field.TYPE_BYTES else expected, value)


def _value_of(message: Any, field: Any) -> Any:
    return message.Extensions[field] if field.is_extension else getattr(message, field.name)


def _is_repeated(field: Any) -> bool:
    """Old releases of protobuf have only `label`, and new ones only `is_repeated`."""
    return bool(field.is_repeated if hasattr(field, "is_repeated") else field.label == Field.LABEL_REPEATED)


def _is_map(field: Any) -> bool:
    return _is_repeated(field) and field.message_type is not None and field.message_type.GetOptions().map_entry


def _text(value: str | bytes) -> str:
    """proto2 allows strings that are not UTF-8, which protobuf returns as bytes."""
    return value if isinstance(value, str) else value.decode(errors="surrogateescape")


def _base64(data: bytes) -> str:
    return base64.b64encode(data).decode()


def _from_base64(text: str) -> bytes:
    """Both alphabets are accepted, with or without padding."""
    digits = re.sub(r"[\r\n]", "", text).rstrip("=")
    return base64.b64decode(digits + "=" * (-len(digits) % 4), b"-_", validate=True)
