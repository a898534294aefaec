"""Loads a schema and everything that it imports into one pool of descriptors."""

import base64
import re
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from functools import cache, partial
from typing import Final, NamedTuple

from google.protobuf.descriptor_pb2 import FileDescriptorProto
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message import DecodeError

from client.schemas.format import InvalidSchema
from client.schemas.protobuf.built_in import TEXTS, WELL_KNOWN, well_known_descriptor
from client.schemas.protobuf.checks import check_file
from client.schemas.protobuf.elements import File
from client.schemas.protobuf.from_descriptor import from_descriptor
from client.schemas.protobuf.options import is_custom, keep_uninterpreted, set_option
from client.schemas.protobuf.parser import parse_file
from client.schemas.protobuf.printer import print_file
from client.schemas.protobuf.symbols import Kind, Symbols
from client.schemas.protobuf.to_descriptor import PendingOption, to_descriptor

#: The file name that Confluent's registry gives to a schema's own descriptor.
ROOT: Final = "default"

_BASE64: Final = re.compile(r"[A-Za-z0-9+/]+={0,2}")
_POOL_PREFIX: Final = "Couldn't build proto file into descriptor pool: "


class Linked(NamedTuple):
    file: File
    #: The descriptor of `file`, without the options that are unknown.
    serialized: bytes
    #: File name -> descriptor, in which unknown options are uninterpreted options. The schema's own name is ROOT.
    descriptors: dict[str, FileDescriptorProto]
    pool: DescriptorPool
    #: Why `pool` lacks a file. That happens only without `strict`.
    fault: str | None


def is_descriptor(text: str) -> bool:
    """Return whether `text` is a descriptor in base64, and not `.proto` text."""
    return bool(_BASE64.fullmatch(text.strip()))


def link(text: str, imports: Mapping[str, str], *, strict: bool) -> Linked:
    """Each text is `.proto` text or a descriptor in base64. Raises InvalidSchema."""
    if is_descriptor(text):
        # The text is what gets stored, so the pool must accept the text too.
        text = print_file(_Linker(imports, strict).link(text).file)
    return _Linker(imports, strict).link(text)


class _Linker:
    def __init__(self, imports: Mapping[str, str], strict: bool) -> None:
        self._imports = imports
        self._strict = strict
        self._symbols = Symbols()
        self._pool = DescriptorPool()
        self._descriptors: dict[str, FileDescriptorProto] = {}
        self._fault: str | None = None
        self._missing_import: InvalidSchema | None = None

    def link(self, text: str) -> Linked:
        try:
            return self._link(text)
        except InvalidSchema as error:
            # Without `strict`, a missing import shows only as the unknown types that it causes.
            raise self._missing_import or error from None

    def _link(self, text: str) -> Linked:
        source = _read(text)
        # The chain of files whose imports are being loaded. It may be longer than Python's stack allows.
        chain = {ROOT: (source, _imported_names(source))}
        while True:
            name, (source, remaining) = next(reversed(chain.items()))
            imported = next(remaining, None)
            if imported is None:
                chain.popitem()
                with _naming(name):
                    file, serialized = self._add(name, source)
                if not chain:
                    return Linked(file, serialized, self._descriptors, self._pool, self._fault)
            elif imported in chain:
                raise InvalidSchema(f"the file {imported!r} imports itself, directly or through other files")
            elif imported not in self._descriptors:
                source = self._find(imported)
                chain[imported] = (source, _imported_names(source))

    def _find(self, name: str) -> File | FileDescriptorProto:
        if name in WELL_KNOWN:
            return well_known_descriptor(name)
        text = self._imports.get(name, TEXTS.get(name))
        if text is None:
            self._missing_import = InvalidSchema(
                f"the imported file {name[:200]!r} is unknown: register it, and add a reference with this name"
            )
            if self._strict:
                raise self._missing_import
        with _naming(name):
            return _read(text or "")

    def _add(self, name: str, source: File | FileDescriptorProto) -> tuple[File, bytes]:
        """Add a file whose imports have been added."""
        if isinstance(source, File):
            return source, self._add_file(name, source, is_in_pool=False)
        source.name = name
        self._add_to_pool(source)
        if name in WELL_KNOWN:
            file = _well_known_file(name)
            self._symbols.declare(file)
            self._descriptors[name] = source
            return file, b""
        try:
            file = parse_file(print_file(from_descriptor(source, self._pool, keeps_indexes=True)))
        except (ValueError, TypeError, IndexError, AttributeError) as error:
            raise InvalidSchema(f"the descriptor cannot be written as .proto text: {error}") from None
        return file, self._add_file(name, file, is_in_pool=True)

    def _add_file(self, name: str, file: File, *, is_in_pool: bool) -> bytes:
        self._symbols.declare(file)
        if self._strict and name == ROOT:
            check_file(file)
        descriptor, options = to_descriptor(name, file, self._symbols)
        # Standard options change what the pool builds. Custom options may be declared in this same file.
        unknown = [each for each in options if not is_custom(each.option) and not self._set(each)]
        if not is_in_pool:
            self._add_to_pool(descriptor)
        unknown += [each for each in options if is_custom(each.option) and not self._set(each)]
        serialized = descriptor.SerializeToString(deterministic=True)
        # Differs from protoc: an unknown option is kept in the text and has no effect, as in Confluent's registry.
        for each in unknown:
            keep_uninterpreted(each.parent.options, each.option)
        self._descriptors[name] = descriptor
        return serialized

    def _set(self, pending: PendingOption) -> bool:
        return set_option(pending.parent.options, pending.option, self._pool, partial(self._extension, pending.scope))

    def _extension(self, scope: str, name: str) -> str | None:
        found = self._symbols.resolve(name, scope, (Kind.EXTENSION,))
        return found and found[0][1:]

    def _add_to_pool(self, descriptor: FileDescriptorProto) -> None:
        try:
            self._pool.AddSerializedFile(descriptor.SerializePartialToString())
        except Exception as error:  # Each implementation of protobuf has its own types of errors.
            self._fault = self._fault or str(error).removeprefix(_POOL_PREFIX)[:500]
            if self._strict:
                raise InvalidSchema(self._fault) from None


def _read(text: str) -> File | FileDescriptorProto:
    if not is_descriptor(text):
        try:
            text.encode()
        except UnicodeEncodeError:
            raise InvalidSchema("the schema is not valid Unicode") from None
        return parse_file(text)
    try:
        descriptor = FileDescriptorProto.FromString(base64.b64decode(text))
    except (ValueError, DecodeError):
        raise InvalidSchema("the schema is neither .proto text nor a FileDescriptorProto in base64") from None
    descriptor.ClearField("source_code_info")
    return descriptor


def _imported_names(source: File | FileDescriptorProto) -> Iterator[str]:
    return iter([each.name for each in source.imports] if isinstance(source, File) else source.dependency)


@cache
def _well_known_file(name: str) -> File:
    return from_descriptor(well_known_descriptor(name), DescriptorPool(), keeps_indexes=False)


@contextmanager
def _naming(name: str) -> Iterator[None]:
    """Name the imported file in an error."""
    try:
        yield
    except InvalidSchema as error:
        raise error if name == ROOT else InvalidSchema(f"{name[:200]}: {error}") from None
