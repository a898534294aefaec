"""Implements the `schema` commands. Imported only when one of them runs."""

import sys
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import IO, Any, Final

import click

from cli.failures import EXIT_DENIED, EXIT_FAILED, EXIT_NOT_FOUND, EXIT_USAGE, EXIT_VIOLATION, CommandFailed
from cli.output import as_json, join_ids, table
from cli.schema.files import ImportSearch, advice_for, read_schema
from cli.terminal import echo
from client.client_file import LOGIN_VARIABLE
from client.schemas.display import difference, pretty, reasons, reference_lines
from client.schemas.format import InvalidSchema, parse
from client.schemas.registry import (
    SchemaReference,
    SchemaRegistry,
    SchemaRegistryError,
    SchemaText,
    SchemaVersion,
    context_of,
)
from cluster.config.values import ConfigError
from tools.names import check_name
from tools.registry_target import RegistryTarget

_EXIT_CODES: Final = {401: EXIT_DENIED, 403: EXIT_DENIED, 404: EXIT_NOT_FOUND, 409: EXIT_VIOLATION, 422: EXIT_USAGE}
_ADVICE: Final = {
    401: f" -> set {LOGIN_VARIABLE} to USER:PASSWORD",
    40401: " -> see blumfeld schema list, or add it: blumfeld schema register SUBJECT FILE",
}
_UNKNOWN_SUBJECT: Final = 40401
_INVALID_SCHEMA: Final = 42201
#: The subject or the version is deleted already, but not permanently.
_SOFT_DELETED: Final = (40404, 40406)
_CONCURRENT_REQUESTS: Final = 4


@contextmanager
def connected(registry: RegistryTarget) -> Iterator[SchemaRegistry]:
    """Yield the client, and turn its errors into those of a command."""
    with registry_errors():
        yield registry.open()


@contextmanager
def registry_errors() -> Iterator[None]:
    try:
        yield
    except ConfigError as error:
        raise click.UsageError(str(error)) from None
    except SchemaRegistryError as error:
        message = f"{error}{_ADVICE.get(error.error_code, '')}"
        raise CommandFailed(message, _EXIT_CODES.get(error.status, EXIT_FAILED)) from None


def with_references(
    client: SchemaRegistry,
    subject: str,
    file: IO[bytes],
    schema_type: str | None,
    references: Sequence[tuple[str, str]],
    directories: Sequence[Path],
    *,
    registers: bool,
) -> SchemaText:
    """Return the schema of `file`. The files that it imports from `directories` are registered, or only looked up."""
    check_name("subject", subject)
    schema, context = read_schema(file, schema_type), context_of(subject)
    given = {name: _reference(client, context, name, source) for name, source in references}
    if not directories:
        return schema._replace(references=list(given.values()))
    search = ImportSearch(schema.schema_type, directories, given)
    files = search.files(Path(str(getattr(file, "name", "-"))), subject, schema)
    versions: dict[Path, tuple[str, int]] = {}
    for each in files:
        found = [SchemaReference(name, *versions[path]) if path else given[name] for name, path in each.imports.items()]
        schema = each.schema._replace(references=found)
        if each is files[-1]:
            break
        if registers:
            register(client, context + each.subject, schema)
        try:
            versions[each.path] = each.subject, client.look_up(context + each.subject, schema).version
        except SchemaRegistryError as error:
            if error.status != 404:
                raise
            cause = f"the import {each.path} is no version of {context}{each.subject}"
            raise CommandFailed(f"{cause} -> check and register that file first", EXIT_NOT_FOUND) from None
    return schema


def _reference(client: SchemaRegistry, context: str, name: str, source: str) -> SchemaReference:
    subject, at, version = source.rpartition("@")
    if at and version.isdecimal():
        return SchemaReference(name, subject, int(version))
    return SchemaReference(name, source, client.version(source if context_of(source) else context + source).version)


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
        if error.error_code == _INVALID_SCHEMA:
            raise CommandFailed(f"{subject}: {error}{advice_for(schema)}", EXIT_USAGE) from None
        raise
    try:
        echo(f"{subject} has this schema as version {client.look_up(subject, schema).version}, with id {schema_id}")
    except SchemaRegistryError:
        echo(f"{subject} has this schema, with id {schema_id}")


def check(client: SchemaRegistry, subject: str, schema: SchemaText) -> None:
    with suppress(SchemaRegistryError):
        # Registering an existing version succeeds, even if the current level would refuse it.
        found = client.look_up(subject, schema)
        if _has_same_options(client, found, schema):
            echo(f"{subject} already has this schema, as version {found.version}")
            return
    try:
        _fail_if_refused(client, subject, schema)
        client.versions(subject)
    except SchemaRegistryError as error:
        if error.error_code == _INVALID_SCHEMA:
            raise CommandFailed(f"{error}{advice_for(schema)}", EXIT_VIOLATION) from None
        if error.error_code != _UNKNOWN_SUBJECT:
            raise
        echo(f"{subject} has no versions yet, so this schema would be the first")
    else:
        echo(f"the schema is compatible with {subject} at the level {client.compatibility(subject)}")


def _has_same_options(client: SchemaRegistry, found: SchemaVersion, schema: SchemaText) -> bool:
    """A lookup may ignore Protobuf's custom options, but registering other options makes a new version."""
    if schema.schema_type != "PROTOBUF":
        return True
    try:
        imports = client.imports(found.schema, found.subject)
        both = [parse(schema.schema_type, each.text, imports, strict=False) for each in (found.schema, schema)]
        return len({each.fingerprint(normalize=True, ignore_indexes=True) for each in both}) == 1
    except InvalidSchema:
        return True


def _fail_if_refused(client: SchemaRegistry, subject: str, schema: SchemaText) -> None:
    if messages := client.check(subject, schema):
        raise CommandFailed(
            "\n  ".join([f"{subject} refuses the schema:", *reasons(messages)]) + advice_for(schema), EXIT_VIOLATION
        )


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


def level(client: SchemaRegistry, subject: str, new: str | None) -> None:
    old = client.compatibility(subject)
    if subject != context_of(subject):
        try:
            client.versions(subject)
        except SchemaRegistryError as error:
            if error.error_code != _UNKNOWN_SUBJECT:
                raise
            check_name("subject", subject)
            echo(f"{subject} has no versions yet", err=True)
    if new is not None:
        client.set_compatibility(subject, new)
    echo(old if new is None else f"the level of {subject or 'subjects without their own'} was {old}, and is now {new}")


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
    versions = f"version{'' if len(deleted) == 1 else 's'} {join_ids(deleted)}"
    echo(f"deleted {versions} of {subject}{' permanently' if permanent else ''}")
