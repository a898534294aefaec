"""`blumfeld consume`: prints the records of a topic to standard output."""

import sys
from collections.abc import Collection
from typing import TYPE_CHECKING, Final

import click

from cli.options import HELP_OPTIONS, Target, duration_ms, partitions_option, run_watched, target_options
from cli.records.filters import filter_options
from cli.schema.options import registry_options
from cli.terminal import printable_bytes, shell_word
from client.schemas.records.decodings import DECODINGS
from tools.registry_target import RegistryTarget

if TYPE_CHECKING:
    from cli.records.record_format import FilteredRender
    from client.consumer.record_reader import ConsumerRecord
    from tools.reports.record_filter import RecordFilter
    from tools.search.selection import Selection

#: Where a group may start in a partition without a committed offset -> its auto.offset.reset.
_RESET_POLICIES: Final = {"beginning": "earliest", "earliest": "earliest", "end": "latest", "latest": "latest"}


@click.command(context_settings=HELP_OPTIONS)
@click.argument("topics", nargs=-1, required=True, metavar="TOPIC...")
@click.option(
    "--from",
    "begin",
    metavar="WHERE",
    help="beginning, end, an offset, -N for the last N, 2026-03-01T12:00:00, @MILLISECONDS, 10m for ten minutes ago.  "
    "[default: end; with --group, --until, --latest or --count-by, beginning]",
)
@click.option("--from-beginning", is_flag=True, help="Kafka's spelling of --from beginning.")
@partitions_option
@click.option("--tail", type=click.IntRange(min=0), metavar="N", help="Start with each partition's last N: --from -N.")
@click.option(
    "-g",
    "--group",
    metavar="GROUP",
    help="Consume as a member of this group: resume at its committed offsets and commit the printed records.",
)
@click.option(
    "--share",
    metavar="GROUP",
    help="Work as a member of this share group: print records that no other member holds, and accept them.",
)
@click.option("-n", "--count", "limit", type=click.IntRange(min=1), metavar="N", help="Stop after N records.")
@click.option(
    "-e", "--exit", "exit_at_end", is_flag=True, help="Stop at the current end; wait --timeout for open transactions."
)
@click.option("--until", metavar="WHERE", help="Stop before this offset or time, written as for --from. Implies -e.")
@click.option("--within", metavar="DURATION", help="Stop after this time. Fail if -n or -e is not reached by then.")
@filter_options
@click.option("--latest", is_flag=True, help="Only the newest committed record of each key, unless it is a tombstone.")
@click.option(
    "--count-by", metavar="PATH", help="Count the committed records by their value at a path, such as status or @.key."
)
@click.option(
    "-f",
    "--format",
    "template",
    metavar="TEXT",
    help=r"%t topic, %p partition, %o offset, %T time, %k key, %s value, %K %S their lengths, %h headers, \n \t.  "
    r"[default: %s\n]",
)
@click.option("--json", "as_json", is_flag=True, help="A line of JSON for each record.")
@click.option("--csv", "as_csv", is_flag=True, help="A header, and a row of CSV for each record.")
@click.option("--columns", metavar="PATH,...", help="With --csv: these fields instead of the whole value.")
@click.option(
    "--committed/--uncommitted",
    default=None,
    help="Skip the records of open and aborted transactions, or print them too.  [default: committed]",
)
@click.option(
    "--decode/--raw",
    default=None,
    help="Print keys and values that have a schema id as JSON, or as stored.  [default: decode if a registry is known; "
    "without --registry or --dir, only on a terminal and for filters, counts and CSV]",
)
@click.option(
    "--key-as",
    type=click.Choice(DECODINGS),
    default="auto",
    help="Print keys as stored text, as 8-byte integers, in hexadecimal, or by their schema id.",
)
@click.option("--value-as", type=click.Choice(DECODINGS), default="auto", help="The same for values.")
@click.option("-q", "--quiet", is_flag=True, help="Print only records.")
@target_options
@registry_options
def consume(
    topics: tuple[str, ...],
    begin: str | None,
    from_beginning: bool,
    partitions: tuple[int, ...],
    tail: int | None,
    group: str | None,
    share: str | None,
    limit: int | None,
    exit_at_end: bool,
    until: str | None,
    within: str | None,
    wanted: "Selection",
    latest: bool,
    count_by: str | None,
    template: str | None,
    as_json: bool,
    as_csv: bool,
    columns: str | None,
    committed: bool | None,
    decode: bool | None,
    key_as: str,
    value_as: str,
    quiet: bool,
    registry: RegistryTarget,
) -> None:
    """Print the records of topics, in order within each partition, and wait for new ones.

    Without --group or --share no group is joined and no offset is committed. Filters may be repeated, and all must
    match.

    \b
      blumfeld consume orders                                      new records only
      blumfeld consume orders --from beginning -e                  all existing records
      blumfeld consume orders --from -10 -e -p 0                   the last ten of partition 0
      blumfeld consume orders --tail 10                            the last ten, then new ones
      blumfeld consume orders --group billing                      where the group stopped
      blumfeld consume jobs --share workers                        one of any number of workers
      blumfeld consume orders --from 10m -f '%p/%o %k=%s\\n'        since ten minutes ago
      blumfeld consume orders --from beginning -e --json | jq .value
      blumfeld consume orders --from 2h --until 1h --field customer.city=Prague
      blumfeld consume orders bills --until end --exact-key order-19 --json
      blumfeld consume orders --where "@.value.cents > 5000" --count-by status
      blumfeld consume users --latest --csv --columns name,address.city
    """
    if from_beginning:
        if begin is not None:
            raise click.UsageError("--from and --from-beginning cannot be combined")
        begin = "beginning"
    is_summary = latest or count_by is not None
    if is_summary and (group is not None or share is not None or limit is not None):
        raise click.UsageError("--latest and --count-by read to the end, and commit nothing -> omit -g, --share and -n")
    if latest and committed is False:
        raise click.UsageError("--latest shows only committed records -> omit --uncommitted")
    if share is not None and (len(set(topics)) > 1 or as_csv):
        raise click.UsageError("--share takes one topic, and does not print CSV")
    if columns is not None and (not as_csv or count_by is not None):
        raise click.UsageError("--columns is for --csv, without --count-by")
    if (as_csv or count_by is not None) and template is not None:
        raise click.UsageError("-f cannot be combined with --csv or --count-by")
    if as_csv and as_json:
        raise click.UsageError("--csv and --json cannot be combined")
    if not wanted.is_empty and (group is not None or share is not None):
        raise click.UsageError("a group would lose the records that a filter leaves out -> omit --group and --share")
    if share is not None and (until is not None or within is not None):
        raise click.UsageError("--share cannot be combined with --until or --within")
    within_ms = None if within is None else duration_ms(within)
    if within is not None and not within_ms:
        raise click.BadParameter(f"{within!r} is not a duration: use 500ms, 2s, 10m, 1h", param_hint="--within")
    if share is not None and (group is not None or partitions):
        raise click.UsageError("--share cannot be combined with --group or -p")
    if share is not None and (begin is not None or tail is not None or committed is not None):
        raise click.UsageError(
            "a share group decides where its members start and what they see -> blumfeld group config "
            f"{shell_word(share)} --set share.auto.offset.reset=latest --set share.isolation.level=read_uncommitted"
        )
    if begin is not None and tail is not None:
        raise click.UsageError("--from and --tail cannot be combined")
    if tail is not None and group is not None:
        raise click.UsageError("--group resumes at its committed offsets: it does not take --tail")
    needs_registry = decode is True or "schema" in (key_as, value_as)
    chosen = {"key": key_as, "value": value_as}
    printed_as_stored = []
    if decode is None:
        decode = registry.address() is not None
        # The command line names no registry, so the program that reads the pipe expects the stored bytes.
        is_implied = registry.is_from_environment or registry.is_default
        if decode and is_implied and not (sys.stdout.isatty() or as_csv or count_by is not None):
            printed_as_stored = [field for field, each in chosen.items() if each == "auto"]
            decode = not wanted.is_empty
    decodings = {field: "text" if each == "auto" and not decode else each for field, each in chosen.items()}
    options = {} if committed is None else {"isolation.level": "read_committed" if committed else "read_uncommitted"}
    default = "beginning" if until is not None or is_summary else "end"
    start(
        registry.target.with_options(options),
        *dict.fromkeys(topics),
        begin=f"-{tail}" if tail is not None else begin or (default if group is None else None),
        partitions=partitions,
        group=group,
        share=share,
        limit=limit,
        exit_at_end=exit_at_end or until is not None or is_summary,
        until=until,
        within_ms=within_ms,
        wanted=None if wanted.is_empty else wanted,
        template=template,
        as_json=as_json,
        quiet=quiet,
        registry=registry,
        decodings=decodings,
        printed_as_stored=printed_as_stored,
        needs_registry=needs_registry,
        latest=latest,
        count_by=count_by,
        csv_columns=(columns or "") if as_csv else None,
    )
    if exit_at_end and not (quiet or is_summary) and all(each is None for each in (begin, tail, until, group, share)):
        click.echo("-e has started and stopped at the end -> for the existing records, add --from beginning", err=True)


def start(
    target: Target,
    *topics: str,
    begin: str | None,
    partitions: tuple[int, ...],
    group: str | None,
    limit: int | None,
    exit_at_end: bool,
    template: str | None,
    as_json: bool,
    quiet: bool,
    share: str | None = None,
    until: str | None = None,
    wanted: "RecordFilter | Selection | None" = None,
    within_ms: int | None = None,
    like_kcat: bool = False,
    shows_nulls: bool = False,
    registry: RegistryTarget | None = None,
    decodings: dict[str, str] | None = None,
    printed_as_stored: Collection[str] = (),
    needs_registry: bool = False,
    latest: bool = False,
    count_by: str | None = None,
    csv_columns: str | None = None,
) -> None:
    """Validate the options and run the consume command. Raises click exceptions.

    With `like_kcat`, error messages use kcat's option names and JSON output uses kcat's fields. Without `begin`, a
    group starts where its client settings say.
    """
    from cli.records import run_consume
    from cli.records.record_format import (
        FormatError,
        Render,
        RenderAll,
        compile_format,
        filtered,
        render_json,
        render_kcat_json,
        unless,
    )
    from cli.records.results import CountPrinter, Printer, Results, csv_start
    from cluster.host.clock import SystemClock
    from tools.positions import PositionError, parse_position
    from tools.reports.records import render_json_lines
    from tools.search.columns import CsvFormat, split_paths
    from tools.search.content import FilterError
    from tools.search.selection import Selection

    if as_json and template is not None:
        raise click.UsageError(f"{'-J' if like_kcat else '--json'} and -f cannot be combined")
    if group is not None and partitions:
        raise click.UsageError("--group shares all partitions among its members: it does not take -p")
    if group is not None and begin is not None and begin not in _RESET_POLICIES:
        raise click.UsageError(
            "a group resumes at its committed offsets -> change them: "
            f"blumfeld group seek {shell_word(group)} --to {shell_word(begin)}"
        )
    option = "--from"
    printer = Printer()
    notes = [wanted.notes, wanted.undecoded_notes] if isinstance(wanted, Selection) else []
    try:
        render: Render
        render_all: RenderAll | None = None
        if count_by is not None:
            printer = CountPrinter(count_by, "json" if as_json else "table" if csv_columns is None else "csv")
            render = printer.render
        elif csv_columns is not None:
            csv = CsvFormat(split_paths(csv_columns))
            printer = Printer(csv_start() + csv.header)
            render = (lambda record: printable_bytes(csv.render(record))) if sys.stdout.isatty() else csv.render
            notes.append(csv.columns.notes)
        elif as_json:
            render, render_all = (render_kcat_json, None) if like_kcat else (render_json, render_json_lines)
        else:
            template = "%s\\n" if template is None else template
            render = compile_format(template, for_terminal=sys.stdout.isatty(), null=b"NULL" if shows_nulls else b"")
            render_all = render.render_all
        now_ms = SystemClock().wall_ms()
        position = parse_position(begin or "beginning", now_ms)
        option = "--until"
        end = None if until is None else parse_position(until, now_ms)
    except FormatError as error:
        raise click.BadParameter(str(error), param_hint="-f") from None
    except FilterError as error:
        raise click.BadParameter(str(error), param_hint="--columns" if count_by is None else "--count-by") from None
    except PositionError as error:
        raise click.BadParameter(str(error), param_hint="-o" if like_kcat else option) from None
    output, render_all = filtered(render, wanted), render_all if wanted is None else None
    if registry is not None and decodings and set(decodings.values()) != {"text"}:
        from cli.records.schemas import decodes_only_with_id, decoding
        from tools.search.decoding import may_have_schema_id

        render_all = unless(render_all, may_have_schema_id) if decodes_only_with_id(decodings) else None
        required = None
        if isinstance(printer, CountPrinter):
            required = printer.columns.parts
        elif csv_columns is not None or (as_json and exit_at_end):
            required = {"key", "value"}.difference(printed_as_stored)
        output = decoding(
            render, registry, decodings, wanted, printed_as_stored, needs_registry=needs_registry, required=required
        )
    if registry is not None and registry.is_default and "value" in printed_as_stored and not quiet:
        output, render_all = _with_decoding_hint(output), unless(render_all, _seems_encoded)
    if share is not None:
        from cli.records import run_share

        (topic,) = topics
        run_watched(
            run_share.consume(target, topic, share, output, limit=limit, exit_at_end=exit_at_end, quiet=quiet), target
        )
        return
    if group is not None:
        reset = {} if begin is None else {"auto.offset.reset": _RESET_POLICIES[begin]}
        target = target.with_options({"group.id": group, **reset})
    options = run_consume.ConsumeOptions(
        topics=topics,
        position=position,
        until=end,
        within_ms=within_ms,
        partitions=tuple(dict.fromkeys(partitions)),
        limit=limit,
        exit_at_end=exit_at_end,
        group=group,
        filters_times=not like_kcat,
    )
    is_search = wanted is not None or latest or count_by is not None
    results = Results(output, printer, render_all=render_all, latest=latest, is_search=is_search, notes=notes)
    run_watched(run_consume.consume(target, options, results, quiet=quiet), target)


def _seems_encoded(record: "ConsumerRecord") -> bool:
    """Return whether the value begins with a zero and four bytes of a small id."""
    return (value := record.value or b"").startswith(b"\0\0") and any(value[2:5])


def _with_decoding_hint(render: "FilteredRender") -> "FilteredRender":
    is_due = True

    def render_with_hint(record: "ConsumerRecord") -> bytes | None:
        nonlocal is_due
        if is_due and _seems_encoded(record):
            is_due = False
            click.echo("values seem to have a schema id, and are printed as stored -> for JSON, add --decode", err=True)
        return render(record)

    return render_with_hint
