"""`blumfeld schema`: list, show, register, check, diff, level, delete."""

from pathlib import Path
from typing import IO

import click

from cli.options import HELP_OPTIONS, format_option, parse_assignments, stacked, target_options
from cli.schema.options import registry_options
from client.schemas.format import LEVELS
from tools.registry_target import RegistryTarget

_NUMBER = click.IntRange(1, 2**31 - 1)


@click.group(context_settings=HELP_OPTIONS)
def schema() -> None:
    """Manage the schemas of any registry with Confluent's API.

    A subject is a series of schema versions. The schemas of a topic's values are in the subject TOPIC-value. For
    authentication, set SCHEMA_REGISTRY_BASIC_AUTH_USER_INFO to USER:PASSWORD.
    """


_file_arguments = stacked(
    click.argument("subject"),
    click.argument("file", type=click.File("rb")),
    click.option(
        "--type",
        "schema_type",
        type=click.Choice(["avro", "protobuf", "json"], case_sensitive=False),
        help="[default: by the name of FILE: .avsc, .proto or .json]",
    ),
    click.option(
        "--reference",
        "references",
        multiple=True,
        callback=parse_assignments,
        metavar="NAME=SUBJECT[@VERSION]",
        help="A schema that FILE imports as NAME; may be repeated.",
    ),
    click.option(
        "-I",
        "--import-path",
        "directories",
        multiple=True,
        type=click.Path(exists=True, file_okay=False, path_type=Path),
        metavar="DIRECTORY",
        help="Find the files that FILE imports below this directory; may be repeated.",
    ),
)


@schema.command("list")
@format_option("table", "json")
@target_options
@registry_options
def list_subjects(style: str, registry: RegistryTarget) -> None:
    """List the subjects, each with its latest version."""
    from cli.schema import run

    with run.connected(registry) as client:
        run.list_subjects(client, style)


@schema.command()
@click.argument("subject", required=False)
@click.option("--version", type=_NUMBER, metavar="N", help="[default: the latest]")
@click.option("--id", "schema_id", type=_NUMBER, metavar="N", help="The schema with this id, instead of SUBJECT.")
@format_option("text", "json")
@target_options
@registry_options
def show(subject: str | None, version: int | None, schema_id: int | None, style: str, registry: RegistryTarget) -> None:
    """Print a schema. Its version, id and references go to standard error.

    \b
      blumfeld schema show orders-value --version 1 > order.avsc
    """
    from cli.schema import run

    source = subject or schema_id
    if source is None or (schema_id is not None and (subject or version)):
        raise click.UsageError("give either SUBJECT, with or without --version, or --id")
    with run.connected(registry) as client:
        run.show(client, source, version, style)


@schema.command()
@_file_arguments
@target_options
@registry_options
def register(
    subject: str,
    file: IO[bytes],
    schema_type: str | None,
    references: tuple[tuple[str, str], ...],
    directories: tuple[Path, ...],
    registry: RegistryTarget,
) -> None:
    """Add a version to a subject, unless the subject has this schema already.

    With -I, each imported file is registered first, under its path or the name of its Avro type.

    \b
      blumfeld schema register orders-value order.avsc
      blumfeld schema register orders-value proto/shop/order.proto -I proto
      blumfeld schema register orders-value order.proto --reference money.proto=money@2
    """
    from cli.schema import run

    with run.connected(registry) as client:
        run.register(
            client,
            subject,
            run.with_references(client, subject, file, schema_type, references, directories, registers=True),
        )


@schema.command()
@_file_arguments
@target_options
@registry_options
def check(
    subject: str,
    file: IO[bytes],
    schema_type: str | None,
    references: tuple[tuple[str, str], ...],
    directories: tuple[Path, ...],
    registry: RegistryTarget,
) -> None:
    """Check whether a subject would accept a schema, and change nothing.

    The exit code is 0 for a compatible schema, 12 for an incompatible or invalid one, and another if there is no
    verdict. The files that -I finds must be registered already.
    """
    from cli.schema import run

    with run.connected(registry) as client:
        run.check(
            client,
            subject,
            run.with_references(client, subject, file, schema_type, references, directories, registers=False),
        )


@schema.command()
@click.argument("subject")
@click.argument("old", type=_NUMBER, required=False)
@click.argument("new", type=_NUMBER, required=False)
@target_options
@registry_options
def diff(subject: str, old: int | None, new: int | None, registry: RegistryTarget) -> None:
    """Show the difference between two versions; by default the last two."""
    from cli.schema import run

    with run.connected(registry) as client:
        run.diff(client, subject, old, new)


@schema.command()
@click.argument("subject", required=False)
@click.option(
    "--set", "new", type=click.Choice(LEVELS, case_sensitive=False), metavar="LEVEL", help=f"{', '.join(LEVELS)}."
)
@click.option(
    "--default", "is_default", is_flag=True, help="The level of subjects without their own, instead of SUBJECT."
)
@target_options
@registry_options
def level(subject: str | None, new: str | None, is_default: bool, registry: RegistryTarget) -> None:
    """Print or set the compatibility level, which decides what new versions a subject accepts.

    \b
      blumfeld schema level orders-value --set FULL
      blumfeld schema level --default
    """
    from cli.schema import run

    if bool(subject) == is_default:
        raise click.UsageError("give either SUBJECT or --default")
    with run.connected(registry) as client:
        run.level(client, subject or "", new)


@schema.command()
@click.argument("subject")
@click.option("--version", type=_NUMBER, metavar="N", help="Only this version.")
@click.option("--permanent", is_flag=True, help="Also forget the schemas, so that their records cannot be decoded.")
@click.option("-y", "--yes", is_flag=True, help="With --permanent: do not ask.")
@target_options
@registry_options
def delete(subject: str, version: int | None, permanent: bool, yes: bool, registry: RegistryTarget) -> None:
    """Delete a subject or one version. Existing records can still be decoded."""
    from cli.schema import run

    with run.connected(registry) as client:
        run.delete(client, subject, version, permanent=permanent, is_confirmed=yes)
