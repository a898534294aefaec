"""A builder for the source code of one generated function. It records which message field each line handles."""

from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from struct import Struct
from typing import Any

from cluster.wire.schema import Message


@cache
def _big_endian(codes: str) -> Struct:
    return Struct(f">{codes}")


class Source:
    """A function under construction. `scope` becomes its globals."""

    def __init__(self, scope: dict[str, Any], *, is_stepwise: bool) -> None:
        self.scope = scope
        self.is_stepwise = is_stepwise
        #: The dotted path of the field that each line handles.
        self.fields: list[str] = []
        self._lines: list[str] = []
        self._path: tuple[str, ...] = ()
        self._indent = 0
        self._names = 0

    @property
    def path(self) -> tuple[str, ...]:
        """The path of the current field."""
        return self._path

    def line(self, text: str) -> None:
        self._lines.append("    " * self._indent + text)
        self.fields.append(".".join(self._path))

    @contextmanager
    def block(self, opening: str) -> Iterator[None]:
        """Add the line `opening`, and indent the lines that are added inside the context."""
        self.line(opening)
        self._indent += 1
        yield
        self._indent -= 1

    @contextmanager
    def at(self, *path: str) -> Iterator[None]:
        """Attribute the lines that are added inside the context to the field at `path`."""
        before, self._path = self._path, path
        yield
        self._path = before

    def pause_point(self) -> None:
        """In a stepwise function, count one array element, and yield None after each `step` of them."""
        if self.is_stepwise:
            self.line("left -= 1")
            self.line("if not left: left = step; yield None")

    def name(self, prefix: str) -> str:
        """Return an unused local variable name."""
        self._names += 1
        return f"{prefix}{self._names}"

    def unpacker(self, codes: str) -> str:
        """Add `unpack_from` for the big-endian format `codes` to the scope, and return its name."""
        name = f"unpack_{_identifier(codes)}"
        self.scope[name] = _big_endian(codes).unpack_from
        return name

    def packer(self, codes: str) -> str:
        """Add `pack` for the big-endian format `codes` to the scope, and return its name."""
        name = f"pack_{_identifier(codes)}"
        self.scope[name] = _big_endian(codes).pack
        return name

    def compile(self, function: str, filename: str) -> Any:
        """Compile the lines and return the function named `function`."""
        exec(compile("\n".join(self._lines), filename, "exec"), self.scope)
        return self.scope.pop(function)


class CodecGenerator:
    """What the generators of an encoder and of a decoder know of one version of a message."""

    def __init__(self, cls: type[Message], version: int, source: Source) -> None:
        assert version in cls.versions, (cls, version)
        self._cls = cls
        self._version = version
        self._flexible = version in cls.flexible
        self._label = f"{cls.__name__} v{version}"
        self._source = source


def _identifier(codes: str) -> str:
    return codes.replace("?", "t").replace("16s", "u")
