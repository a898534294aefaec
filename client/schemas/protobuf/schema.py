"""A Protobuf schema, as `client.schemas.format.Schema` describes it."""

import base64
import hashlib
import sys
from collections.abc import Mapping
from functools import cached_property
from typing import Self

from google.protobuf.descriptor import FileDescriptor

from client.schemas.format import Incompatibility, InvalidSchema
from client.schemas.protobuf.compatibility import incompatibilities
from client.schemas.protobuf.elements import File
from client.schemas.protobuf.from_descriptor import from_descriptor
from client.schemas.protobuf.linker import ROOT, Linked, link
from client.schemas.protobuf.normalize import normalize
from client.schemas.protobuf.parser import parse_file
from client.schemas.protobuf.printer import print_file


def parse(text: str, imports: Mapping[str, str], *, strict: bool = True) -> "ProtobufSchema":
    """`text` is `.proto` text, or a `FileDescriptorProto` in base64. Raises InvalidSchema."""
    return ProtobufSchema(link(text, imports, strict=strict))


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
        file = self._resolved()
        normalize(file)
        return print_file(file)

    def fingerprint(self) -> str:
        return self._fingerprint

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

    @cached_property
    def _fingerprint(self) -> str:
        # Full names make the text longer; `Symbols` limits by how much.
        return hashlib.sha256(print_file(self._resolved(), size_bytes_max=sys.maxsize).encode()).hexdigest()

    def _resolved(self) -> File:
        return from_descriptor(self._descriptors[ROOT], self._pool, keeps_indexes=False)
