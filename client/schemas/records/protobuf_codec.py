"""Protobuf's binary encoding, with message classes that are made from the schema."""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any, Final

from google.protobuf.descriptor import Descriptor, FileDescriptor
from google.protobuf.descriptor_pb2 import FileDescriptorProto
from google.protobuf.message import DecodeError, EncodeError, Message
from google.protobuf.message_factory import GetMessageClass
from google.protobuf.unknown_fields import UnknownFieldSet

from client.schemas.protobuf.schema import parse
from client.schemas.records.codec import Misfit, dump_json, load_exact_json
from client.schemas.records.protobuf_json import TYPE_KEY, from_json, to_json
from client.schemas.records.wire import split_path, write_path

_FIRST: Final = (0,)


class ProtobufCodec:
    """See `Codec`. Values are messages.

    In JSON, `@type` names a message that could be taken for the file's first, and with `always_names_type` any other.
    """

    def __init__(
        self,
        text: str,
        imports: Mapping[str, str],
        message: str | None,
        names: str = "schema",
        *,
        always_names_type: bool = False,
    ) -> None:
        self._names = names
        self._always_names_type = always_names_type
        self._file = parse(text, imports, strict=False).file_descriptor()
        self._messages = dict(_messages(self._file))
        self._paths = {each.full_name: write_path(path) for path, each in self._messages.items()}
        # The well-known types have JSON forms of their own, in which `@type` has no place or another meaning.
        self._names_messages = self._file.package != "google.protobuf"
        self._written = None if message is None else self._path_of(message)

    def encode(self, value: Any) -> bytes:
        if not isinstance(value, Message):
            raise ValueError(f"expected a Protobuf message, not {type(value).__name__}")
        name = value.DESCRIPTOR.full_name
        try:
            return (self._paths.get(name) or write_path(self._path_of(name))) + value.SerializeToString()
        except EncodeError as error:
            raise ValueError(str(error)) from None

    def decode(self, data: bytes) -> Message:
        return parse_message(*self._split(data))

    def encode_json(self, text: bytes) -> bytes:
        value, path = load_exact_json(text), self._written
        if isinstance(value, dict) and TYPE_KEY in value and self._names_messages:
            path = self._path_of(str(value.pop(TYPE_KEY)))
            if self._written not in (None, path):
                raise ValueError(f"the {TYPE_KEY} is {self._messages[path].full_name}, but another message was chosen")
        try:
            return self.encode(from_json(value, self._class_at(path or _FIRST)()))
        except Misfit as error:
            if path or error.path or len(self._messages) == 1:
                raise
            raise ValueError(f'{error} -> for another message than the first, add "{TYPE_KEY}": "NAME"') from None
        except RecursionError:
            raise ValueError("the value is nested too deeply") from None

    def decode_json(self, data: bytes) -> str:
        message, first = self.decode(data), self._class_at(_FIRST)
        try:
            value, name = to_json(message, self._names), message.DESCRIPTOR.full_name
            if name != first.DESCRIPTOR.full_name and self._names_messages:
                with suppress(Misfit):
                    if not self._always_names_type:
                        from_json(value, first())
                    value = {TYPE_KEY: name, **value}
            return dump_json(value)
        except RecursionError:
            raise ValueError("the value is nested too deeply") from None

    def ambiguity(self, data: bytes) -> None:
        return None

    def message_name(self, data: bytes) -> str:
        return str(self._split(data)[0].DESCRIPTOR.full_name)

    def written_descriptor(self) -> Any:
        """Return the descriptor of the message that `encode_json` writes, unless a value names another."""
        return self._class_at(self._written or _FIRST).DESCRIPTOR

    def payload_for(self, kind: type[Message], data: bytes) -> bytes:
        """Return the bytes after the indexes. Raises ValueError for another message than `kind`, in any package."""
        written, payload = self._split(data)
        found, wanted = written.DESCRIPTOR.full_name, kind.DESCRIPTOR.full_name
        if found != wanted and (wanted in self._paths or written.DESCRIPTOR.name != kind.DESCRIPTOR.name):
            raise ValueError(f"the record is a {found}, not a {wanted} -> to read all messages, pass no class")
        return payload

    def _split(self, data: bytes) -> tuple[type[Message], bytes]:
        try:
            path, payload = split_path(data)
            return self._class_at(path), payload
        except ValueError:
            # kafkajs's serializer writes the first message without indexes.
            with suppress(ValueError):
                if not len(UnknownFieldSet(parse_message(self._class_at(_FIRST), data))):
                    return self._class_at(_FIRST), data
            raise

    def _class_at(self, path: tuple[int, ...]) -> type[Message]:
        if path not in self._messages:
            raise ValueError(f"the Protobuf schema has no message at the indexes {list(path)}")
        return GetMessageClass(self._messages[path])

    def _path_of(self, name: str) -> tuple[int, ...]:
        for path, each in self._messages.items():
            if each.full_name in (name, f"{self._file.package}.{name}"):
                return path
        raise ValueError(f"the Protobuf schema has no message {name}; it has {', '.join(list(self._paths)[:20])}")


def parse_message(kind: type[Message], payload: bytes) -> Message:
    """Raises ValueError."""
    try:
        return kind.FromString(payload)
    except DecodeError:
        raise ValueError(f"the bytes are not a Protobuf message {kind.DESCRIPTOR.full_name}") from None


def indexes_of(kind: type[Message]) -> bytes:
    """Return the indexes of a class in its own file, as records have them."""
    descriptor: Any = kind.DESCRIPTOR
    return next(write_path(path) for path, each in _messages(descriptor.file) if each.full_name == descriptor.full_name)


def _messages(file: FileDescriptor) -> Iterator[tuple[tuple[int, ...], Descriptor]]:
    """Yield each message with its path."""
    declared = FileDescriptorProto.FromString(file.serialized_pb).message_type
    pending: list[tuple[tuple[int, ...], Descriptor]] = [
        ((index,), file.message_types_by_name[each.name]) for index, each in enumerate(declared)
    ]
    for path, message in pending:
        yield path, message
        pending += [((*path, index), each) for index, each in enumerate(message.nested_types)]
