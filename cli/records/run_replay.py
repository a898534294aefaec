"""Implements `replay`: prints the plan, and sends it if asked to. Imported only when it runs."""

from collections.abc import AsyncGenerator
from contextlib import aclosing
from typing import Final

from cli.failures import CommandFailed
from cli.output import count, table
from cli.records.progress_line import ProgressLine
from cli.records.value_pipe import ValuePipe
from cli.terminal import echo
from client.config import CONSUMER_KEYS, PRODUCER_KEYS
from client.schemas.registry import SchemaRegistryError
from cluster.diagnostics.printable import one_line
from tools.registry_target import RegistryTarget
from tools.replay.editing import EditError
from tools.replay.replay import Choice, Replay, open_replay
from tools.search.decoding import RecordDecoding

_SAMPLES: Final = 3
_SAMPLE_BYTES_MAX: Final = 500


async def replay(registry: RegistryTarget, choice: Choice, command: str | None, *, sends: bool) -> None:
    decoding = RecordDecoding(registry)
    pipe = None if command is None else ValuePipe(command, registry, decoding)
    try:
        async with open_replay(registry.target.config({**PRODUCER_KEYS, **CONSUMER_KEYS}), decoding, choice) as run:
            await _with_progress(run, run.survey())
            _print_plan(run)
            if sends:
                await _send(run, pipe)
                return
            for before, after, _ in await pipe.changes(await run.samples(_SAMPLES)) if pipe else ():
                for sign, line in (("-", before), ("+", after)):
                    echo(f"{sign} {one_line(line[:_SAMPLE_BYTES_MAX].decode(errors='replace'))}")
            advice = " -> to send them, add --send; every group of a destination will read them"
            echo(f"would send {count(run.plan.sendable, 'record')}{advice if run.plan.sendable else ''}")
    except (EditError, SchemaRegistryError) as error:
        raise CommandFailed(str(error)) from None


def _print_plan(run: Replay) -> None:
    assert run.scan is not None, "the survey has run"
    echo(run.scan.describe(), err=True)
    if groups := run.plan.groups:
        rows = [
            (
                f"{it.waiting:,}",
                f"{it.sent:,}",
                it.kind.destination or "-",
                "(other errors)" if it.kind.error is None else it.kind.error,
            )
            for it in groups
        ]
        echo(table(("WAITING", "SENT", "TO", "ERROR"), rows))
    for note in dict.fromkeys([*run.notes, *(each.obstacle for each in groups if each.obstacle and each.waiting)]):
        echo(f"warning: {one_line(note)}", err=True)


async def _send(run: Replay, pipe: ValuePipe | None) -> None:
    try:
        await _with_progress(run, run.send(None if pipe is None else pipe.edit))
    finally:
        echo(f"sent {count(run.sent, 'record')}")
    problems = [f"{count(run.plan.blocked, 'record')} cannot be sent; see the warnings"] if run.plan.blocked else []
    if run.gone:
        problems.append(f"{count(run.gone, 'dead letter')} without a copy cannot be sent, as the original is deleted")
    if problems:
        raise CommandFailed("; ".join(problems))


async def _with_progress(run: Replay, steps: AsyncGenerator[None, None]) -> None:
    progress = ProgressLine(quiet=False)
    try:
        async with aclosing(steps):
            async for _ in steps:
                progress.show(lambda: f"sent {count(run.sent, 'record')}; {run.scan.describe() if run.scan else ''}")
    finally:
        progress.clear()
