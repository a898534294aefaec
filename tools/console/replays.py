"""The API for sending dead letters back to their origins, and for copying the matches of a search."""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Iterator, Sequence
from contextlib import aclosing, asynccontextmanager
from dataclasses import replace
from typing import Any

from client.config import CONSUMER_KEYS, PRODUCER_KEYS
from client.consumer.record_reader import ConsumerRecord
from cluster.diagnostics.printable import one_line
from cluster.ids import format_uuid
from tools.console.decoding import decodings_of
from tools.console.new_records import SchemaGuard
from tools.console.records import record_at
from tools.console.records import resend as resend_without_entry
from tools.console.scans import Steps, StepTimer
from tools.console.search_arguments import fixed_ages, selection_of, start_of, until_of
from tools.console.session import Session
from tools.http.arguments import INT32_MAX, Arguments, BadRequest
from tools.positions import AtOffset
from tools.replay.audience import Audience
from tools.replay.dead_letters import dead_letter_of
from tools.replay.editing import ValueEncoder, editable_text
from tools.replay.originals import NoOriginal
from tools.replay.plan import Group, Kind
from tools.replay.replay import Choice, Edit, Replay, open_replay
from tools.search.decoding import Outcome


async def preview(session: Session, arguments: Arguments) -> dict[str, Any]:
    """Start a scan whose result is the groups that `send` would send, with its `ends`, `ages` and `topic_id`."""
    return await session.scans.start(_steps(session, arguments, _choice_of(arguments), sends=False))


async def send(session: Session, arguments: Arguments) -> dict[str, Any]:
    """Start a scan that sends what a preview has shown: all of it, or only the `kinds` of some of its groups."""
    choice = replace(_choice_of(arguments), ends=arguments.offsets("ends"))
    if not choice.ends:
        raise BadRequest("ends is required -> pass those of replay/preview")
    if arguments.has("kinds"):
        choice = replace(
            choice, kinds={Kind(it or "", error, group or "") for it, error, group in arguments.rows("kinds", 3)}
        )
    return await session.scans.start(_steps(session, arguments, choice, sends=True))


async def value_text(session: Session, arguments: Arguments) -> dict[str, Any]:
    """Return the whole value of a record as the text that `send_one` takes. The browser would round its numbers."""
    record = await record_at(session, arguments)
    if record.value is None:
        async with _open(session, arguments, Choice(topic=record.topic)) as run:
            try:
                record = await run.complete(record)
            except NoOriginal as error:
                raise BadRequest(str(error)) from None
    return {"text": editable_text(record, await _decoded_value(session, record))}


async def send_one(session: Session, arguments: Arguments) -> dict[str, Any]:
    """Start a scan that sends one dead letter back. With `is_changed`, `value` is its new text."""
    choice = _one_record(arguments)
    text, encoder = arguments.text("value", "").encode(), ValueEncoder(session.registry)

    async def edit(records: Sequence[ConsumerRecord]) -> list[bytes]:
        (record,) = records
        # This refuses a value that the page cannot have shown as text.
        editable_text(record, decoded := await _decoded_value(session, record))
        value = await asyncio.to_thread(encoder.encode, record, decoded, text)
        if (letter := dead_letter_of(record)) is not None:
            await SchemaGuard(session.registry, letter.origin.topic, arguments).check_all(
                [(None, value, record.headers)]
            )
        return [value]

    steps = _steps(session, arguments, choice, sends=True, edit=edit if arguments.flag("is_changed") else None)
    return await session.scans.start(steps)


async def resend(session: Session, arguments: Arguments) -> dict[str, Any]:
    """Send one record to the topic `to`, and return its new place.

    A record that was sent there before gets a `warning`. With `once`, the result has only that, and nothing is sent.
    The same holds for a `question`, which needs an `audience`.
    """
    if (to := arguments.text("to")) == arguments.text("topic"):
        # No replay sends to its own source, so the ledger needs no entry.
        return await resend_without_entry(session, arguments)
    choice = replace(_one_record(arguments), to=to, uncommitted=True)
    run = await _run(session, arguments, choice)
    if _needs_choice(run):
        return _choices(run)
    warning = {}
    if run.plan.groups and not (run.sent or run.unsent or run.plan.blocked):
        warning = {"warning": f"this record was sent to {to} before"}
        if arguments.flag("once"):
            return warning
        run = await _run(session, arguments, replace(choice, repeats=True))
        if _needs_choice(run):
            return _choices(run) | warning
    if (written := run.last_written) is None:
        problems = [*run.problems, *(each.obstacle for each in run.plan.groups if each.obstacle)]
        raise BadRequest(problems[0] if problems else f"{choice.topic} no longer has a record there -> search again")
    return {"partition": written.partition, "offset": written.offset, "notes": run.notes} | warning


def _needs_choice(run: Replay) -> bool:
    return run.question is not None or run.superseded_waiting > 0


def _choices(run: Replay) -> dict[str, Any]:
    """Return what the page must ask before all that waits can be sent."""
    return {
        "question": run.question and one_line(run.question),
        "allows_failed_group": run.allows_failed_group,
        "superseded": run.superseded_waiting,
    }


async def _run(session: Session, arguments: Arguments, choice: Choice) -> Replay:
    async with _open(session, arguments, choice) as run:
        for phase in _phases(run, sends=True):
            async with aclosing(phase):
                async for _ in phase:
                    pass
    return run


def _phases(run: Replay, *, sends: bool, edit: Edit | None = None) -> Iterator[AsyncGenerator[None, None]]:
    yield run.survey()
    if sends and run.question is None:
        yield run.send(edit)


def _one_record(arguments: Arguments) -> Choice:
    partition, offset = arguments.number("partition", high=INT32_MAX), arguments.number("offset")
    return Choice(
        topic=arguments.text("topic"), partitions=(partition,), start=AtOffset(offset), until=AtOffset(offset + 1)
    )


async def _decoded_value(session: Session, record: ConsumerRecord) -> Outcome:
    return (await session.decoding.decode([record], ("text", "auto")))[0].value


def _choice_of(arguments: Arguments) -> Choice:
    return Choice(
        topic=arguments.text("topic"),
        to=arguments.text("to", "") or None,
        partitions=(arguments.number("partition", high=INT32_MAX),) if arguments.has("partition") else (),
        start=start_of(arguments),
        until=until_of(arguments),
        wanted=selection_of(arguments),
        decodings=decodings_of(arguments),
        errors=[arguments.text("error")] if arguments.has("error") else [],
        group=arguments.text("group", "") or None,
    )


@asynccontextmanager
async def _open(session: Session, arguments: Arguments, choice: Choice) -> AsyncIterator[Replay]:
    if arguments.has("audience"):
        choice = replace(choice, audience=Audience(arguments.choice("audience", list(Audience))))
    if arguments.flag("replaces_newer"):
        choice = replace(choice, superseded="send")
    if choice.to is not None:
        guard = SchemaGuard(session.registry, choice.to, arguments)
        choice = replace(
            choice, check=lambda records: guard.check_all((it.key, it.value, it.headers) for it in records)
        )
    async with open_replay(session.config_for({**PRODUCER_KEYS, **CONSUMER_KEYS}), session.decoding, choice) as run:
        if arguments.has("topic_id") and arguments.text("topic_id") != format_uuid(run.source.topic_id):
            raise BadRequest(f"{choice.topic} was deleted and created again -> load the page again")
        yield run


async def _steps(
    session: Session, arguments: Arguments, choice: Choice, *, sends: bool, edit: Edit | None = None
) -> Steps:
    timer = StepTimer()
    async with _open(session, arguments, choice) as run:
        for phase in _phases(run, sends=sends, edit=edit):
            async with aclosing(phase):
                async for _ in phase:
                    if timer.is_due:
                        yield _progress(run)
                        timer.restart()
    question = run.question and one_line(run.question)
    yield (
        _progress(run)
        | _choices(run)
        | {
            "is_done": True,
            "topic_id": format_uuid(run.source.topic_id),
            "ends": {key.partition: end for key, end in run.ends.items()},
            "ages": fixed_ages(arguments, choice.start, choice.until),
            "groups": [_group_view(run, each) for each in run.plan.groups],
            "notes": run.notes + run.problems,
            "problems": run.problems + ([f"{question}, so nothing was sent"] if sends and question else []),
        }
    )


def _progress(run: Replay) -> dict[str, Any]:
    return {"progress": run.scan.describe() if run.scan else "", "sent": run.sent, "gone": run.gone}


def _group_view(run: Replay, group: Group) -> dict[str, Any]:
    question, allows_failed_group = run.audience_of(group)
    destination, error, failed = group.kind
    return {
        "kind": group.kind,
        "destination": one_line(destination),
        "error": error and one_line(error),
        "group": one_line(failed),
        "obstacle": group.obstacle and one_line(group.obstacle),
        "waiting": group.waiting,
        "gone": group.gone,
        "superseded": group.superseded,
        "question": question and one_line(question),
        "allows_failed_group": allows_failed_group,
        "sent": group.sent,
        "first": group.first,
    }
