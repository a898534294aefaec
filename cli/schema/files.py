"""Reads a schema's file, and finds the files that it imports. Functions raise click.UsageError."""

import os
from collections.abc import Container, Sequence
from contextlib import suppress
from functools import cached_property
from pathlib import Path
from typing import IO, Final, NamedTuple
from urllib.parse import unquote

import click

from client.schemas.format import IMPORTS_MAX, TEXT_BYTES_MAX, TYPE_BY_SUFFIX, InvalidSchema, links
from client.schemas.json_text import read_json
from client.schemas.registry import SchemaText

_SEARCHED_FILES: Final = {"AVRO": ("*.avsc", "*.json"), "JSON": ("*.json",)}
_CHAIN_MAX: Final = 100


class SchemaFile(NamedTuple):
    path: Path
    subject: str
    schema: SchemaText
    #: The name of each import -> its file, or None if `--reference` names it.
    imports: dict[str, Path | None]


def read_schema(file: IO[bytes], schema_type: str | None) -> SchemaText:
    name = str(getattr(file, "name", "the input"))
    chosen = schema_type or TYPE_BY_SUFFIX.get(Path(name).suffix.lower())
    if chosen is None:
        raise click.UsageError(f"the format of {name} is unknown: pass --type avro, protobuf or json")
    data = file.read(TEXT_BYTES_MAX + 1)
    if len(data) > TEXT_BYTES_MAX:
        raise click.UsageError(f"{name} is larger than {TEXT_BYTES_MAX:,} bytes: move types into referenced schemas")
    try:
        text = data.decode("utf-8-sig")
    except UnicodeDecodeError:
        raise click.UsageError(f"{name} is not UTF-8") from None
    # A registry takes an empty text for the latest version.
    if not text.strip():
        raise click.UsageError(f"{name} is empty")
    return SchemaText(chosen.upper(), text)


def advice_for(schema: SchemaText) -> str:
    """Return the option that an invalid schema seems to lack, as the end of a message."""
    with suppress(InvalidSchema):
        if schema.schema_type == "JSON" and _looks_like_avro(schema.text):
            return " -> the file looks like an Avro schema: pass --type avro"
        if set(links(schema.schema_type, schema.text).imported) - {each.name for each in schema.references}:
            return " -> pass -I DIRECTORY to find the imported files, or --reference"
    return ""


def _looks_like_avro(text: str) -> bool:
    document = read_json(text)
    return not isinstance(document, dict) or document.get("type") in ("record", "enum", "fixed", "map")


class ImportSearch:
    """Finds imports below `directories`, except those whose names are `given`."""

    def __init__(self, schema_type: str, directories: Sequence[Path], given: Container[str]) -> None:
        self._type = schema_type
        self._directories = [each.resolve() for each in directories]
        self._given = given
        self._files: dict[Path, SchemaFile] = {}
        self._paths: dict[str, Path] = {}

    def files(self, path: Path, subject: str, schema: SchemaText) -> list[SchemaFile]:
        """Return each file after those that it imports, and so the given one last."""
        self._visit(SchemaFile(path.resolve(), subject, schema, {}), ())
        return list(self._files.values())

    def _visit(self, file: SchemaFile, chain: tuple[Path, ...]) -> None:
        if file.path in chain:
            raise click.UsageError(f"{file.path} imports itself by way of {chain[-1]}: merge the files")
        if len(self._paths) > IMPORTS_MAX or len(chain) > _CHAIN_MAX:
            raise click.UsageError(f"the imports exceed {IMPORTS_MAX:,} files or {_CHAIN_MAX} levels: merge some files")
        try:
            names = links(self._type, file.schema.text).imported
        except InvalidSchema as error:
            raise click.UsageError(f"{file.path}: {error}{advice_for(file.schema)}") from None
        for name in names:
            path = file.imports[name] = None if name in self._given else self._find(name, file.path)
            if path is None:
                continue
            if self._paths.setdefault(name, path) != path:
                raise click.UsageError(f"{name} names both {self._paths[name]} and {path}: rename one of the files")
            if path not in self._files:
                self._visit(SchemaFile(path, self._subject(name, path), self._read(path), {}), (*chain, file.path))
        self._files[file.path] = file

    def _find(self, name: str, importer: Path) -> Path:
        beside = [importer.parent / unquote(name)] if self._type == "JSON" else []
        if self._type != "AVRO":
            for candidate in (*beside, *(each / name for each in self._directories)):
                path = Path(os.path.normpath(candidate))
                if any(path.is_relative_to(each) for each in self._directories) and os.path.isfile(path):
                    return path
        own, inner = ([path for path, names in self._defined.items() if name in names[:end]] for end in (1, None))
        if len(found := own or inner) > 1:
            raise click.UsageError(f"both {found[0]} and {found[1]} define {name}: give -I a directory with only one")
        if not found:
            cure = "add its directory with -I, or its subject with --reference"
            raise click.UsageError(f"{importer} imports {name}, which is in no directory of -I -> {cure}")
        return found[0]

    def _subject(self, name: str, path: Path) -> str:
        """A `.proto` file's path and an Avro type's name are the subjects that Confluent's serializers choose."""
        if self._type != "JSON":
            return self._defined[path][0] if self._type == "AVRO" else name
        return next(path.relative_to(each).as_posix() for each in self._directories if path.is_relative_to(each))

    @cached_property
    def _defined(self) -> dict[Path, list[str]]:
        patterns, defined = _SEARCHED_FILES.get(self._type, ()), {}
        for path in sorted(
            {path for each in self._directories for pattern in patterns for path in each.rglob(pattern)}
        ):
            with suppress(InvalidSchema, click.UsageError):
                defined[path] = links(self._type, self._read(path).text).defined
        return defined

    def _read(self, path: Path) -> SchemaText:
        try:
            with path.open("rb") as file:
                return read_schema(file, self._type)
        except OSError as error:
            raise click.UsageError(f"{path} cannot be read: {error.strerror}") from None
