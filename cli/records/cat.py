"""`blumfeld cat`: a kcat-compatible command line, for existing habits and scripts."""

import re
import sys
from dataclasses import replace
from pathlib import Path
from typing import IO, Final

import click

from cli import failures
from cli.options import HELP_OPTIONS, Target, given_settings, target_options

_SINCE: Final = re.compile(r"s@(\d+)")
_UNTIL: Final = re.compile(r"e@(\d+)")


def _headers(ctx: click.Context, param: click.Parameter, values: tuple[str, ...]) -> tuple[tuple[str, str | None], ...]:
    """Parse `name=value` headers. A name without `=` gets a null value."""
    return tuple((name, value if equals else None) for name, equals, value in (each.partition("=") for each in values))


def _ignored_flag(*names: str) -> click.Option:
    """Return a hidden option that is accepted for kcat compatibility and has no effect."""
    return click.Option(names, is_flag=True, hidden=True, expose_value=False)


@click.command(context_settings=HELP_OPTIONS)
@click.argument("names", nargs=-1, metavar="[FILE|TOPIC]...")
@click.option(
    "-P", "produce_mode", is_flag=True, help="Produce: lines of the standard input, or each FILE as one record."
)
@click.option("-C", "consume_mode", is_flag=True, help="Consume.  [default: -P when something is piped in, else -C]")
@click.option("-L", "list_mode", is_flag=True, help="List brokers, topics and partitions.")
@click.option("-Q", "query_mode", is_flag=True, help="Look up offsets by time: -t TOPIC:PARTITION:MILLISECONDS.")
@click.option("-t", "topics", multiple=True, metavar="TOPIC", help="Topic to produce to, consume from or list.")
@click.option("-G", "group", metavar="GROUP", help="Consume as a member of this group: -G group topic...")
@click.option("-p", "partition", type=int, metavar="N", help="Partition; -1 for any.")
@click.option(
    "-o",
    "offsets",
    multiple=True,
    metavar="OFFSET",
    help="beginning, end, an offset, -N from the end, s@MILLISECONDS to start at, e@MILLISECONDS to stop at.",
)
@click.option("-c", "count", type=click.IntRange(min=1), metavar="N", help="Stop after N records.")
@click.option("-e", "exit_at_end", is_flag=True, help="Stop at the current end of the log.")
@click.option("-f", "template", metavar="FORMAT", help=r"%t %p %o %T %k %K %s %S %R %h %%, \n \t \x7c.")
@click.option("-J", "as_json", is_flag=True, help="JSON: a line for each record, or the whole list of -L.")
@click.option("-D", "delimiter", metavar="TEXT", help="Record delimiter for input and output.  [default: \\n]")
@click.option("-K", "key_delimiter", metavar="TEXT", help="Key delimiter for input and output.")
@click.option("-k", "key", metavar="KEY", help="The key of every record that has none of its own.")
@click.option("-H", "headers", multiple=True, callback=_headers, metavar="NAME=VALUE", help="A header.")
@click.option("-Z", "nulls", is_flag=True, help="Send empty keys and values as null; print null as NULL.")
@click.option("-T", "tee_output", is_flag=True, help="Also print the values that are sent.")
@click.option("-z", "compression", default="none", metavar="CODEC", help="gzip, snappy, lz4, zstd.")
@click.option("-l", "by_line", is_flag=True, help="Send each line of FILE as its own record.")
@click.option("-m", "timeout_s", type=click.IntRange(min=1), metavar="SECONDS", help="The same as --timeout.")
@click.option("-q", "quiet", is_flag=True, help="Print only records.")
@target_options
def cat(
    names: tuple[str, ...],
    produce_mode: bool,
    consume_mode: bool,
    list_mode: bool,
    query_mode: bool,
    topics: tuple[str, ...],
    group: str | None,
    partition: int | None,
    offsets: tuple[str, ...],
    count: int | None,
    exit_at_end: bool,
    template: str | None,
    as_json: bool,
    delimiter: str | None,
    key_delimiter: str | None,
    key: str | None,
    headers: tuple[tuple[str, str | None], ...],
    nulls: bool,
    tee_output: bool,
    compression: str,
    by_line: bool,
    timeout_s: int | None,
    quiet: bool,
    target: Target,
) -> None:
    """Produce, consume and list with the flags of kcat.

    \b
      blumfeld cat -L
      echo hello | blumfeld cat -P -t orders
      blumfeld cat -P -t pictures cat.png dog.png
      blumfeld cat -C -t orders -o beginning -e -f '%p/%o %k=%s\\n'
      blumfeld cat -G billing orders refunds
    """
    if produce_mode + consume_mode + list_mode + query_mode + (group is not None) > 1:
        raise click.UsageError("-P, -C, -L, -Q and -G are different modes; choose one of them")
    if len(set(topics)) > 1 and not query_mode:
        raise click.UsageError("-t takes one topic, except with -Q")
    if timeout_s is not None:
        target = replace(target, timeout_ms=timeout_s * 1000)
    if list_mode:
        _list(target, topics[-1] if topics else None, as_json=as_json)
        return
    if query_mode:
        _query(target, topics)
        return
    source: IO[bytes] = sys.stdin.buffer
    is_producing = produce_mode or not (consume_mode or group is not None or _is_terminal(source))
    files: tuple[str, ...] = ()
    if is_producing and topics:
        files, names = names, ()
    elif is_producing:
        if by_line and len(names) == 2 and Path(names[0]).is_file() and not Path(names[1]).is_file():
            names = names[::-1]
        files, names = names[1:], names[:1]
    if topics and names:
        raise click.UsageError("name the topic either with -t or as an argument")
    topic_names = names if group is not None and names else (topics[-1:] or names)
    if not topic_names or (len(topic_names) > 1 and group is None):
        raise click.UsageError("specify a topic: -t TOPIC")
    partitions = () if partition is None or partition < 0 else (partition,)
    if is_producing:
        from cli.records import run_produce
        from cli.records.record_format import FormatError, unescape

        for name in files:
            if name != "-" and not Path(name).exists():
                raise click.BadParameter(f"there is no file {name}", param_hint="FILE")
        if by_line and len(files) > 1:
            raise click.UsageError("-l takes one file")
        if files and (by_line or files == ("-",)):
            source, files = click.open_file(files[0], "rb"), ()
        try:
            line_format = run_produce.LineFormat(
                topic=topic_names[0],
                separator=unescape(key_delimiter) if key_delimiter else None,
                key=None if key is None else key.encode("utf-8", "surrogateescape"),
                headers=tuple((name, None if value is None else value.encode()) for name, value in headers),
                partition=partitions[0] if partitions else None,
                tombstones=nulls,
                like_kcat=True,
            )
            record_input = run_produce.Input(
                source=source,
                delimiter=unescape(delimiter or "\\n"),
                exact=True,
                files=files,
                records_max=count,
                tee=sys.stdout.buffer if tee_output else None,
            )
        except FormatError as error:
            raise click.BadParameter(str(error), param_hint="-D or -K") from None
        target = target.with_options(given_settings(compression="compression.type"))
        settings = {"partitioner": "consistent_random"}
        failures.run(run_produce.produce(target, line_format, record_input, settings, create_topic=True, quiet=quiet))
        return
    from cli.records.consume import start

    if template is None and not as_json:
        template = (
            ("" if key_delimiter is None else "%k" + _literal(key_delimiter)) + "%s" + _literal(delimiter or "\\n")
        )
    begin, until = None if group is not None else "beginning", None
    for offset in offsets:
        if stop := _UNTIL.fullmatch(offset):
            until = f"@{stop[1]}"
        else:
            since = _SINCE.fullmatch(offset)
            begin = f"@{since[1]}" if since else offset
    start(
        target,
        *topic_names,
        begin=begin,
        until=until,
        partitions=partitions,
        group=group,
        limit=count,
        exit_at_end=exit_at_end or until is not None,
        template=template,
        as_json=as_json,
        quiet=quiet,
        like_kcat=True,
        shows_nulls=nulls,
    )


# -O prints nothing in kcat 1.7.1 either.
cat.params += [_ignored_flag("-u"), _ignored_flag("-E"), _ignored_flag("-v"), _ignored_flag("-O")]


def _is_terminal(source: IO[bytes]) -> bool:
    try:
        return source.isatty()
    except ValueError:
        return False


def _literal(text: str) -> str:
    """Escape `text` for literal use in a format string."""
    return text.replace("%", "%%")


def _list(target: Target, topic: str | None, *, as_json: bool) -> None:
    from cli.records import run_cat

    failures.run(run_cat.list_metadata(target, topic, as_json=as_json))


def _query(target: Target, specs: tuple[str, ...]) -> None:
    from cli.records import run_cat

    lookups = []
    for text in specs:
        topic, _, rest = text.partition(":")
        number, _, time = rest.partition(":")
        if not number.isdigit() or not time.removeprefix("-").isdigit():
            raise click.BadParameter(f"{text!r} is not TOPIC:PARTITION:MILLISECONDS", param_hint="-t")
        lookups.append((topic, int(number), int(time)))
    if not lookups:
        raise click.UsageError("specify the offsets: -t TOPIC:PARTITION:MILLISECONDS")
    failures.run(run_cat.query_offsets(target, lookups))
