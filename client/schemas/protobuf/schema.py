"""A Protobuf schema, as `client.schemas.format.Schema` describes it."""

import base64
import re
import sys
from collections.abc import Mapping
from typing import Final, Self

from google.protobuf.descriptor import FileDescriptor

from client.schemas.format import Incompatibility, InvalidSchema, Links
from client.schemas.protobuf.built_in import TEXTS, WELL_KNOWN
from client.schemas.protobuf.compatibility import incompatibilities
from client.schemas.protobuf.elements import File
from client.schemas.protobuf.from_descriptor import from_descriptor
from client.schemas.protobuf.linker import ROOT, Linked, link
from client.schemas.protobuf.normalize import normalize as sort_file
from client.schemas.protobuf.parser import parse_file
from client.schemas.protobuf.printer import print_file
from client.schemas.protobuf.tokens import ENTRY_COMMENT

#: Matches a whole string or comment, or captures the name before a field's or an enum value's number, or else the
#: name that an option gives to the generated code.
_NAME: Final = re.compile(
    r""""(?:[^"\\\n]++|\\.)*+"?|'(?:[^'\\\n]++|\\.)*+'?|//.*|/\*(?s:.*?)(?:\*/|\Z)"""
    r"|(?<![\w.])(\w++)\s*+=\s*+-?\d\w*+\s*+[;\[{]"
    r"""|\boption\s++(?:java_package|java_outer_classname|go_package|csharp_namespace)\s*+=\s*+["']([\w./;-]*+)"""
    r"""(?:[^"'\\\n]++|\\.)*+["']"""
)


def parse(text: str, imports: Mapping[str, str], *, strict: bool = True) -> "ProtobufSchema":
    """`text` is `.proto` text, or a `FileDescriptorProto` in base64. Raises InvalidSchema."""
    return ProtobufSchema(link(text, imports, strict=strict))


def links(text: str) -> Links:
    return Links([], [name for _, name in parse_file(text).imports if name not in TEXTS and name not in WELL_KNOWN])


def outline(text: str) -> str:
    """Return the names of fields, enum values and generated code, without those that the entry of a map has."""
    return " ".join(sorted(set(map("".join, _NAME.findall(text))) - {"", "key", "value"}))


class ProtobufSchema:
    def __init__(self, linked: Linked) -> None:
        # The elements are not kept, as they take many times the memory of the text.
        self._text = print_file(linked.file)
        self._serialized = linked.serialized
        self._descriptors = linked.descriptors
        self._pool = linked.pool
        self._fault = linked.fault

    @property
    def text(self) -> str:
        return self._text

    def normalized(self) -> str:
        return print_file(self._resolved(normalize=True, keeps_indexes=True))

    def fingerprint(self, *, normalize: bool = False, ignore_indexes: bool = False) -> str:
        # Full names make the text longer; `Symbols` limits by how much.
        text = print_file(self._resolved(normalize, not ignore_indexes), size_bytes_max=sys.maxsize)
        # A map whose index is only in a comment has another index for readers of the text.
        return text if ignore_indexes or f"; {ENTRY_COMMENT}" not in self._text else text + ENTRY_COMMENT

    def formatted(self, name: str) -> str:
        if name == "serialized":
            return base64.b64encode(self._serialized).decode()
        return print_file(parse_file(self._text), with_extensions=False) if name == "ignore_extensions" else self._text

    def incompatibilities(self, writer: Self, *, lenient: bool = False) -> list[Incompatibility]:
        return incompatibilities(self._descriptors, writer._descriptors)

    def file_descriptor(self) -> FileDescriptor:
        """Return the descriptor with which records are decoded. Raises InvalidSchema."""
        if self._fault is not None:
            raise InvalidSchema(self._fault)
        descriptor: FileDescriptor = self._pool.FindFileByName(ROOT)
        return descriptor

    def _resolved(self, normalize: bool, keeps_indexes: bool) -> File:
        file = from_descriptor(self._descriptors[ROOT], self._pool, keeps_indexes=keeps_indexes)
        if normalize:
            sort_file(file)
        return file
