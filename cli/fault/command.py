"""`blumfeld fault`: controls the fault proxy of a local cluster."""

import json
import socket
from pathlib import Path
from typing import Any

import click

from cli.failures import EXIT_INTERRUPTED
from cli.nodes.errors import reporting_errors
from cli.options import directory_option, parse_duration
from client.wording import count as counted
from testkit.local.cluster import load
from testkit.local.proxy_process import call_proxy


def _optional_duration(ctx: click.Context, param: click.Parameter, value: str | None) -> int | None:
    return None if value is None else parse_duration(ctx, param, value)


@click.group()
def fault() -> None:
    """Delay, hold or refuse chosen requests, or lose their responses, in a cluster that was started with --faults."""


@fault.command()
@click.argument("action", type=click.Choice(["delay", "hold", "refuse", "lose-response"]))
@click.argument("api")
@click.option("--topic", metavar="NAME", help="Only requests for this topic.")
@click.option("--group", metavar="ID", help="Only requests for this group.")
@click.option("--client", metavar="ID", help="Only requests with this client id.")
@click.option("--count", type=click.IntRange(min=1), metavar="N", help="Only N requests.  [default: until cleared]")
@click.option("--after", type=click.IntRange(min=0), metavar="N", help="Let N matching requests pass first.")
@click.option(
    "--delay", "delay_ms", callback=_optional_duration, metavar="DURATION", help="delay: for how long, such as 500ms."
)
@click.option("--error", metavar="NAME", help="refuse: Kafka's name of the error.  [default: one that clients retry]")
@directory_option
def add(directory: Path, **fields: Any) -> None:
    """Add a fault for the requests of API, and print its id.

    \b
      blumfeld fault add hold OffsetCommit --group billing
      blumfeld fault add refuse Produce --topic bills --error MESSAGE_TOO_LARGE --count 1
      blumfeld fault add lose-response EndTxn --count 1
      blumfeld fault add delay Fetch --delay 2s
    """
    with reporting_errors("the fault was not added"):
        click.echo(call_proxy(load(directory), "fault/add", fields)["id"])


@fault.command()
@click.argument("id", type=int)
@click.option("--count", type=click.IntRange(min=1), default=1, metavar="N", help="Wait for N requests.  [default: 1]")
@click.option(
    "--timeout",
    "timeout_ms",
    callback=parse_duration,
    metavar="DURATION",
    default="30s",
    show_default=True,
    help="Fail after this time.",
)
@directory_option
def wait(directory: Path, **fields: Any) -> None:
    """Wait until fault ID has fired."""
    try:
        with reporting_errors("the wait failed"):
            click.echo(_describe(call_proxy(load(directory), "fault/wait", fields)))
    except KeyboardInterrupt:
        raise click.exceptions.Exit(EXIT_INTERRUPTED) from None


@fault.command("list")
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
@directory_option
def list_faults(directory: Path, as_json: bool) -> None:
    """List the faults, and how often each has fired."""
    with reporting_errors("the faults cannot be listed"):
        faults = call_proxy(load(directory), "faults")
    click.echo(json.dumps(faults) if as_json else "\n".join(map(_describe, faults)) or "there are no faults")


@fault.command()
@click.argument("id", type=int, required=False)
@directory_option
def clear(directory: Path, **fields: Any) -> None:
    """Remove fault ID, by default all. Held requests are forwarded to their brokers."""
    with reporting_errors("nothing was cleared"):
        faults = call_proxy(load(directory), "fault/clear", fields)
    click.echo("\n".join(f"cleared {_describe(each)}" for each in faults) or "there are no faults")


def _describe(found: dict[str, Any]) -> str:
    names = ("topic", "group", "client", "count", "after", "delay_ms", "error")
    details = "".join(f" {name}={found[name]}" for name in names if found[name])
    return f"fault {found['id']}: {found['action']} {found['api']}{details}, fired {counted(found['fired'], 'time')}"


@click.command(hidden=True)
@click.option("--dir", expose_value=False)
@click.option("--socket", "control", type=int, required=True)
@click.option("--relay", "relays", type=(int, int), multiple=True)
def fault_proxy(control: int, relays: tuple[tuple[int, int], ...]) -> None:
    """Serve the proxy on the sockets that a local cluster passes on."""
    import asyncio

    from testkit.proxy.server import serve

    asyncio.run(serve(socket.socket(fileno=control), {port: socket.socket(fileno=each) for port, each in relays}))
