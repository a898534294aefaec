"""Generate the decoder for one version of a message, with one unpack call for each run of fixed-size fields.

A generated `decode(buffer, position)` returns the message and its end position. All fields except records are copied
out of the buffer. The input is untrusted: a length that overruns the buffer is detected at the latest when the caller
checks the end position, and array counts are checked against the remaining bytes before allocating. All failures raise
`DecodeError`.
"""

from collections.abc import Callable, Iterator
from functools import cache
from struct import error as struct_error
from typing import Any, Final, NamedTuple, assert_never

from cluster.seams import Buffer
from cluster.wire.primitives import ArrayUnpackers, DecodeError, decode_uvarint, failing_field, skip_tags
from cluster.wire.schema import (
    ArrayOf,
    Column,
    Fixed,
    Message,
    Request,
    Struct,
    Variable,
    WireType,
    class_name,
    columns,
    default_expression,
)
from cluster.wire.source import CodecGenerator, Source

Decoder = Callable[[Buffer, int], tuple[Any, int]]
#: Also takes a number of array elements, after each run of which it yields None. It yields its result last.
StepwiseDecoder = Callable[[Buffer, int, int], Iterator[tuple[Any, int] | None]]

#: The most elements in all arrays of one request. An element of one byte takes fifty when it is decoded, so the limit
#: on a request's bytes is not enough.
REQUEST_ELEMENTS_MAX: Final = 1_000_000
_TOO_MANY_ELEMENTS: Final = f"the request has more than {REQUEST_ELEMENTS_MAX:,} array elements; split it"
#: The expression that reads each variable-length type.
_SLICES: Final = {
    "str": 'str(buffer[position:stop], "utf-8")',
    "bytes": "bytes(buffer[position:stop])",
    "records": "view[position:stop]",
}
_array_unpackers: Final = cache(ArrayUnpackers)


def compile_decoder(cls: type[Message], version: int) -> Decoder:
    """Generate the decoder of `cls` for a supported `version`. Takes about a millisecond."""
    decoder: Decoder = _Generator(cls, version, is_stepwise=False).generate()
    return decoder


def compile_stepwise_decoder(cls: type[Message], version: int) -> StepwiseDecoder:
    decoder: StepwiseDecoder = _Generator(cls, version, is_stepwise=True).generate()
    return decoder


class _RunField(NamedTuple):
    fixed: Fixed
    target: str
    path: tuple[str, ...]


class _Generator(CodecGenerator):
    def __init__(self, cls: type[Message], version: int, *, is_stepwise: bool) -> None:
        scope = {"uvarint": decode_uvarint, "skip_tags": skip_tags, "new": object.__new__}
        super().__init__(cls, version, Source(scope, is_stepwise=is_stepwise))
        self._counts_elements = issubclass(cls, Request)
        #: Pending fixed-size fields, which are read with a single `unpack`.
        self._run: list[_RunField] = []

    def generate(self) -> Any:
        source, label = self._source, self._label
        fields = source.fields

        def fail(failure: Exception, position: int) -> DecodeError:
            reason = str(failure) if isinstance(failure, ValueError) else "truncated"
            return DecodeError(label, failing_field(failure, fields), position, reason)

        source.scope |= {"fail": fail, "DecodeFailure": (IndexError, struct_error, ValueError, OverflowError)}
        with source.block(f"def decode(buffer, position{', step' if source.is_stepwise else ''}):"):
            if source.is_stepwise:
                source.line("left = step")
            with source.block("try:"):
                source.line("end = len(buffer)")
                source.line("view = memoryview(buffer)")
                if self._counts_elements:
                    source.line("elements = 0")
                self._read_struct("message", self._cls)
                self._flush()
                source.line(f"{'yield' if source.is_stepwise else 'return'} message, position")
            with source.block("except DecodeFailure as failure:"):
                source.line("raise fail(failure, position) from None")
        return source.compile("decode", f"<decoder of {label}>")

    def _flush(self) -> None:
        """Emit the code that unpacks the pending fields."""
        run, self._run = self._run, []
        if not run:
            return
        with self._source.at(*run[0].path):
            match run:
                case [_RunField(fixed=Fixed(code="B"), target=target)]:
                    self._source.line(f"{target} = buffer[position]; position += 1")
                case _:
                    unpack = self._source.unpacker("".join(pending.fixed.code for pending in run))
                    targets = "".join(f"{pending.target}, " for pending in run)
                    size = sum(pending.fixed.size for pending in run)
                    self._source.line(f"{targets}= {unpack}(buffer, position); position += {size}")

    def _add_pending(self, fixed: Fixed, target: str) -> None:
        self._run.append(_RunField(fixed, target, self._source.path))

    def _read_struct(self, target: str, cls: type[Struct]) -> None:
        """Emit code that reads a `cls` into the local `target`. Trailing fixed-size fields may stay pending."""
        source = self._source
        source.line(f"{target} = new({class_name(cls, source.scope)})")
        tagged = []
        for column in columns(cls):
            with source.at(*source.path, column.name):
                if self._version not in column.versions:
                    source.line(f"{target}.{column.name} = {default_expression(column, source.scope)}")
                elif column.tag is not None:
                    source.line(f"{target}.{column.name} = {default_expression(column, source.scope)}")
                    tagged.append(column)
                else:
                    self._read(f"{target}.{column.name}", column.type, nullable=self._version in column.nullable)
        if self._flexible:
            self._read_tags(target, tagged)

    def _read_tags(self, target: str, tagged: list[Column]) -> None:
        source = self._source
        count, tag, size, stop = (source.name(prefix) for prefix in ("tags", "tag", "size", "stop"))
        self._add_pending(Fixed("B", 1), count)
        self._flush()
        if not tagged:
            source.line(f"if {count}: position = skip_tags(buffer, position - 1)")
            return
        with source.block(f"if {count}:"):
            source.line(f"{count}, position = uvarint(buffer, position - 1)")
            with source.block(f"for _ in range({count}):"):
                source.line(f"{tag}, position = uvarint(buffer, position)")
                source.line(f"{size}, position = uvarint(buffer, position)")
                source.line(f"{stop} = position + {size}")
                source.line(f'if {stop} > end: raise ValueError("a tagged field runs over the end")')
                for column in tagged:
                    with source.at(*source.path, column.name), source.block(f"if {tag} == {column.tag}:"):
                        self._read(f"{target}.{column.name}", column.type, nullable=self._version in column.nullable)
                        self._flush()
                        source.line(f'if position != {stop}: raise ValueError("tag size and content disagree")')
                source.line(f"position = {stop}")

    def _read(self, target: str, wire_type: WireType, *, nullable: bool) -> None:
        """Emit code that reads one value into `target`, a name or an attribute."""
        match wire_type:
            case Fixed():
                self._add_pending(wire_type, target)
            case Variable():
                self._read_variable(target, wire_type, nullable=nullable)
            case ArrayOf():
                self._read_array(target, wire_type, nullable=nullable)
            case type():
                self._read_nested(target, wire_type, nullable=nullable)
            case _:
                assert_never(wire_type)

    def _read_nested(self, target: str, cls: type[Struct], *, nullable: bool) -> None:
        source, nested = self._source, self._source.name("struct")
        if not nullable:
            self._read_struct(nested, cls)
            source.line(f"{target} = {nested}")
            return
        presence = source.name("presence")
        self._add_pending(Fixed("b", 1), presence)
        self._flush()
        with source.block(f"if {presence} < 0:"):
            source.line(f"{target} = None")
        with source.block("else:"):
            self._read_struct(nested, cls)
            self._flush()
            source.line(f"{target} = {nested}")

    def _read_length(self, fixed: Fixed, *, nullable: bool) -> str:
        """Emit code that reads a length, and return its variable's name. -1 means null and requires `nullable`."""
        source, length = self._source, self._source.name("length")
        self._add_pending(Fixed("B", 1) if self._flexible else fixed, length)
        self._flush()
        if self._flexible:
            source.line(f"if {length} > 127: {length}, position = uvarint(buffer, position - 1)")
            source.line(f"{length} -= 1")
        floor = -1 if nullable else 0
        if floor == 0 or not self._flexible:
            source.line(f'if {length} < {floor}: raise ValueError("null" if {length} == -1 else "negative length")')
        return length

    def _read_variable(self, target: str, variable: Variable, *, nullable: bool) -> None:
        source = self._source
        length = self._read_length(variable.length, nullable=nullable)
        read = f"stop = position + {length}; {target} = {_SLICES[variable.kind]}; position = stop"
        if not nullable:
            source.line(read)
            return
        source.line(f"if {length} < 0: {target} = None")
        source.line(f"else: {read}")

    def _read_array(self, target: str, wire_type: ArrayOf, *, nullable: bool) -> None:
        source, element = self._source, wire_type.element
        length = self._read_length(wire_type.length, nullable=nullable)
        size_min = self._size_min(element)
        source.line(
            f"if {length}{f' * {size_min}' if size_min > 1 else ''} > end - position: "
            f'raise ValueError(f"{{{length}}} elements exceed the remaining bytes")'
        )
        if self._counts_elements:
            source.line(f"elements += max({length}, 0)" if nullable else f"elements += {length}")
            source.line(f"if elements > {REQUEST_ELEMENTS_MAX}: raise ValueError({_TOO_MANY_ELEMENTS!r})")
        if isinstance(element, Fixed) and len(element.code) == 1:
            array = f"array_{element.code}" if element.code != "?" else "array_t"
            source.scope[array] = _array_unpackers(element.code)
            read = f"{target} = list({array}[{length}](buffer, position)); position += {element.size} * {length}"
            source.line(f"if {length} < 0: {target} = None" if nullable else f"{read}")
            if nullable:
                source.line(f"else: {read}")
            return
        append, item = source.name("append"), source.name("item")
        source.line(f"{target} = []; {append} = {target}.append" if not nullable else f"{target} = None")
        if nullable:
            source.line(f"if {length} >= 0: {target} = []; {append} = {target}.append")
        with source.block(f"for _ in range({length}):"):
            if isinstance(element, type):
                self._read_struct(item, element)
            else:
                self._read(item, element, nullable=False)
            self._flush()
            source.line(f"{append}({item})")
            source.pause_point()

    def _size_min(self, wire_type: WireType) -> int:
        """Return the minimum encoded size of this type, which is at least 1."""
        match wire_type:
            case Fixed(size=size):
                return size
            case Variable() | ArrayOf():
                return 1 if self._flexible else wire_type.length.size
            case type():
                sizes = (
                    self._size_min(column.type) if not isinstance(column.type, type) else 1
                    for column in columns(wire_type)
                    if self._version in column.versions and column.tag is None
                )
                return max(1, sum(sizes) + self._flexible)
            case _:
                assert_never(wire_type)
