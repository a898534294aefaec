"""Protobuf's binary encoding, with message classes that are made from the schema."""

from collections.abc import Iterator, Mapping
from typing import Any

from google.protobuf import json_format
from google.protobuf.descriptor import Descriptor, FileDescriptor
from google.protobuf.descriptor_pb2 import FileDescriptorProto
from google.protobuf.message import DecodeError, EncodeError, Message
from google.protobuf.message_factory import GetMessageClass

from client.schemas.protobuf.schema import parse
from client.schemas.records.codec import dump_json
from client.schemas.records.wire import split_path, write_path


class ProtobufCodec:
    """See `Codec`. Values are messages. Their JSON is Protobuf's, with the field names of the schema."""

    def __init__(self, text: str, imports: Mapping[str, str], message: str | None) -> None:
        self._file = parse(text, imports, strict=False).file_descriptor()
        self._messages = dict(_messages(self._file))
        self._paths = {each.full_name: write_path(path) for path, each in self._messages.items()}
        self._written = (0,) if message is None else self._path_of(message)

    def encode(self, value: Any) -> bytes:
        if not isinstance(value, Message):
            raise ValueError(f"expected a Protobuf message, not {type(value).__name__}")
        name = value.DESCRIPTOR.full_name
        try:
            return (self._paths.get(name) or write_path(self._path_of(name))) + value.SerializeToString()
        except EncodeError as error:
            raise ValueError(str(error)) from None

    def decode(self, data: bytes) -> Message:
        path, payload = split_path(data)
        return parse_message(self._class_at(path), payload)

    def encode_json(self, text: bytes) -> bytes:
        try:
            message = json_format.Parse(text, self._class_at(self._written)(), descriptor_pool=self._file.pool)
        except (json_format.Error, TypeError, RecursionError) as error:
            raise ValueError(" ".join(str(error).split())) from None
        return self.encode(message)

    def decode_json(self, data: bytes) -> str:
        message, pool = self.decode(data), self._file.pool
        try:
            # The first flag includes fields with default values. Its name differs between releases of protobuf.
            return dump_json(json_format.MessageToDict(message, True, True, descriptor_pool=pool))
        except (json_format.Error, DecodeError, TypeError, RecursionError) as error:
            raise ValueError(f"the message has no JSON form: {error}") from None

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


def _messages(file: FileDescriptor) -> Iterator[tuple[tuple[int, ...], Descriptor]]:
    """Yield each message with its path."""
    declared = FileDescriptorProto.FromString(file.serialized_pb).message_type
    pending: list[tuple[tuple[int, ...], Descriptor]] = [
        ((index,), file.message_types_by_name[each.name]) for index, each in enumerate(declared)
    ]
    for path, message in pending:
        yield path, message
        pending += [((*path, index), each) for index, each in enumerate(message.nested_types)]
