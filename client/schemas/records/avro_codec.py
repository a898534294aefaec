"""The codec of Avro. A value passes from its notation to a bare value, and from there to bytes."""

from collections.abc import Callable, Mapping
from typing import Any, Final

from client.schemas.avro.parser import Parser
from client.schemas.avro.types import Type
from client.schemas.format import InvalidSchema, parse
from client.schemas.records.avro_binary import Binary
from client.schemas.records.avro_bytes import WholeBytes
from client.schemas.records.avro_json import AvroEncodingNotation, JsonNotation
from client.schemas.records.avro_python import PythonNotation
from client.schemas.records.avro_reader import Reader
from client.schemas.records.avro_scalars import logical_type
from client.schemas.records.avro_writer import Notation, Writer
from client.schemas.records.codec import dump_json, load_exact_json, log_warning

_JSON: Final = JsonNotation()
_AVRO_ENCODING: Final = AvroEncodingNotation()
_PYTHON: Final = PythonNotation()


class AvroCodec:
    """See `Codec`. `warn` is called once for each ambiguity, such as named branches that a value fits alike."""

    def __init__(
        self,
        text: str,
        imports: Mapping[str, str],
        warn: Callable[[str], None] = log_warning,
        *,
        uses_avro_encoding: bool = False,
    ) -> None:
        self._json = _AVRO_ENCODING if uses_avro_encoding else _JSON
        self._root = Parser().parse(parse("AVRO", text, imports, strict=False).formatted("resolved"), strict=False)
        is_decimal = logical_type(self._root) == "decimal"
        try:
            self._binary = WholeBytes(warn, is_decimal=is_decimal) if self._root.kind == "bytes" else Binary(self._root)
        except RecursionError:
            raise InvalidSchema("the types of the Avro schema are nested too deeply") from None
        self._readers: dict[tuple[Notation, Type], Reader] = {}
        self._warn = warn
        self._warned: set[tuple[Type, ...]] = set()

    def encode(self, value: Any, notation: Notation = _PYTHON) -> bytes:
        try:
            return self._write(notation, value, '("%s", value)')
        except (ValueError, TypeError) as error:
            raise ValueError(f"the value does not fit the Avro schema: {error}") from None

    def decode(self, data: bytes, reader: "AvroCodec | None" = None) -> Any:
        """With `reader`, return the value as that schema sees it: with its defaults, and without unknown fields."""
        return self._read(_PYTHON, data, (reader or self)._root, "strict")

    def encode_json(self, text: bytes) -> bytes:
        return self._write(self._json, load_exact_json(text), '{"%s": value}')

    def decode_json(self, data: bytes) -> str:
        return dump_json(self._read(self._json, data, self._root, "surrogateescape"))

    def ambiguity(self, data: bytes) -> str | None:
        return self._binary.ambiguity(data) if isinstance(self._binary, WholeBytes) else None

    def message_name(self, data: bytes) -> None:
        return None

    def _write(self, notation: Notation, value: Any, named_form: str) -> bytes:
        writer = Writer(notation)
        try:
            data = self._binary.write(writer.bare(self._root, value))
        except RecursionError:
            raise ValueError("the value is nested too deeply") from None
        if writer.alike and tuple(writer.alike) not in self._warned:
            self._warned.add(tuple(writer.alike))
            first, second = (each.name for each in writer.alike[:2])
            self._warn(
                f"a value fits both {first} and {second}, and is written as the first -> name its branch: "
                + named_form % second
            )
        return data

    def _read(self, notation: Notation, data: bytes, wanted: Type, unicode_errors: str) -> Any:
        try:
            if (notation, wanted) not in self._readers:
                self._readers[notation, wanted] = Reader(notation, self._root, wanted)
            return self._readers[notation, wanted].read(self._binary.read(data, unicode_errors))
        except ValueError as error:
            raise ValueError(f"the bytes do not fit the Avro schema: {error}") from None
        except RecursionError:
            raise ValueError("the value is nested too deeply") from None
