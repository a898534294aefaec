"""Generate the encoder for one version of a message, with one pack call for each run of fixed-size fields.

A generated `encode(message, parts, buffers)` appends small byte strings to `parts`. Records are not copied: the
preceding parts are joined and moved to `buffers`, followed by the records. The wire bytes are `buffers` followed by
`parts`. A value that does not fit its field raises `EncodeError`. Fields that the version lacks are omitted.
"""

from collections.abc import Callable, Iterator
from functools import cache
from struct import error as struct_error
from typing import Any, Final, NamedTuple, assert_never

from cluster.seams import Buffer
from cluster.wire.primitives import (
    UVARINT,
    ArrayPackers,
    EncodeError,
    encode_tags,
    encode_uvarint,
    failing_field,
    put_records,
    records_size,
)
from cluster.wire.schema import (
    ArrayOf,
    Column,
    Fixed,
    Message,
    Struct,
    Variable,
    WireType,
    columns,
    default_expression,
)
from cluster.wire.source import CodecGenerator, Source

Encoder = Callable[[Any, list[Buffer], list[Buffer]], None]
#: Also takes a number of array elements, after each run of which it yields None.
StepwiseEncoder = Callable[[Any, list[Buffer], list[Buffer], int], Iterator[None]]

_array_packers: Final = cache(ArrayPackers)


def compile_encoder(cls: type[Message], version: int) -> Encoder:
    """Generate the encoder of `cls` for a supported `version`. Takes about a millisecond."""
    encoder: Encoder = _Generator(cls, version, is_stepwise=False).generate()
    return encoder


def compile_stepwise_encoder(cls: type[Message], version: int) -> StepwiseEncoder:
    encoder: StepwiseEncoder = _Generator(cls, version, is_stepwise=True).generate()
    return encoder


class _Pending(NamedTuple):
    code: str
    #: The source expression for the value.
    value: str
    path: tuple[str, ...]


class _Generator(CodecGenerator):
    def __init__(self, cls: type[Message], version: int, *, is_stepwise: bool) -> None:
        scope = {
            "UVARINT": UVARINT,
            "uvarint": encode_uvarint,
            "encode_tags": encode_tags,
            "records_size": records_size,
            "put_records": put_records,
        }
        super().__init__(cls, version, Source(scope, is_stepwise=is_stepwise))
        #: Pending fixed-size values, which are written with a single `pack`.
        self._run: list[_Pending] = []
        #: The name of the function that the generated code calls to append bytes.
        self._put = "put"

    def generate(self) -> Any:
        source, label = self._source, self._label
        fields = source.fields

        def fail(failure: Exception) -> EncodeError:
            return EncodeError(f"{label}: {failing_field(failure, fields)}: {failure}")

        source.scope |= {"fail": fail, "EncodeFailure": (struct_error, TypeError, AttributeError, UnicodeError)}
        with source.block(f"def encode(message, parts, buffers{', step' if source.is_stepwise else ''}):"):
            if source.is_stepwise:
                # A message without arrays needs a generator, too.
                source.line("if False: yield None")
                source.line("left = step")
            with source.block("try:"):
                source.line("put = parts.append")
                self._write_struct("message", self._cls)
                self._flush()
            with source.block("except EncodeFailure as failure:"):
                source.line("raise fail(failure) from None")
        return source.compile("encode", f"<encoder of {label}>")

    def _flush(self) -> None:
        """Emit the code that packs the pending values."""
        run, self._run = self._run, []
        if not run:
            return
        with self._source.at(_span(run)):
            if all((item.code, item.value) == ("B", "0") for item in run):
                self._source.line(f"{self._put}({bytes(len(run))!r})")
            else:
                self._source.line(f"{self._put}({self._pack(run)})")

    def _add_pending(self, code: str, value: str) -> None:
        self._run.append(_Pending(code, value, self._source.path))

    def _pack(self, run: list[_Pending]) -> str:
        packer = self._source.packer("".join(item.code for item in run))
        return f"{packer}({', '.join(item.value for item in run)})"

    def _write_struct(self, value: str, cls: type[Struct]) -> None:
        source, tagged = self._source, []
        for column in columns(cls):
            if self._version not in column.versions:
                continue
            if column.tag is not None:
                tagged.append(column)
                continue
            with source.at(*source.path, column.name):
                self._write(f"{value}.{column.name}", column.type, nullable=self._version in column.nullable)
        if tagged:
            assert self._flexible, f"{cls.__name__} has tagged fields in a version that is not flexible"
            self._write_tags(value, sorted(tagged, key=lambda column: column.tag or 0))
        elif self._flexible:
            self._add_pending("B", "0")

    def _write_tags(self, value: str, tagged: list[Column]) -> None:
        source, tags = self._source, self._source.name("tags")
        self._flush()
        source.line(f"{tags} = []")
        for column in tagged:
            self._write_tag(f"{value}.{column.name}", column, tags)
        source.line(f'{self._put}(encode_tags({tags}) if {tags} else b"\\0")')

    def _write_tag(self, value: str, column: Column, tags: str) -> None:
        source, pieces, outer = self._source, self._source.name("pieces"), self._put
        if isinstance(column.type, ArrayOf):
            condition = f"{value}" if column.default is not None else f"{value} is not None"
        elif column.default is None:
            condition = f"{value} is not None"
        else:
            condition = f"{value} != {default_expression(column, source.scope)}"
        with source.at(*source.path, column.name), source.block(f"if {condition}:"):
            self._put = source.name("put")
            source.line(f"{pieces} = []; {self._put} = {pieces}.append")
            self._write(value, column.type, nullable=self._version in column.nullable)
            self._flush()
            source.line(f'{tags}.append(({column.tag}, b"".join({pieces})))')
            self._put = outer

    def _write(self, value: str, wire_type: WireType, *, nullable: bool) -> None:
        """Emit code that writes the value of an expression."""
        match wire_type:
            case Fixed(code=code):
                self._add_pending(code, value)
            case Variable():
                self._write_variable(value, wire_type, nullable=nullable)
            case ArrayOf():
                self._write_array(value, wire_type, nullable=nullable)
            case type():
                self._write_nested(value, wire_type, nullable=nullable)
            case _:
                assert_never(wire_type)

    def _write_nested(self, value: str, cls: type[Struct], *, nullable: bool) -> None:
        source, nested = self._source, self._source.name("struct")
        source.line(f"{nested} = {value}")
        if not nullable:
            self._write_struct(nested, cls)
            return
        self._flush()
        with source.block(f"if {nested} is None:"):
            source.line(f'{self._put}(b"\\xff")')
        with source.block("else:"):
            self._add_pending("b", "1")
            self._write_struct(nested, cls)
            self._flush()

    def _write_length(self, length: str, code: str) -> None:
        """Emit code that writes the pending values and a length. Flexible versions add 1, so that 0 means null."""
        source = self._source
        if not self._flexible:
            self._add_pending(code, length)
            self._flush()
            return
        run = list(self._run)
        self._add_pending("B", length)
        together, self._run = self._run, []
        with source.at(_span(together)):
            piece = self._pack(together) if run else f"UVARINT[{length}]"
            source.line(f"if {length} < 128: {self._put}({piece})")
        with source.block("else:"):
            self._run = run
            self._flush()
            source.line(f"{self._put}(uvarint({length}))")

    def _write_variable(self, value: str, variable: Variable, *, nullable: bool) -> None:
        source, content, length = self._source, self._source.name("content"), self._source.name("length")
        source.line(f"{content} = {value}")
        encode = f"{content} = {content}.encode(); " if variable.kind == "str" else ""
        measure = "records_size" if variable.kind == "records" else "len"
        measured = f"{encode}{length} = {measure}({content}){' + 1' if self._flexible else ''}"
        if nullable:
            source.line(f'if {content} is None: {content} = b""; {length} = {0 if self._flexible else -1}')
            source.line(f"else: {measured}")
        else:
            source.line(measured)
        self._write_length(length, variable.length.code)
        if variable.kind == "records":
            assert self._put == "put", "records inside a tagged field"
            size, empty = (f"{length} - 1", 1) if self._flexible else (length, 0)
            source.line(f"if {length} > {empty}: put_records({content}, {size}, parts, buffers)")
        else:
            source.line(f"{self._put}({content})")

    def _write_array(self, value: str, wire_type: ArrayOf, *, nullable: bool) -> None:
        source, element = self._source, wire_type.element
        array, length, item = source.name("array"), source.name("length"), source.name("item")
        source.line(f"{array} = {value}")
        measured = f"{length} = len({array}){' + 1' if self._flexible else ''}"
        if nullable:
            source.line(f"if {array} is None: {array} = (); {length} = {0 if self._flexible else -1}")
            source.line(f"else: {measured}")
        else:
            source.line(measured)
        if isinstance(element, Fixed) and len(element.code) == 1:
            self._write_integers(array, length, element.code)
            return
        self._write_length(length, wire_type.length.code)
        with source.block(f"for {item} in {array}:"):
            if isinstance(element, type):
                self._write_struct(item, element)
            else:
                self._write(item, element, nullable=False)
            self._flush()
            source.pause_point()

    def _write_integers(self, array: str, length: str, code: str) -> None:
        """Emit code that writes the pending values and an integer array, in one `pack` if the length is fixed-size."""
        source, run = self._source, self._run
        self._run = []
        values = "".join(f"{item.value}, " for item in run)
        prefix = "".join(item.code for item in run) + ("B" if self._flexible else "i")
        together = f"{self._put}({self._array_packer(prefix, code)}[len({array})]({values}{length}, *{array}))"
        with source.at(_span([*run, _Pending("", "", source.path)])):
            source.line(f"if {length} < 128: {together}" if self._flexible else together)
        if not self._flexible:
            return
        with source.block("else:"):
            self._run = run
            self._flush()
            source.line(f"{self._put}(uvarint({length}))")
            source.line(f"{self._put}({self._array_packer('', code)}[len({array})](*{array}))")

    def _array_packer(self, prefix: str, code: str) -> str:
        name = f"pack_{prefix}_array_{code}".replace("16s", "u").replace("?", "t")
        self._source.scope[name] = _array_packers(prefix, code)
        return name


def _span(run: list[_Pending]) -> str:
    """Name the fields of a run for an error message, because `pack` does not report which of them failed."""
    first, last = ".".join(run[0].path), ".".join(run[-1].path)
    return first if first == last else f"{first} to {last}"
