"""Describe one version of a message to `_messages.c`, which decodes and encodes its ordinary values.

The C functions return None for anything else, and so do their substitutes in a build without C modules.
"""

from collections.abc import Callable
from enum import IntEnum
from functools import cache
from typing import Any, Final, NamedTuple

from cluster.seams import Buffer
from cluster.wire.schema import ArrayOf, Column, Fixed, Message, Variable, WireType, columns

try:
    from cluster.wire._messages import codec_of

    HAS_C_MESSAGES = True
except ImportError:
    HAS_C_MESSAGES = False

#: Takes a buffer, a position, and the number of array elements from which on it declines. Returns the message and its
#: end position.
TryDecode = Callable[[Buffer, int, int], tuple[Any, int] | None]
#: Takes a message and that number. Returns the buffers and their total size.
TryEncode = Callable[[Any, int], tuple[list[Buffer], int] | None]

Kind = IntEnum("Kind", "SIGNED UNSIGNED BOOLEAN FLOAT UUID STRING BYTES RECORDS ARRAY STRUCT", start=0)
Presence = IntEnum("Presence", "ALWAYS NEVER TAGGED", start=0)

_KINDS: Final = {
    **dict.fromkeys("bhiq", Kind.SIGNED),
    **dict.fromkeys("HI", Kind.UNSIGNED),
    "?": Kind.BOOLEAN,
    "d": Kind.FLOAT,
    "16s": Kind.UUID,
    "str": Kind.STRING,
    "bytes": Kind.BYTES,
    "records": Kind.RECORDS,
}


class Layout(NamedTuple):
    """How one value lies in the bytes."""

    kind: Kind
    #: The bytes of a number, of a length (0 for a varint), or of a struct's empty tagged fields.
    size: int
    is_nullable: bool = False
    #: The fields of a struct, or the element of an array.
    children: tuple["Layout", ...] = ()
    cls: type | None = None
    # The rest is for fields.
    name: str = ""
    presence: Presence = Presence.ALWAYS
    default: object = None


class CCodec(NamedTuple):
    decode: TryDecode
    encode: TryEncode


@cache
def c_codec(cls: type[Message], version: int) -> CCodec:
    assert version in cls.versions, (cls, version)
    if not HAS_C_MESSAGES:
        return CCodec(_decline, _decline)
    return CCodec(*codec_of(_layout(cls, version, is_flexible=version in cls.flexible)))


def _decline(*_arguments: object) -> None:
    return None


def _layout(wire_type: WireType, version: int, *, is_flexible: bool, is_nullable: bool = False) -> Layout:
    match wire_type:
        case Fixed(code=code, size=size):
            return Layout(_KINDS[code], size)
        case Variable(kind=kind):
            return Layout(_KINDS[kind], 0 if is_flexible else wire_type.length.size, is_nullable)
        case ArrayOf(element=element):
            children = (_layout(element, version, is_flexible=is_flexible),)
            return Layout(Kind.ARRAY, 0 if is_flexible else wire_type.length.size, is_nullable, children)
        case _:
            fields = tuple([_field(column, version, is_flexible=is_flexible) for column in columns(wire_type)])
            return Layout(Kind.STRUCT, int(is_flexible), is_nullable, fields, wire_type)


def _field(column: Column, version: int, *, is_flexible: bool) -> Layout:
    if version not in column.versions:
        presence = Presence.NEVER
    else:
        presence = Presence.ALWAYS if column.tag is None else Presence.TAGGED
    layout = _layout(column.type, version, is_flexible=is_flexible, is_nullable=version in column.nullable)
    return layout._replace(name=column.name, presence=presence, default=column.default)
