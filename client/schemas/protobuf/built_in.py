"""The files that a schema may import without a reference, because clients expect every registry to have them.

Those of `google/protobuf` come from the package protobuf. Of the others, only the declarations are given here.
"""

from importlib import import_module
from typing import Final

from google.protobuf.descriptor_pb2 import FileDescriptorProto

#: File name -> the module that has its descriptor.
WELL_KNOWN: Final = {
    f"google/protobuf/{name}.proto": f"google.protobuf.{name}_pb2"
    for name in (
        *("any", "api", "descriptor", "duration", "empty", "field_mask"),
        *("source_context", "struct", "timestamp", "type", "wrappers"),
    )
}


def _message(name: str, *fields: str, rest: str = "") -> str:
    return f"message {name} {{ {' '.join(f'{field} = {number};' for number, field in enumerate(fields, 1))} {rest} }}"


def _enum(name: str, values: str) -> str:
    return f"enum {name} {{ {' '.join(f'{value} = {number};' for number, value in enumerate(values.split()))} }}"


def _import(name: str) -> str:
    return f'import "google/protobuf/{name}.proto";'


_CLOCK: Final = ("int32 hours", "int32 minutes", "int32 seconds", "int32 nanos")
_DATE: Final = ("int32 year", "int32 month", "int32 day")
_META_TARGETS: Final = {
    "File": "file",
    "Message": "message",
    "Field": "field",
    "Enum": "enum",
    "EnumValue": "enum_value",
}

#: A file's path without `.proto` -> its declarations. The package is the file's directory.
_DECLARATIONS: Final = {
    "google/type/calendar_period": _enum(
        "CalendarPeriod", "CALENDAR_PERIOD_UNSPECIFIED DAY WEEK FORTNIGHT MONTH QUARTER HALF YEAR"
    ),
    "google/type/color": _import("wrappers")
    + _message("Color", "float red", "float green", "float blue", "google.protobuf.FloatValue alpha"),
    "google/type/date": _message("Date", *_DATE),
    "google/type/datetime": _import("duration")
    + _message(
        "DateTime",
        *_DATE,
        *_CLOCK,
        rest="oneof time_offset { google.protobuf.Duration utc_offset = 8; TimeZone time_zone = 9; }",
    )
    + _message("TimeZone", "string id", "string version"),
    "google/type/dayofweek": _enum(
        "DayOfWeek", "DAY_OF_WEEK_UNSPECIFIED MONDAY TUESDAY WEDNESDAY THURSDAY FRIDAY SATURDAY SUNDAY"
    ),
    "google/type/decimal": _message("Decimal", "string value"),
    "google/type/expr": _message("Expr", "string expression", "string title", "string description", "string location"),
    "google/type/fraction": _message("Fraction", "int64 numerator", "int64 denominator"),
    "google/type/interval": _import("timestamp")
    + _message("Interval", "google.protobuf.Timestamp start_time", "google.protobuf.Timestamp end_time"),
    "google/type/latlng": _message("LatLng", "double latitude", "double longitude"),
    "google/type/money": _message("Money", "string currency_code", "int64 units", "int32 nanos"),
    "google/type/month": _enum(
        "Month",
        "MONTH_UNSPECIFIED JANUARY FEBRUARY MARCH APRIL MAY JUNE JULY AUGUST SEPTEMBER OCTOBER NOVEMBER DECEMBER",
    ),
    "google/type/phone_number": _message(
        "PhoneNumber",
        rest=_message("ShortCode", "string region_code", "string number")
        + "oneof kind { string e164_number = 1; ShortCode short_code = 2; } string extension = 3;",
    ),
    "google/type/postal_address": _message(
        "PostalAddress",
        *("int32 revision", "string region_code", "string language_code", "string postal_code", "string sorting_code"),
        *("string administrative_area", "string locality", "string sublocality", "repeated string address_lines"),
        *("repeated string recipients", "string organization"),
    ),
    "google/type/quaternion": _message("Quaternion", "double x", "double y", "double z", "double w"),
    "google/type/timeofday": _message("TimeOfDay", *_CLOCK),
    "confluent/meta": _import("descriptor")
    + _message("Meta", "string doc", "map<string, string> params", "repeated string tags", "repeated Rule rules")
    + _message("Rule", "string name", "string doc", "string expr", "string sql")
    + "".join(
        f"extend google.protobuf.{target}Options {{ Meta {name}_meta = 1088; }}"
        for target, name in _META_TARGETS.items()
    ),
    "confluent/type/decimal": _message("Decimal", "bytes value", "uint32 precision", "int32 scale"),
    "confluent/type/variant": _message("Variant", "bytes metadata", "bytes value"),
}
TEXTS: Final = {
    f"{path}.proto": f'syntax = "proto3"; package {path.rpartition("/")[0].replace("/", ".")}; {declarations}'
    for path, declarations in _DECLARATIONS.items()
}


def well_known_descriptor(name: str) -> FileDescriptorProto:
    return FileDescriptorProto.FromString(import_module(WELL_KNOWN[name]).DESCRIPTOR.serialized_pb)
