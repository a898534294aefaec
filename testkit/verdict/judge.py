"""Compares the output of a scenario with the reference. No I/O, and no time.

A record counts as present only by its compared fields, or by a dead letter that certainly has its id. Any weaker
evidence can turn a loss into UNDECIDED, but never into a pass.
"""

import math
from collections import Counter, defaultdict
from collections.abc import Collection, Sequence
from typing import NamedTuple

from client.wording import count
from testkit.verdict.dead_letters import DeadLetters
from testkit.verdict.fields import CHECK, VALUE, Output, fields_of
from testkit.verdict.fields import KEY as KEY
from testkit.verdict.findings import Finding, Verdict
from testkit.verdict.findings import Undecided as Undecided
from testkit.verdict.ids import unique_fields
from testkit.verdict.reference import Reference, identity
from testkit.verdict.reference import make_reference as make_reference
from testkit.verdict.totals import changed_fields, compare_totals, falling_fields, number_fields


class Difference(NamedTuple):
    """How a scenario's output differs from the reference."""

    missing: list[Output]
    doubled: list[Output]
    #: Records that the reference does not have.
    unknown: list[Output]


def difference(reference: Reference, found: Sequence[Output]) -> Difference:
    fields = reference.fields
    waiting = defaultdict(list)
    for record in reference.records:
        waiting[identity(record, fields)].append(record)
    doubled = []
    unknown = []
    for record in found:
        if (same := waiting.get(identity(record, fields))) is None:
            unknown.append(record)
        elif same:
            same.pop()
        else:
            doubled.append(record)
    missing = [record for same in waiting.values() for record in same]
    return Difference(missing, doubled, _without_earlier_states(reference, unknown, missing))


def _without_earlier_states(reference: Reference, unknown: list[Output], missing: list[Output]) -> list[Output]:
    """Leave out the rows that a missing row should have replaced. Such a row shows the loss, and no other change."""
    superseded = {identity(each, reference.fields) for each in reference.superseded}
    if not (superseded and unknown):
        return unknown
    names = [each.name for each in unique_fields(reference.records) if each.topic == CHECK]
    ids = {(name, row[name]) for row in map(fields_of, missing) for name in names if name in row}

    def has_missing_id(row: Output) -> bool:
        return not ids.isdisjoint(fields_of(row).items())

    return [each for each in unknown if not (identity(each, reference.fields) in superseded and has_missing_id(each))]


def compare(
    reference: Reference, found: Sequence[Output], read_topics: Collection[str] = (), *, exactly_once: bool = False
) -> Finding:
    """Judge the records alone. LOST holds only if the program will write no more: see `conclude`.

    `read_topics` are the topics that the program reads. With `exactly_once`, a changed field does not hide DOUBLED.
    """
    if reference.is_totals:
        return _compare_totals(reference, found, exactly_once=exactly_once)
    missing, doubled, unknown = difference(reference, found)
    if (missing or doubled) and {each.topic for each in (*missing, *doubled)} <= _periodic_topics(reference):
        reason = "a few equal records differ in number -> name the topics that count with --output"
        return Finding(Verdict.UNDECIDED, reason, missing or doubled)
    if reference.is_partial and 0 < len(missing) <= reference.input_count - len(reference.records):
        return Finding(Verdict.UNDECIDED, f"{len(missing)} missing, but the runs without faults lack as many", missing)
    if missing and not unknown:
        return Finding(Verdict.LOST, f"{len(missing)} of {len(reference.records)} missing", missing)
    used: set[Output] = set()
    if missing:
        letters = DeadLetters(reference, unknown, read_topics)
        replacements = [(each, letters.certain_for(each)) for each in missing]
        used.update(*(records for _, records in replacements))
        if left := [each for each, records in replacements if not records]:
            return _judge_missing(reference, left, [each for each in unknown if each not in used], letters)
    usual_topics = reference.fields.keys() - reference.tracer.dead_letters.keys()
    if extra := [each for each in unknown if each.topic in usual_topics and each not in used]:
        reason = f"nothing is missing, but the reference lacks {count(len(extra), 'record')}"
        advice = f"if they are dead letters, pass --dead-letter {extra[0].topic}; else use --totals or --check"
        return Finding(Verdict.UNDECIDED, _describe_changes(reference, extra) or f"{reason} -> {advice}", extra)
    if not (doubled and exactly_once) and (
        changes := _unnamed_changes(reference, found, missing) or _added_fields(reference, found, unknown)
    ):
        return changes
    remarks = [
        f"{len(doubled)} written again" if doubled else "",
        f"{len(missing)} replaced by dead letters in {', '.join(sorted({each.topic for each in used}))}"
        if used
        else "",
    ]
    return Finding(Verdict.DOUBLED if doubled else Verdict.RIGHT, "; ".join(filter(None, remarks)), doubled)


def dead_letter_topics(reference: Reference, found: Sequence[Output], read_topics: Collection[str]) -> set[str]:
    """Return the topics whose records replace missing ones."""
    missing, _, unknown = difference(reference, found)
    if reference.is_totals or not (missing and unknown):
        return set()
    letters = DeadLetters(reference, unknown, read_topics)
    return {letter.topic for each in missing for letter in letters.certain_for(each)}


def _judge_missing(reference: Reference, missing: list[Output], others: list[Output], letters: DeadLetters) -> Finding:
    """Judge records that have no dead letter. They are lost if the `others` are too few to replace them."""
    possible = [(each, letters.possible_for(each)) for each in missing]
    hints = dict(hint for _, hints in possible for hint in hints)
    lost_count = 0
    for topic, size in Counter(each.topic for each, hints in possible if not hints).items():
        expected = [each for each in reference.records if each.topic == topic]
        changed_count = sum(each.topic == topic for each in others)
        if changed_count and 2 * len(expected) <= reference.input_count:
            # Where one output stands for many inputs, one other record may replace several.
            continue
        if set(reference.fields[topic]) <= set(reference.id_fields):
            # The user has said that these fields must not change.
            changed_count = 0
        per_input = Counter(source for each in expected for source in reference.tracer.sources(each))
        outputs_per_input = max(per_input.values(), default=math.ceil(len(expected) / reference.input_count))
        lost_count += max(0, size - changed_count - outputs_per_input * letters.unreadable_count(topic, hints))
    if lost_count:
        bound = "at least " if lost_count < len(missing) else ""
        return Finding(Verdict.LOST, f"{bound}{lost_count} of {len(reference.records)} missing", missing)
    if changes := _describe_changes(reference, others):
        return Finding(Verdict.UNDECIDED, changes, others)
    reason = f"{len(missing)} missing, but {count(len(hints or others), 'other record')} may replace them"
    if not letters.ambiguous.isdisjoint(hints):
        return Finding(Verdict.UNDECIDED, f"{reason} -> give each input topic ids of its own", list(hints))
    if hints:
        (topic, path), _ = Counter((each.topic, path) for each, path in hints.items()).most_common(1)[0]
        advice = f"if they are dead letters, pass --dead-letter {topic}{path and '='}{path}"
    elif new_topics := {each.topic for each in others} - reference.fields.keys():
        advice = f"if they are dead letters, name their id with --dead-letter {min(new_topics)}=PATH"
    else:
        return Finding(Verdict.UNDECIDED, f"{reason} -> use --id-field, --totals or --check", others)
    return Finding(
        Verdict.UNDECIDED, f"{reason} -> {advice}; else name only the other topics with --output", list(hints) or others
    )


def _describe_changes(reference: Reference, records: Sequence[Output]) -> str:
    """Say in which fields the records differ from the expected ones with the same id, if there are such records."""
    for topic, names in reference.fields.items():
        expected = [fields_of(each) for each in reference.records if each.topic == topic]
        rows = [fields_of(each) for each in records if each.topic == topic]
        linked = {link.path for link in reference.tracer.links.get(topic, ())}
        choices = []
        for name in names:
            by_id = {row.get(name): row for row in expected}
            if name == VALUE or len(by_id) < len(expected):
                continue
            pairs = [(row, by_id[row.get(name)]) for row in rows if row.get(name) in by_id]
            changed = {each for new, old in pairs for each in names if new.get(each) != old.get(each)}
            if pairs and set(names) != set(reference.id_fields):
                choices.append((name not in linked, -len(pairs), name, sorted(changed - {VALUE}) or [VALUE]))
        if choices:
            _, negative_count, name, fields = min(choices)
            subject = f"{count(-negative_count, 'record')} in {topic}"
            return _change_text(subject, fields, f"pass --id-field {name}")
    return ""


def _change_text(subject: str, fields: Sequence[str], if_wrong: str) -> str:
    named, ignored = (" ".join(f"{option} {each}" for each in fields) for option in ("--id-field", "--ignore-field"))
    return (
        f"{subject} with another {', '.join(fields)} than without faults "
        f"-> if that is wrong, {if_wrong} {named}; if it is harmless, {ignored}"
    )


def _unnamed_changes(reference: Reference, found: Sequence[Output], missing: Sequence[Output]) -> Finding | None:
    """Find the records that have an expected id, but other values beside it."""
    incomplete = {identity(each, reference.fields) for each in missing}
    for topic, names in reference.unnamed_fields.items():
        expected, present = (
            [(identity(each, reference.fields), each) for each in run if each.topic == topic]
            for run in (reference.records, found)
        )
        known = {key for key, _ in expected}
        changed_ids = {}
        for name in names:
            old, new = (Counter((key, fields_of(each).get(name)) for key, each in run) for run in (expected, present))
            # Where records share an id, a wrong value can equal that of another record.
            lacking = {key for key, _ in old - new} - incomplete
            if ids := lacking | known.intersection(key for key, _ in new.keys() - old.keys()):
                changed_ids[name] = ids
        if changed_ids:
            ids = set().union(*changed_ids.values())
            records = [each for key, each in present if key in ids]
            fields = sorted(changed_ids.keys() - {VALUE}) or [VALUE]
            reason = _change_text(f"{count(len(records), 'record')} in {topic}", fields, "add")
            return Finding(Verdict.UNDECIDED, reason, records)
    return None


def _added_fields(reference: Reference, found: Sequence[Output], unknown: Sequence[Output]) -> Finding | None:
    """Find the records that have an expected id, and a field that no run without faults has."""
    others = set(unknown)
    added = {each: names for each in found if each not in others and (names := reference.new_fields(each))}
    if not added:
        return None
    fields = ", ".join(sorted(set().union(*added.values())))
    reason = f"{count(len(added), 'record')} with {fields}, which no output has without faults"
    return Finding(Verdict.UNDECIDED, f"{reason} -> if that is harmless, pass --ignore-field {VALUE}", list(added))


def _compare_totals(reference: Reference, found: Sequence[Output], *, exactly_once: bool) -> Finding:
    finding = compare_totals(reference.records, found, reference.id_fields)
    if not finding.is_whole or (exactly_once and finding.verdict is Verdict.DOUBLED):
        return finding
    others = {name: compare_totals(reference.records, found, [name]) for name in reference.unnamed_totals}
    changed = {
        name: each.records for name, each in others.items() if each.verdict not in (Verdict.RIGHT, finding.verdict)
    }
    judged = {*(reference.id_fields or number_fields(reference.records)), *others, *reference.left_out}
    # A total that is too high explains other changes in its record.
    doubled = {each[:2] for each in finding.records}
    for name, records in changed_fields(reference.records, found).items():
        if name not in judged and (unexplained := [each for each in records if each[:2] not in doubled]):
            changed[name] = unexplained
    if not changed:
        return _judge_falling_totals(reference, finding)
    records = list(dict.fromkeys(record for each in changed.values() for record in each))
    if changed.keys() <= others.keys():
        return Finding(Verdict.UNDECIDED, _change_text(count(len(records), "key"), list(changed), "add"), records)
    ignored = " ".join(f"--ignore-field {each}" for each in changed)
    reason = f"{count(len(records), 'key')} with another {', '.join(changed)} than without faults"
    return Finding(Verdict.UNDECIDED, f"{reason} -> write totals as numbers; if it is harmless, {ignored}", records)


def _judge_falling_totals(reference: Reference, finding: Finding) -> Finding:
    if finding.verdict is Verdict.DOUBLED and falling_fields(reference.records, reference.id_fields):
        reason = f"{finding.reason}, but totals also fall, so a record may be lost"
        return Finding(Verdict.UNDECIDED, f"{reason} -> name only growing totals with --id-field", finding.records)
    return finding


def _periodic_topics(reference: Reference) -> set[str]:
    """Return the side topics whose few records are all equal: a timer or each exit may write them, not the input."""
    identities = Counter(identity(each, reference.fields) for each in reference.records)
    kinds = Counter(each[0] for each in identities)
    return {
        key[0]
        for key, copies in identities.items()
        if kinds[key[0]] == 1 and 2 * copies < len(reference.records) and not reference.is_traced(key[0])
    } - reference.tracer.dead_letters.keys()


def is_beyond_repair(reference: Reference, found: Sequence[Output], reread_count: int, new_count: int) -> bool:
    """Return whether the input that the last start read again cannot yield the missing records.

    That start has written `new_count` of the `found` records.
    """
    if not reread_count:
        return True
    # Otherwise it is unknown how many outputs one input has.
    if reference.is_totals or len(reference.records) != reference.input_count:
        return False
    missing, _, unknown = difference(reference, found)
    return len(missing) - len(unknown) > max(0, reread_count - new_count)


def conclude(finding: Finding, *, unfinished: str = "", unfired: str = "") -> Finding:
    """`unfinished` says why the program may write more, and `unfired` which fault did not happen."""
    if unfinished and finding.verdict is not Verdict.DOUBLED:
        return Finding(Verdict.UNDECIDED, ", but ".join(filter(None, (finding.reason, unfinished))))
    if unfired and finding.is_whole:
        return Finding(Verdict.UNDECIDED, f"the fault did not fire: {unfired}")
    return finding
