"""`blumfeld replay`: sends dead letters back to their origins, or copies a selection of records to another topic."""

import gc
from functools import partial
from typing import TYPE_CHECKING, Final

import click

from cli.options import (
    HELP_OPTIONS,
    audience_option,
    in_doubt_option,
    partitions_option,
    superseded_option,
    target_options,
)
from cli.records.filters import filter_options
from cli.schema.options import registry_options
from client.schemas.records.decodings import DECODINGS
from tools.positions import Position, PositionError, parse_position
from tools.registry_target import RegistryTarget

if TYPE_CHECKING:
    from tools.search.selection import Selection

#: More than the objects of one poll, which have no cycles. With the default, the collector visits each several times.
_GC_THRESHOLD: Final = 50_000


def _position(ctx: click.Context, param: click.Parameter, value: str | None) -> Position | None:
    from cluster.host.clock import SystemClock

    try:
        return None if value is None else parse_position(value, SystemClock().wall_ms())
    except PositionError as error:
        raise click.BadParameter(str(error)) from None


@click.command(context_settings=HELP_OPTIONS)
@click.argument("topic")
@click.option("--send", is_flag=True, help="Send the records.  [default: only show what would be sent, and where]")
@click.option("--to", metavar="TOPIC", help="Copy the records to this topic.  [default: each dead letter's origin]")
@audience_option
@click.option("--error", "errors", multiple=True, metavar="TEXT", help="Only dead letters whose error contains TEXT.")
@click.option("--origin", metavar="TOPIC", help="Only dead letters from this topic.")
@click.option("--group", metavar="GROUP", help="Only dead letters of this group or connector.")
@click.option(
    "--from",
    "start",
    default="beginning",
    show_default=True,
    callback=_position,
    metavar="WHERE",
    help="As for consume.",
)
@click.option("--until", callback=_position, metavar="WHERE", help="As for consume.  [default: the present end]")
@partitions_option
@filter_options
@click.option("--key-as", type=click.Choice(DECODINGS), default="auto", help="How the filters read keys.")
@click.option("--value-as", type=click.Choice(DECODINGS), default="auto", help="How the filters read values.")
@click.option("--pipe", metavar="COMMAND", help="Change the values with this shell command: one line in, one line out.")
@in_doubt_option
@superseded_option
@target_options
@registry_options
def replay(
    topic: str,
    send: bool,
    to: str | None,
    errors: tuple[str, ...],
    origin: str | None,
    group: str | None,
    start: Position,
    until: Position | None,
    partitions: tuple[int, ...],
    wanted: "Selection",
    key_as: str,
    value_as: str,
    pipe: str | None,
    registry: RegistryTarget,
    in_doubt: str | None = None,
    audience: str | None = None,
    superseded: str | None = None,
) -> None:
    """Send dead letters back to their origins, or copy records to another topic. A second run sends only what is left.

    It reads the headers of share groups, Spring, Kafka Connect and Kafka Streams. Any writer can set those, so look at
    the destinations before you add --send.

    A dead letter that is sent back names the group that failed, and Consumer.run in other groups passes over it. Other
    clients do not. So if other groups read the topic, --send asks, or without a terminal needs --for.

    \b
      blumfeld replay dlq.jobs                                     group the dead letters by origin and error
      blumfeld replay dlq.jobs --error Timeout --send
      blumfeld replay dlq.jobs --error currency --pipe "sed s/EURO/EUR/" --send
      blumfeld replay orders --to suspicious --where "@.value.cents > 5000" --send
    """
    from cli.records import run_replay
    from tools.replay.audience import Audience
    from tools.replay.replay import Choice

    if "" in (to, pipe):
        raise click.UsageError("--to and --pipe cannot be empty")
    choice = Choice(
        topic=topic,
        to=to,
        partitions=tuple(dict.fromkeys(partitions)),
        start=start,
        until=until,
        wanted=wanted,
        decodings=(key_as, value_as),
        errors=errors,
        origin=origin,
        group=group,
        in_doubt=in_doubt,
        superseded=superseded,
        audience=None if audience is None else Audience(audience),
    )
    click.get_current_context().call_on_close(partial(gc.set_threshold, *gc.get_threshold()))
    gc.set_threshold(_GC_THRESHOLD)
    run_replay.asking_for_audience(choice, lambda chosen: run_replay.replay(registry, chosen, pipe, sends=send))
