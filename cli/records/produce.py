"""`blumfeld produce`: lines, JSON documents or CSV rows become records."""

from functools import partial
from typing import IO

import click
from click.core import ParameterSource

from cli import failures
from cli.options import HELP_OPTIONS, given_settings, parse_pairs, target_options
from cli.schema.options import registry_options
from tools.files.formats import FORMATS, FORMATS_OF, HEAD_BYTES, format_of
from tools.files.text import TextDecoder
from tools.registry_target import RegistryTarget


def _with_tab(ctx: click.Context, param: click.Parameter, value: str | None) -> str | None:
    return "\t" if value == r"\t" else value


def _check_encoding(ctx: click.Context, param: click.Parameter, value: str | None) -> str | None:
    try:
        TextDecoder(value)
    except ValueError as error:
        raise click.BadParameter(str(error)) from None
    return value


@click.command(context_settings=HELP_OPTIONS)
@click.argument("topic")
@click.option(
    "--format",
    "style",
    type=click.Choice(FORMATS),
    help="json: whole records, as consume --json or kcat -J prints them. json-values: the values in JSON Lines or a "
    "JSON array. csv: each row becomes a JSON object.  [default: json for a --file that is an export, csv for *.csv or "
    "*.tsv, json-values for *.json, else lines]",
)
@click.option("--array", metavar="PATH", help='json, json-values: read the array at this path, as in {"data": [...]}.')
@click.option("--keep-partitions", is_flag=True, help="json: send each record to the partition that it names.")
@click.option("--key-field", metavar="PATH", help="json-values, csv: the key is this field, such as customer.id.")
@click.option(
    "--json-column", multiple=True, metavar="NAME", help="csv: a column of numbers or other JSON; may be repeated."
)
@click.option("--delimiter", callback=_with_tab, metavar="CHAR", help="csv: the delimiter.  [default: the header's]")
@click.option("--skip-lines", type=click.IntRange(min=0), metavar="N", help="csv: lines above the header; may be 0.")
@click.option("--encoding", callback=_check_encoding, metavar="NAME", help="Such as cp1252, utf-16.  [default: UTF-8]")
@click.option("--rate", type=click.FloatRange(min=0.001), metavar="N", help="Send at most N records a second.")
@click.option(
    "-k",
    "--key-separator",
    callback=_with_tab,
    metavar="TEXT",
    help=r"Split each line into key and value at TEXT; \t is a tab.",
)
@click.option("--key", metavar="TEXT", help="The key of every record that has none of its own.")
@click.option(
    "-H",
    "--header",
    "headers",
    multiple=True,
    callback=parse_pairs,
    metavar="NAME=VALUE",
    help="A header for every record; may be repeated.",
)
@click.option(
    "-p",
    "--partition",
    type=click.IntRange(min=0),
    metavar="N",
    help="Send to this partition; by default the key decides.",
)
@click.option("--acks", type=click.Choice(["all", "1", "0"]), default="all", show_default=True)
@click.option(
    "-z",
    "--compression",
    type=click.Choice(["none", "gzip", "snappy", "lz4", "zstd"]),
    default="none",
    show_default=True,
)
@click.option("--file", "source", type=click.File("rb"), default="-", help="Read this file, not the standard input.")
@click.option("--tombstones", is_flag=True, help="An empty value is null: it deletes its key from a compacted topic.")
@click.option("--create-topic", is_flag=True, help="Let the cluster create the topic if it is missing.")
@click.option(
    "--transactional-id",
    metavar="ID",
    help="Send the input as one transaction with this id: read_committed consumers see all of it or nothing.",
)
@click.option(
    "--commit-every",
    type=click.IntRange(min=1),
    metavar="N",
    help="With --transactional-id: commit every N records, for long-running input.",
)
@click.option("--encode", is_flag=True, help="Values are JSON: encode them with the latest schema of TOPIC-value.")
@click.option("--encode-key", is_flag=True, help="Keys are JSON: encode them with the latest schema of TOPIC-key.")
@click.option("--subject", metavar="NAME", help="Encode values with the latest schema of this subject.")
@click.option("--schema-id", type=click.IntRange(1, 2**31 - 1), metavar="N", help="Encode values with this schema.")
@click.option("--message", metavar="NAME", help="Encode values as this Protobuf message.  [default: the first]")
@click.option("-q", "--quiet", is_flag=True, help="Print nothing unless something fails.")
@target_options
@registry_options
def produce(
    topic: str,
    style: str | None,
    array: str | None,
    keep_partitions: bool,
    key_field: str | None,
    json_column: tuple[str, ...],
    delimiter: str | None,
    skip_lines: int | None,
    encoding: str | None,
    rate: float | None,
    key_separator: str | None,
    key: str | None,
    headers: tuple[tuple[str, str], ...],
    partition: int | None,
    acks: str,
    compression: str,
    source: IO[bytes],
    tombstones: bool,
    create_topic: bool,
    transactional_id: str | None,
    commit_every: int | None,
    encode: bool,
    encode_key: bool,
    subject: str | None,
    schema_id: int | None,
    message: str | None,
    quiet: bool,
    registry: RegistryTarget,
) -> None:
    """Send every line of the standard input as a record, and report how many were acknowledged.

    Nothing is lost silently: the command succeeds only when every record was acknowledged as --acks requires. It stops
    at the first failure. A --file is read once before, so that a bad line sends nothing.

    \b
      echo hello | blumfeld produce orders
      blumfeld produce users -k : --file users.txt        lines like  anna:{"age": 7}
      echo '{"id": 7}' | blumfeld produce orders --encode
      blumfeld produce users --file users.csv --key-field id --rate 20
      blumfeld consume orders --from beginning -e --json --raw | blumfeld produce copy --format json
      seq 1000000 | blumfeld produce numbers -z lz4 -X batch.size=262144
      blumfeld produce bills --file bills.txt --transactional-id billing-1         all of the file, or nothing
    """
    from cli.records import run_produce
    from cli.records.standard_input import head_of, is_regular_file
    from tools.files.documents import CsvSplitter, JsonSplitter
    from tools.files.input_records import plain_csv_records, record_converter
    from tools.files.line_checks import LineChecks

    given = [name for name in FORMATS_OF if click.get_current_context().params[name]]
    is_named = click.get_current_context().get_parameter_source("source") is not ParameterSource.DEFAULT
    file_name = str(getattr(source, "name", "<stdin>"))
    is_regular, is_guessed = is_named and is_regular_file(source), style is None
    if style is None:
        try:
            style = format_of(file_name, given, head_of(source, HEAD_BYTES) if is_regular else b"", encoding)
        except ValueError as error:
            raise failures.CommandFailed(f"{file_name}: {error}") from None
        if style != "lines" and not quiet:
            click.echo(f"reading the file as --format {style}", err=True)
    for name in given:
        if style not in FORMATS_OF[name]:
            raise click.UsageError(f"--{name.replace('_', '-')} is for --format {' or '.join(FORMATS_OF[name])}")
    if keep_partitions and partition is not None:
        raise click.UsageError("--keep-partitions and -p cannot be combined")
    if key is not None and key_separator is not None:
        raise click.UsageError("--key and -k cannot be combined")
    if key_separator == "":
        raise click.UsageError("-k needs a non-empty separator")
    if transactional_id == "":
        raise click.UsageError("--transactional-id needs a name")
    if commit_every is not None and transactional_id is None:
        raise click.UsageError("--commit-every is for transactions: it needs --transactional-id")
    if subject is not None and schema_id is not None:
        raise click.UsageError("--subject and --schema-id cannot be combined")
    if encode_key and key is None and key_separator is None and key_field is None and style != "json":
        raise click.UsageError("--encode-key needs keys: pass -k, --key or --key-field")
    key_encoder = value_encoder = set_types = None
    encode = encode or any(each is not None for each in (subject, schema_id, message))
    if encode or encode_key:
        from cli.records.schemas import column_types, encoder

        key_encoder = encoder(registry, f"{topic}-key") if encode_key else None
        value_encoder = encoder(registry, f"{topic}-value", schema_id or subject, message) if encode else None
        if encode and style == "csv":
            set_types = column_types(registry, f"{topic}-value", schema_id or subject, message).apply
    line_format = run_produce.LineFormat(
        topic=topic,
        separator=None if key_separator is None else key_separator.encode(),
        key=None if key is None else key.encode(),
        headers=tuple((name, value.encode()) for name, value in headers),
        partition=partition,
        tombstones=tombstones,
        key_encoder=key_encoder,
        value_encoder=value_encoder,
    )
    options = given_settings(acks="acks", compression="compression.type", transactional_id="transactional.id")
    encoded = [field for field, is_encoded in (("key", encode_key), ("value", encode)) if is_encoded]

    def new_input() -> run_produce.Input:
        if style == "lines":
            checks = LineChecks(
                file_name if is_named else None,
                is_guessed=is_guessed,
                has_keys=key_separator is not None,
                has_encoding=encoding is not None,
            )
            return run_produce.Input(source=source, records_per_second=rate, checks=checks, encoding=encoding)
        with failures.usage_errors(ValueError):
            csv = CsvSplitter(delimiter, skip_lines, set(json_column), set_types) if style == "csv" else None
        documents = run_produce.DocumentFormat(
            splitter=csv or JsonSplitter(array or None),
            to_record=record_converter(
                is_export=style == "json", key_field=key_field, encoded=encoded, keeps_partition=keep_partitions
            ),
            encoding=encoding,
            take_plain=partial(plain_csv_records, csv, key_field) if csv and not encode_key else None,
        )
        return run_produce.Input(source=source, documents=documents, records_per_second=rate)

    failures.run(
        run_produce.produce(
            registry.target.with_options(options),
            line_format,
            new_input(),
            {},
            create_topic=create_topic,
            quiet=quiet,
            commit_every=commit_every,
            rehearsal=new_input() if is_regular else None,
        )
    )
