"""Lists what a series of scenarios has not tested, so that a pass claims no more than was shown. No I/O."""

from collections.abc import Collection, Mapping, Sequence

from client.wording import count
from testkit.proxy.sink_requests import Effect
from testkit.verdict.accounting import uneven_topics
from testkit.verdict.fields import CHECK
from testkit.verdict.findings import Verdict
from testkit.verdict.plan import Plan
from testkit.verdict.reference import Reference
from testkit.verdict.report import Result
from testkit.verdict.sinks import SinkUse
from testkit.verdict.stage import INTERNAL_TOPIC
from testkit.verdict.trial import Profile


def untested(
    plan: Plan,
    reference: Reference | None,
    results: Sequence[Result],
    names: Collection[str],
    hit_topics: Collection[str],
) -> list[str]:
    """`names` are those of all scenarios. In the `hit_topics`, a fault has hit a write."""
    ran = {each.name for each in results if each.finding.verdict is not Verdict.SKIPPED}
    left = [name for name in names if name not in ran]
    if reference is None or len(left) == len(names):
        return ["any fault"]
    lines = [f"the scenarios {', '.join(left)}"] if left else []
    lines += _unhit_topics(plan, reference, hit_topics)
    if not plan.sinks:
        lines.append(
            "failed or slow writes to the database or API, so an early commit can go unnoticed -> pass --sink"
            if plan.check
            else "failures of any database or API that the program calls -> pass --sink"
        )
    if not plan.exactly_once:
        lines.append("whether each record is written only once -> pass --exactly-once")
    if plan.drive and (topics := uneven_topics(reference)):
        lines.append(f"every loss or repeat in {', '.join(topics)}, as the ids are not all there equally often")
    return lines + (["any field of the outputs but their ids"] if plan.drive else _unchecked_output(plan, reference))


def unnamed_topics(plan: Plan, profile: Profile, written: Collection[str]) -> list[str]:
    """Name the topics that the program has written in any run, but at which no fault is aimed."""
    left = {*written, *profile.ignored}.difference(profile.outputs, plan.outputs, plan.dead_letters)
    internal = {each for each in left if each in plan.inputs or INTERNAL_TOPIC.search(each)}
    lines = []
    if ignored := sorted((left - internal) & profile.ignored):
        topics = ", ".join(ignored)
        lines.append(
            f"any write to {topics} under a fault, and any record there "
            f"-> if none may be lost, add {_options('--output', ignored)}"
            if plan.outputs
            else f"any record in {topics}, as the program writes there before any input "
            "-> name all topics that count with --output"
        )
    if after_faults := sorted(left - internal - profile.ignored):
        advice = f"if it has dead letters, pass {_options('--dead-letter', after_faults)}"
        lines.append(f"any write to {', '.join(after_faults)} under a fault -> {advice}")
    if topics := ", ".join(sorted(internal)):
        lines.append(f"any write to {topics} under a fault, as input topics and internal topics get none")
    return lines


def guessed_dead_letters(plan: Plan, reference: Reference, topics: Collection[str]) -> set[str]:
    """Warn of those `topics` with dead letters that the user has not named. Such a topic may be a mere log."""
    usual = {each.topic for each in reference.records}
    return {
        f"outputs are missing, and records in {topic} were taken for their dead letters "
        f"-> if that is right, pass --dead-letter {topic}; if not, the program has lost those outputs"
        for topic in set(topics).difference(usual, plan.outputs, plan.dead_letters, [CHECK])
    }


def _options(option: str, values: Sequence[str]) -> str:
    return " ".join(f"{option} {each}" for each in values)


def untested_at_sinks(plan: Plan, uses: Mapping[str, SinkUse]) -> list[str]:
    """Return the kinds of faults that a sink cannot get. `uses` has the sinks that the program uses without faults."""
    lines = []
    for variable in (each.variable for each in plan.sinks):
        if (use := uses.get(variable)) is None:
            lines.append(f"any fault at {variable}, as the program sends nothing there without faults")
            continue
        if use.has_writes and not plan.check:
            lines.append(f"any loss at {variable}, as only topics are compared -> pass --check")
        if not use.has_writes:
            lines.append(f"whether a fault at {variable} has hit a write, as none of its requests is a readable write")
        if not use.can_get_errors:
            lines.append(f"error responses from {variable}, as only PostgreSQL and HTTP/1 without TLS get those")
            continue
        if use.has_writes and Effect.READ in use.effects:
            lines.append(f"error responses to the reads at {variable}, even if they call a function that writes")
    return lines


def _unhit_topics(plan: Plan, reference: Reference, hit_topics: Collection[str]) -> list[str]:
    written = {each.topic for each in reference.records}
    topics = ", ".join(sorted({*plan.outputs, *plan.dead_letters}.difference(written, hit_topics)))
    return [f"any write to {topics} under a fault -> add an input that goes there"] if topics else []


def _unchecked_output(plan: Plan, reference: Reference) -> list[str]:
    if reference.is_totals:
        left_out = [_fields_text(reference.left_out, "the totals")] if reference.left_out else []
        return ["whether the totals without faults are right", *left_out]
    lines = []
    tracer = reference.tracer
    if tracer.untraced_topics and not plan.every_input:
        topics = ", ".join(sorted(tracer.untraced_topics))
        lines.append(f"losses that also happen without faults, as no output repeats an id of {topics}")
    elif not plan.every_input and (absent := tracer.account(reference.records).absent):
        lines.append(f"whether {count(len(absent), 'input')} without any output may be dropped -> pass --every-input")
    if any(tracer.with_shared_ids(tracer.sources(each)) for each in reference.records):
        lines.append("losses that also happen without faults, where input topics have the same ids")
    if topics := ", ".join(sorted(reference.fields.keys() - reference.known_fields.keys())):
        lines.append(f"any field of {topics} that appears only after a fault")
    uncompared = {topic: names for topic in reference.fields if (names := reference.uncompared_fields(topic))}
    return lines + [_fields_text(names, topic) for topic, names in uncompared.items()]


def _fields_text(names: Sequence[str], owner: str) -> str:
    return f"the field{'s' if len(names) > 1 else ''} {', '.join(names)} of {owner}"
