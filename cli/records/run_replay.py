"""Implements `replay`: prints the plan, and sends it if asked to. Imported only when it runs."""

from collections.abc import AsyncGenerator, Callable, Iterable
from contextlib import aclosing
from dataclasses import replace
from typing import Final

from cli.failures import EXIT_USAGE, CommandFailed
from cli.output import count, table
from cli.records.progress_line import ProgressLine
from cli.records.value_pipe import ValuePipe
from cli.terminal import echo
from client.config import CONSUMER_KEYS, PRODUCER_KEYS
from client.schemas.registry import SchemaRegistryError
from cluster.diagnostics.printable import one_line
from tools.registry_target import RegistryTarget
from tools.replay.audience import Audience
from tools.replay.editing import EditError
from tools.replay.replay import Choice, Replay, open_replay
from tools.search.decoding import RecordDecoding

_SAMPLES: Final = 3
_SAMPLE_BYTES_MAX: Final = 500
_ANSWERS: Final = (
    "  --for failed-group  Consumer.run in other groups passes over the records; other clients handle them again\n"
    "  --for all-groups    every group handles the records again"
)


class NeedsAudience(CommandFailed):
    """Nothing was sent. `choice` is limited to the records that the plan has shown."""

    def __init__(self, question: str, choice: Choice) -> None:
        super().__init__(f"{one_line(question)}. Nothing was sent -> choose one of:\n{_ANSWERS}", EXIT_USAGE)
        self.choice = choice


async def replay(registry: RegistryTarget, choice: Choice, command: str | None, *, sends: bool) -> None:
    decoding = RecordDecoding(registry)
    pipe = None if command is None else ValuePipe(command, registry, decoding)
    try:
        async with open_replay(registry.target.config({**PRODUCER_KEYS, **CONSUMER_KEYS}), decoding, choice) as run:
            await with_progress(run, run.survey())
            _print_plan(run)
            if sends and run.question is not None:
                ends = {key.partition: end for key, end in run.ends.items()}
                raise NeedsAudience(run.question, replace(choice, ends=ends))
            if sends:
                steps = run.send(None if pipe is None else pipe.edit)
                await send(run, steps, lambda sent: f"sent {count(sent, 'record')}")
                return
            for before, after, _ in await pipe.changes(await run.samples(_SAMPLES)) if pipe else ():
                for sign, line in (("-", before), ("+", after)):
                    echo(f"{sign} {one_line(line[:_SAMPLE_BYTES_MAX].decode(errors='replace'))}")
            advice = " -> to send them, add --send"
            if run.question is not None:
                echo(f"{one_line(run.question)}. So a replay needs one of:\n{_ANSWERS}", err=True)
                advice += " and --for"
            elif choice.to is not None or choice.audience is Audience.ALL_GROUPS:
                advice += "; every group of a destination will read them"
            echo(f"would send {count(run.plan.sendable, 'record')}{advice if run.plan.sendable else ''}")
    except (EditError, SchemaRegistryError) as error:
        raise CommandFailed(str(error)) from None


def _print_plan(run: Replay) -> None:
    assert run.scan is not None, "the survey has run"
    echo(run.scan.describe(), err=True)
    if groups := run.plan.groups:
        has_groups = any(it.kind.group for it in groups)
        rows = [
            (
                f"{it.waiting:,}",
                f"{it.sent:,}",
                it.kind.destination or "-",
                *([it.kind.group or "-"] if has_groups else []),
                "(other errors)" if it.kind.error is None else it.kind.error,
            )
            for it in groups
        ]
        echo(table(("WAITING", "SENT", "TO", *(["GROUP"] if has_groups else []), "ERROR"), rows))
    warn_of_plan(run)


def warn_of_plan(run: Replay) -> None:
    _warn([*run.notes, *(each.obstacle for each in run.plan.groups if each.obstacle and each.waiting)])


def _warn(notes: Iterable[str]) -> None:
    for note in dict.fromkeys(notes):
        echo(f"warning: {one_line(note)}", err=True)


async def send(
    run: Replay, steps: AsyncGenerator[None, None], describe: Callable[[int], str], advice: str = ""
) -> None:
    """Print `describe` of the number of sent records. `advice` is for originals that are gone. Raises CommandFailed."""
    printed = len(run.notes)
    try:
        await with_progress(run, steps)
    finally:
        _warn(run.notes[printed:] + run.problems)
        echo(describe(run.sent))
    if left := run.plan.blocked + run.unsent:
        raise CommandFailed(f"{count(left, 'record')} cannot be sent; see the warnings{advice if run.gone else ''}")


async def with_progress(run: Replay, steps: AsyncGenerator[None, None]) -> None:
    progress = ProgressLine(quiet=False)
    try:
        async with aclosing(steps):
            async for _ in steps:
                progress.show(lambda: f"sent {count(run.sent, 'record')}; {run.scan.describe() if run.scan else ''}")
    finally:
        progress.clear()
