"""Implements the `schema` commands. Imported only when one of them runs."""

import sys
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import IO, Any, Final

import click

from client.cli.failures import EXIT_DENIED, EXIT_FAILED, EXIT_NOT_FOUND, EXIT_USAGE, EXIT_VIOLATION, CommandFailed
from client.cli.output import as_json, join_ids, table
from client.cli.terminal import echo
from client.registry_target import LOGIN_VARIABLE, RegistryTarget
from client.schemas.display import difference, pretty, reasons, reference_lines
from client.schemas.format import TEXT_BYTES_MAX
from client.schemas.registry import SchemaReference, SchemaRegistry, SchemaRegistryError, SchemaText, SchemaVersion
from cluster.config.values import ConfigError

_EXIT_CODES: Final = {401: EXIT_DENIED, 403: EXIT_DENIED, 404: EXIT_NOT_FOUND, 409: EXIT_VIOLATION, 422: EXIT_USAGE}
_ADVICE: Final = {
    401: f" -> set {LOGIN_VARIABLE} to USER:PASSWORD",
    40401: " -> see blumfeld schema list, or add it: blumfeld schema register SUBJECT FILE",
}
_TYPE_BY_SUFFIX: Final = {".avsc": "AVRO", ".avro": "AVRO", ".proto": "PROTOBUF", ".json": "JSON"}
_UNKNOWN_SUBJECT: Final = 40401
_INVALID_SCHEMA: Final = 42201
#: The subject or the version is deleted already, but not permanently.
_SOFT_DELETED: Final = (40404, 40406)
_CONCURRENT_REQUESTS: Final = 4


@contextmanager
def connected(registry: RegistryTarget) -> Iterator[SchemaRegistry]:
    """Yield the client, and turn its errors into those of a command."""
    try:
        yield registry.open()
    except ConfigError as error:
        raise click.UsageError(str(error)) from None
    except SchemaRegistryError as error:
        message = f"{error}{_ADVICE.get(error.error_code, '')}"
        raise CommandFailed(message, _EXIT_CODES.get(error.status, EXIT_FAILED)) from None


def read_schema(
    client: SchemaRegistry, file: IO[bytes], schema_type: str | None, references: Sequence[tuple[str, str]]
) -> SchemaText:
    name = str(getattr(file, "name", "the input"))
    schema_type = schema_type or _TYPE_BY_SUFFIX.get(Path(name).suffix.lower())
    if schema_type is None:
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
    return SchemaText(schema_type.upper(), text, [_reference(client, *each) for each in references])


def _reference(client: SchemaRegistry, name: str, source: str) -> SchemaReference:
    subject, at, version = source.rpartition("@")
    if at and version.isdecimal():
        return SchemaReference(name, subject, int(version))
    return SchemaReference(name, source, client.version(source).version)


def list_subjects(client: SchemaRegistry, style: str) -> None:
    def latest(subject: str) -> SchemaVersion | None:
        try:
            return client.version(subject)
        except SchemaRegistryError as error:
            if error.status != 404:
                raise
            return None

    with ThreadPoolExecutor(_CONCURRENT_REQUESTS) as pool:
        found = list(filter(None, pool.map(latest, client.subjects())))
    if style == "json":
        echo(as_json([_summary(each) for each in found]))
    elif found:
        rows = [[str(cell) for cell in _summary(each).values()] for each in found]
        echo(table(("SUBJECT", "VERSION", "ID", "TYPE"), rows))
    else:
        echo("there are no subjects -> add one: blumfeld schema register TOPIC-value FILE", err=True)


def _summary(entry: SchemaVersion) -> dict[str, Any]:
    return {"subject": entry.subject, "version": entry.version, "id": entry.id, "type": entry.schema.schema_type}


def show(client: SchemaRegistry, source: str | int, version: int | None, style: str) -> None:
    if isinstance(source, int):
        schema = client.schema(source)
        facts: dict[str, Any] = {"id": source, "type": schema.schema_type}
    else:
        entry = client.version(source, version)
        schema, facts = entry.schema, _summary(entry) | {"compatibility": client.compatibility(source)}
    if style == "json":
        echo(as_json(facts | {"references": [each._asdict() for each in schema.references], "schema": schema.text}))
        return
    echo("\n".join([", ".join(f"{name} {value}" for name, value in facts.items()), *reference_lines(schema)]), err=True)
    echo(pretty(schema))


def register(client: SchemaRegistry, subject: str, schema: SchemaText) -> None:
    try:
        schema_id = client.register(subject, schema)
    except SchemaRegistryError as error:
        if error.status == 409:
            _fail_if_refused(client, subject, schema)
        raise
    try:
        echo(f"{subject} has this schema as version {client.look_up(subject, schema).version}, with id {schema_id}")
    except SchemaRegistryError:
        echo(f"{subject} has this schema, with id {schema_id}")


def check(client: SchemaRegistry, subject: str, schema: SchemaText) -> None:
    with suppress(SchemaRegistryError):
        # Registering an existing version succeeds, even if the current level would refuse it.
        echo(f"{subject} already has this schema, as version {client.look_up(subject, schema).version}")
        return
    try:
        _fail_if_refused(client, subject, schema)
        client.versions(subject)
    except SchemaRegistryError as error:
        if error.error_code == _INVALID_SCHEMA:
            raise CommandFailed(str(error), EXIT_VIOLATION) from None
        if error.error_code != _UNKNOWN_SUBJECT:
            raise
        echo(f"{subject} has no versions yet, so this schema would be the first")
    else:
        echo(f"the schema is compatible with {subject} at the level {client.compatibility(subject)}")


def _fail_if_refused(client: SchemaRegistry, subject: str, schema: SchemaText) -> None:
    if messages := client.check(subject, schema):
        raise CommandFailed("\n  ".join([f"{subject} refuses the schema:", *reasons(messages)]), EXIT_VIOLATION)


def diff(client: SchemaRegistry, subject: str, old: int | None, new: int | None) -> None:
    after = client.version(subject, new)
    old = old or max((each for each in client.versions(subject) if each < after.version), default=None)
    if old is None:
        echo(f"{subject} has only version {after.version}", err=True)
        return
    names = (f"{subject} version {each}" for each in (old, after.version))
    if lines := difference(client.version(subject, old).schema, after.schema, *names):
        echo("\n".join(lines))
    else:
        echo(f"versions {old} and {after.version} have the same text", err=True)


def delete(client: SchemaRegistry, subject: str, version: int | None, *, permanent: bool, is_confirmed: bool) -> None:
    if permanent and not is_confirmed:
        warning = "records that were written with a permanently deleted schema cannot be decoded"
        if not sys.stdin.isatty():
            raise click.UsageError(f"{warning} -> to delete anyway, pass --yes")
        click.confirm(f"{warning}. Delete?", abort=True, err=True)
    try:
        deleted = client.delete(subject, version)
    except SchemaRegistryError as error:
        if not permanent or error.error_code not in _SOFT_DELETED:
            raise
    if permanent:
        deleted = client.delete(subject, version, permanent=True)
    versions = f"version{'s' * (len(deleted) != 1)} {join_ids(deleted)}"
    echo(f"deleted {versions} of {subject}{' permanently' * permanent}")
