"""Judges a run by its inputs alone, without a reference, and says what has become of them. No I/O."""

from collections import Counter
from collections.abc import Collection, Sequence
from typing import Final

from client.wording import count
from testkit.verdict.fields import CHECK, Output
from testkit.verdict.findings import Finding, Verdict
from testkit.verdict.reference import Reference
from testkit.verdict.tracing import Tracer

_IDS_MAX: Final = 8


def judge_every_input(tracer: Tracer, outputs: Sequence[Output]) -> Finding:
    """Require an output or a dead letter for each input."""
    account = tracer.account(outputs)
    if not (absent := [tracer.inputs[each] for each in sorted(account.absent)]):
        return Finding(Verdict.RIGHT)
    if untraced := tracer.untraced_topics & {each.topic for each in absent}:
        advice = "let each output repeat the id, and name that field with --id-field"
        return Finding(Verdict.UNDECIDED, f"the outputs do not show the ids of {min(untraced)} -> {advice}")
    # An output that leads to no input may be that of any input, or of all whose ids it seems to hold.
    excused_count = sum(
        max(1, len(account.absent & tracer.mentions(each).possible.keys()))
        for each in account.untraced
        if not tracer.dead_letters.get(each.topic)
    )
    if excused_count >= len(absent):
        topic = account.untraced[0].topic
        return Finding(
            Verdict.UNDECIDED,
            f"{count(len(absent), 'input')} without an output, but records in {topic} show no id -> name their id with "
            f"--dead-letter {topic}=PATH, or only the other topics with --output",
            account.untraced,
        )
    lost = f"{'at least ' if excused_count else ''}{len(absent) - excused_count}"
    return Finding(Verdict.LOST, f"{lost} of {len(tracer.inputs)} inputs have no output", absent)


def doubt_a_guessed_id(
    finding: Finding, tracer: Tracer, outputs: Sequence[Output], id_fields: Collection[str]
) -> Finding:
    """Give no verdict if the outputs that share an id are enough for the inputs that seem to have no output.

    The field that was taken for the id may then be a foreign key, such as the number of a customer.
    """
    guessed = {
        topic: link.path
        for topic, links in tracer.links.items()
        for link in links
        if link.path not in (link.input_id.name, *id_fields)
    }
    sizes = outputs_per_input(tracer, [each for each in set(outputs) if each.topic in guessed])
    if finding.verdict is not Verdict.LOST or sizes.total() - len(sizes) < len(finding.records):
        return finding
    (topic, _), _ = max(sorted(sizes.items()), key=lambda each: each[1])
    return Finding(
        Verdict.UNDECIDED,
        f"{finding.reason} if {guessed[topic]} in {topic} is the id of the input, but several outputs share its values "
        "-> let each output repeat the id, and name that field with --id-field",
    )


def judge_accepted(
    reference: Reference, accepted: Sequence[Output], outputs: Sequence[Output], *, only_topics: bool = False
) -> Finding:
    """Require, for each id that a service has accepted, as many outputs in each topic as ids have without faults.

    With `only_topics`, the check command has found the rows of all ids by itself.
    """
    tracer = reference.tracer.for_inputs(accepted)
    # A service may also write the ids of calls that have failed.
    outputs = [each for each in outputs if tracer.sources(each) or not reference.is_traced(each.topic)]
    has_rows = only_topics and CHECK in tracer.links
    if not (has_rows or (finding := judge_every_input(tracer, outputs)).is_whole):
        return finding
    topics = [each for each in tracer.links if not (only_topics and each == CHECK)]
    usual = outputs_per_input(reference.tracer, reference.records)
    counts = outputs_per_input(tracer, outputs)
    account = tracer.account(outputs)
    written = sorted(account.written | account.absent)
    lacking: dict[Output, None] = {}
    doubled: dict[Output, None] = {}
    for topic in filter(reference.is_traced, topics):
        sizes = [usual[topic, position] for position in range(reference.input_count)]
        fewest, most = min(sizes), max(sizes)
        lacking |= {accepted[each]: None for each in written if counts[topic, each] < fewest}
        doubled |= {accepted[each]: None for each in written if counts[topic, each] > most}
    if lacking:
        return Finding(Verdict.LOST, f"{len(lacking)} of {len(accepted)} inputs lack an output", list(lacking))
    for topic in (each for each in uneven_topics(reference) if each in topics):
        if reference.is_traced(topic):
            sizes_by_id = {each: usual[topic, position] for position, each in enumerate(reference.tracer.inputs)}
            shortfall = sum(max(0, sizes_by_id.get(accepted[each], 0) - counts[topic, each]) for each in written)
        else:
            usual_size, size = (sum(each.topic == topic for each in run) for run in (reference.records, outputs))
            shortfall = usual_size // reference.input_count * len(written) - size
        if shortfall > 0:
            reason = f"{topic} lacks {count(shortfall, 'record')} that the accepted ids have without faults"
            advice = "if that is harmless, leave those records out with --output or in --check"
            return Finding(Verdict.UNDECIDED, f"{reason} -> {advice}")
    if doubled:
        return Finding(Verdict.DOUBLED, f"{len(doubled)} written again", list(doubled))
    return Finding(Verdict.RIGHT)


def topics_in_place_of_outputs(reference: Reference, accepted: Sequence[Output], outputs: Sequence[Output]) -> set[str]:
    """Return the topics that mention an accepted id for which a usual topic has no record."""
    tracer = reference.tracer.for_inputs(accepted)
    counts = outputs_per_input(tracer, outputs)
    traced = [*filter(reference.is_traced, tracer.links)]
    return {
        each.topic
        for each in outputs
        if any(not counts[topic, position] for position in tracer.mentions(each).certain for topic in traced)
    }


def uneven_topics(reference: Reference) -> list[str]:
    """Return the topics that show no ids, or have more records for some ids. Their counts cannot prove a loss."""
    usual = outputs_per_input(reference.tracer, reference.records)
    return [
        topic
        for topic in reference.tracer.links
        if not reference.is_traced(topic) or len({usual[topic, each] for each in range(reference.input_count)}) > 1
    ]


def outputs_per_input(tracer: Tracer, outputs: Sequence[Output]) -> Counter[tuple[str, int]]:
    """Count the outputs by their topic and the position of their input."""
    return Counter((each.topic, source) for each in outputs for source in tracer.sources(each))


def describe_inputs(tracer: Tracer, reference: Sequence[Output], outputs: Sequence[Output]) -> str:
    """Say what has become of the inputs. An input counts as filtered if it has no output in the `reference` either."""
    if not tracer.inputs or tracer.untraced_topics:
        return ""
    account = tracer.account(outputs)
    filtered = account.absent & tracer.account(reference).absent
    # An input of which only some outputs are there is incomplete.
    lacking = outputs_per_input(tracer, reference) - outputs_per_input(tracer, outputs)
    incomplete = account.written & {source for _, source in lacking}
    missing = account.absent - filtered
    kinds = {
        "written": account.written - incomplete,
        "dead-lettered": account.dead_lettered,
        "filtered": filtered,
        "incomplete": incomplete,
        "missing": missing,
    }
    text = ", ".join(f"{len(positions)} {kind}" for kind, positions in kinds.items() if positions)
    ids = [tracer.id_of(each) for each in sorted(incomplete | missing)]
    return f"{text}: {', '.join(ids[:_IDS_MAX])}{', ...' if len(ids) > _IDS_MAX else ''}" if ids else text
