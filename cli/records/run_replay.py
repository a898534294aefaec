"""Implements `replay`: prints the plan, and sends it if asked to. Imported only when it runs."""

import sys
from collections.abc import AsyncGenerator, Callable, Coroutine, Iterable
from contextlib import aclosing
from dataclasses import replace
from typing import Any, Final

import click

from cli import failures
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
_ANSWERS: Final = {
    Audience.FAILED_GROUP: "Consumer.run in other groups passes over the records; other clients handle them again",
    Audience.ALL_GROUPS: "every group handles the records again",
}


class NeedsAudience(CommandFailed):
    """Nothing was sent. `choice` is limited to the records that the plan has shown."""

    def __init__(self, run: Replay, choice: Choice) -> None:
        self.answers = _answers(run)
        self.choice = replace(choice, ends={key.partition: end for key, end in run.ends.items()})
        problem = f"{one_line(run.question or '')}. Nothing was sent"
        super().__init__(f"{problem} -> choose one of:\n{_describe_answers(self.answers)}", EXIT_USAGE)


def _answers(run: Replay) -> list[Audience]:
    return list(Audience) if run.allows_failed_group else [Audience.ALL_GROUPS]


def _describe_answers(answers: Iterable[Audience]) -> str:
    return "\n".join(f"  --for {each:<12}  {_ANSWERS[each]}" for each in answers)


def asking_for_audience(choice: Choice, work: Callable[[Choice], Coroutine[Any, Any, None]]) -> None:
    """Run `work`. If that needs an audience, ask for one on a terminal, and run it again."""
    try:
        failures.run(work(choice))
    except NeedsAudience as refusal:
        if sys.stdin is None or not sys.stdin.isatty():
            raise
        echo(refusal.message, err=True)
        answer = click.prompt("Send for", type=click.Choice([each.value for each in refusal.answers]), err=True)
        failures.run(work(replace(refusal.choice, audience=Audience(answer))))


def describe_question(run: Replay) -> str:
    return f"{one_line(run.question or '')}. So sending needs one of:\n{_describe_answers(_answers(run))}"


async def replay(registry: RegistryTarget, choice: Choice, command: str | None, *, sends: bool) -> None:
    decoding = RecordDecoding(registry)
    if sends:
        choice = replace(choice, wait_ms=registry.target.timeout_ms)
    pipe = None if command is None else ValuePipe(command, registry, decoding)
    try:
        async with open_replay(registry.target.config({**PRODUCER_KEYS, **CONSUMER_KEYS}), decoding, choice) as run:
            await with_progress(run, run.survey())
            _print_plan(run)
            if sends and run.question is not None:
                raise NeedsAudience(run, choice)
            if sends:
                steps = run.send(None if pipe is None else pipe.edit)
                await send(run, steps, lambda sent: f"sent {count(sent, 'record')}")
                return
            if pipe:
                for before, after, _ in await pipe.changes(await run.samples(_SAMPLES)):
                    for sign, line in (("-", before), ("+", after)):
                        echo(f"{sign} {one_line(line[:_SAMPLE_BYTES_MAX].decode(errors='replace'))}")
            advice = " -> to send them, add --send"
            if run.question is not None:
                echo(describe_question(run), err=True)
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
    if run.superseded_waiting:
        records = count(run.superseded_waiting, "record")
        _warn([f"{records} would replace a newer value in a compacted topic -> pass --superseded send, or skip"])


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
    if run.gaps:
        raise CommandFailed("more records may wait; see the warnings -> run the command again")


async def with_progress(run: Replay, steps: AsyncGenerator[None, None]) -> None:
    progress = ProgressLine(quiet=False)
    try:
        async with aclosing(steps):
            async for _ in steps:
                progress.show(lambda: f"sent {count(run.sent, 'record')}; {run.scan.describe() if run.scan else ''}")
    finally:
        progress.clear()
