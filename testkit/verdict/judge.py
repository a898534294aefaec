"""Compares the output of a scenario with that of two runs without faults. No I/O, and no time."""

import json
import math
import re
from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Any, Final, NamedTuple

from client.wording import count

#: The fields for a record's whole key and value. The other fields are JSON paths, or `@1`, `@2` for words.
KEY: Final = "@key"
VALUE: Final = "@value"
_WORD: Final = re.compile(rb"[^\s,;|:=@]+")


class Undecided(Exception):
    """The error that ends a scenario without a verdict. The message gives the cause and a fix."""


class Verdict(StrEnum):
    """What a scenario has shown about the program's output."""

    RIGHT = "right"
    LOST = "lost"
    DOUBLED = "doubled"
    UNDECIDED = "undecided"
    #: The scenario is about something that the program does not use.
    SKIPPED = "skipped"


class Output(NamedTuple):
    """A committed record, or a line of the check command."""

    topic: str
    key: bytes | None
    value: bytes | None


class Finding(NamedTuple):
    """A verdict with its reason, and the records that show it."""

    verdict: Verdict
    reason: str = ""
    records: Sequence[Output] = ()

    @property
    def is_whole(self) -> bool:
        return self.verdict in (Verdict.RIGHT, Verdict.DOUBLED)


class Difference(NamedTuple):
    """How a scenario's output differs from the reference."""

    missing: list[Output]
    doubled: list[Output]
    #: Records that the reference does not have.
    unknown: list[Output]


@dataclass(frozen=True)
class Reference:
    """The output of the program without faults, with which the output of each scenario is compared."""

    records: Sequence[Output]
    #: For each topic, the fields by which its records are compared. Empty for totals.
    fields: Mapping[str, tuple[str, ...]]
    input_count: int
    is_totals: bool = False
    #: The two runs differed, and these are their common records. They can show a failure, but not a pass.
    is_partial: bool = False

    @property
    def is_distinct(self) -> bool:
        """Whether all records can be told apart. If not, a doubled record can stand in for a lost one."""
        return not self.is_totals and len({_identity(each, self.fields) for each in self.records}) == len(self.records)


def make_reference(
    first: Sequence[Output],
    second: Sequence[Output],
    input_count: int,
    id_fields: Collection[str] = (),
    *,
    totals: bool = False,
) -> Reference:
    """Find the fields in which two runs agree, which leaves out clocks and random ids. Raises Undecided."""
    if totals:
        if not _totals(first) or _total_difference(first, second) != ([], [], []):
            raise Undecided("two runs without faults did not end with the same numbers -> use --check, or --reset")
        return Reference(first, {}, input_count, is_totals=True)
    try:
        return Reference(first, _fields_by_topic(first, second, id_fields), input_count)
    except Undecided:
        if (partial := _common_records(first, second, input_count)) is None:
            raise
        return partial


def _common_records(first: Sequence[Output], second: Sequence[Output], input_count: int) -> Reference | None:
    """Return a reference for a program that drops some records even without faults, such as its last buffer."""
    if len({each.topic for each in (*first, *second)}) != 1 or not first:
        return None
    runs = [[fields_of(each) for each in run] for run in (first, second)]

    def is_id(name: str) -> bool:
        ours, theirs = ({row.get(name) for row in rows} for rows in runs)
        is_unique = (len(ours), len(theirs)) == (len(first), len(second))
        return is_unique and ours != theirs and 2 * len(ours & theirs) > input_count >= len(ours | theirs)

    names = tuple(filter(is_id, runs[0][0]))
    fields = {first[0].topic: names}
    known = {_identity(each, fields) for each in second}
    common = [each for each in first if _identity(each, fields) in known]
    return Reference(common, fields, input_count, is_partial=True) if names and 2 * len(common) > input_count else None


def _fields_by_topic(
    first: Sequence[Output], second: Sequence[Output], id_fields: Collection[str]
) -> dict[str, tuple[str, ...]]:
    chosen = {}
    for topic in sorted({each.topic for each in (*first, *second)}):
        ours, theirs = ([fields_of(each) for each in run if each.topic == topic] for run in (first, second))
        if len(ours) != len(theirs):
            raise Undecided(
                f"two runs without faults gave {len(ours)} and {len(theirs)} records in {topic} -> clear the program's "
                "state with --reset, compare aggregates with --totals, or name the topics that count with --output"
            )
        chosen[topic] = _identifying_fields(topic, ours, theirs, id_fields)
    if absent := set(id_fields).difference(*chosen.values()):
        raise Undecided(f"no output has the field {min(absent)} -> check --id-field")
    return chosen


def _identifying_fields(
    topic: str, ours: list[dict[str, Any]], theirs: list[dict[str, Any]], id_fields: Collection[str]
) -> tuple[str, ...]:
    def counted(run: list[dict[str, Any]], *names: str) -> Counter[Any]:
        return Counter(tuple(map(each.get, names)) for each in run)

    present = sorted({name for each in ours for name in each})
    given = [name for name in present if name in id_fields]
    names = given or [name for name in present if counted(ours, name) == counted(theirs, name)]
    found = counted(ours, *names)
    if found != counted(theirs, *names) or not (given or VALUE in names or len(found) == len(ours)):
        raise Undecided(
            f"two runs without faults gave different records in {topic} -> name a field that identifies a record with "
            f"--id-field ({', '.join(present[:12])}), or use --totals or --check"
        )
    return tuple(names)


def fields_of(record: Output) -> dict[str, Any]:
    fields: dict[str, Any] = {KEY: record.key, VALUE: record.value}
    try:
        if isinstance(content := json.loads(record.value or b""), dict | list):
            return dict(_leaves(content, "")) | fields
    except (ValueError, RecursionError):
        pass
    return fields | {f"@{number}": word for number, word in enumerate(_WORD.findall(record.value or b""), 1)}


def _leaves(content: Any, path: str) -> Iterator[tuple[str, Any]]:
    if isinstance(content, dict | list):
        for name, each in content.items() if isinstance(content, dict) else enumerate(content):
            yield from _leaves(each, f"{path}.{name}" if path else str(name))
    else:
        yield path, content


def _identity(record: Output, fields: Mapping[str, tuple[str, ...]]) -> tuple[Any, ...]:
    return record.topic, *map(fields_of(record).get, fields.get(record.topic, ()))


def _difference(
    expected: Sequence[Output], found: Sequence[Output], fields: Mapping[str, tuple[str, ...]]
) -> Difference:
    waiting = defaultdict(list)
    for record in expected:
        waiting[_identity(record, fields)].append(record)
    doubled = []
    unknown = []
    for record in found:
        if (same := waiting.get(_identity(record, fields))) is None:
            unknown.append(record)
        elif same:
            same.pop()
        else:
            doubled.append(record)
    return Difference([record for same in waiting.values() for record in same], doubled, unknown)


def _totals(records: Sequence[Output]) -> dict[tuple[str, bytes | None, str], tuple[float, Output]]:
    """Return the numbers in the last record of each key."""
    totals: dict[tuple[str, bytes | None, str], tuple[float, Output]] = {}
    for record in {each[:2]: each for each in records}.values():
        value = record.value or b""
        try:
            numbers = {
                name: each for name, each in _leaves(json.loads(value.decode()), "") if type(each) in (int, float)
            }
        except (ValueError, RecursionError):
            # Java's serializers of Integer and Long.
            numbers = {"": int.from_bytes(value)} if len(value) in (4, 8) and value[0] == 0 else {}
        totals |= {(record.topic, record.key, name): (number, record) for name, number in numbers.items()}
    return totals


def _total_difference(expected: Sequence[Output], found: Sequence[Output]) -> Difference:
    totals = _totals(found)
    low: dict[Output, None] = {}
    high: dict[Output, None] = {}
    for name, (number, record) in _totals(expected).items():
        reached = totals.pop(name, (0, record))[0]
        # The sum of floats depends on their order.
        if not math.isclose(reached, number, rel_tol=1e-13):
            (low if reached < number else high)[record] = None
    topics = {each.topic for each in expected}
    new_keys = [record for _, record in totals.values() if record.topic in topics]
    return Difference(list(low), list(high), [*new_keys, *(each for each in found if each.topic not in topics)])


def compare(reference: Reference, found: Sequence[Output]) -> Finding:
    """Judge the records alone. LOST holds only if the program will write no more: see `conclude`."""
    expected = reference.records
    topics = {each.topic for each in reference.records}
    missing, doubled, unknown = (
        _total_difference(expected, found) if reference.is_totals else _difference(expected, found, reference.fields)
    )
    changed = [each for each in unknown if each.topic in topics]
    remark = ""
    if (
        (missing or doubled)
        and not reference.is_totals
        and {each.topic for each in (*missing, *doubled)} <= _periodic_topics(reference)
    ):
        return Finding(
            Verdict.UNDECIDED,
            "a few equal records differ in number -> name the topics that count with --output",
            missing or doubled,
        )
    if reference.is_partial and 0 < len(missing) <= reference.input_count - len(expected):
        return Finding(Verdict.UNDECIDED, f"{len(missing)} missing, but the runs without faults lack as many", missing)
    if missing and unknown:
        # Where one output stands for many inputs, one unknown record may replace several.
        if len(missing) > len(unknown) and 2 * len(expected) > reference.input_count and not reference.is_totals:
            return Finding(Verdict.LOST, f"at least {len(missing) - len(unknown)} of {len(expected)} missing", missing)
        narrow = _unique_fields(reference)
        if not reference.is_totals:
            missing, doubled, unknown = _difference(expected, found, narrow)
        if not all(_is_mentioned(each, narrow, unknown) for each in missing):
            reason = f"{len(missing)} missing, but {count(len(unknown), 'other record')} may replace them"
            return Finding(Verdict.UNDECIDED, f"{reason} -> use --id-field, --totals or --check", unknown)
        remark = f"{len(missing)} in other records, such as dead letters" if missing else "some fields differ"
    elif missing:
        reason = (
            f"{count(len(missing), 'total')} too low"
            if reference.is_totals
            else f"{len(missing)} of {len(expected)} missing"
        )
        return Finding(Verdict.LOST, reason, missing)
    elif changed and not doubled:
        reason = (
            f"nothing is missing, but the reference lacks {count(len(changed), 'record')} -> use --totals or --check"
        )
        return Finding(Verdict.UNDECIDED, reason, changed)
    if doubled:
        reason = f"{count(len(doubled), 'total')} too high" if reference.is_totals else f"{len(doubled)} written again"
        return Finding(Verdict.DOUBLED, reason, doubled)
    return Finding(Verdict.RIGHT, remark)


def _periodic_topics(reference: Reference) -> set[str]:
    """Return the side topics whose few records are all equal: a timer or each exit may write them, not the input."""
    identities = Counter(_identity(each, reference.fields) for each in reference.records)
    kinds = Counter(identity[0] for identity in identities)
    return {key[0] for key, copies in identities.items() if kinds[key[0]] == 1 and 2 * copies < len(reference.records)}


def _unique_fields(reference: Reference) -> dict[str, tuple[str, ...]]:
    """Narrow each topic's fields to those that identify a record alone. A date or an offset may change later."""
    narrow = {}
    for topic, names in reference.fields.items():
        rows = [fields_of(each) for each in reference.records if each.topic == topic]
        unique = tuple(name for name in names if name != VALUE and len({row.get(name) for row in rows}) == len(rows))
        narrow[topic] = unique or names
    return narrow


def _is_mentioned(record: Output, fields: Mapping[str, tuple[str, ...]], others: Sequence[Output]) -> bool:
    """Return whether a record of another topic has one of the record's identifying values."""
    names = fields.get(record.topic, (VALUE,))
    values = {fields_of(record).get(name) for name in ((VALUE,) if VALUE in names else names)} - {None}
    return any(each.topic != record.topic and not values.isdisjoint(fields_of(each).values()) for each in others)


def is_beyond_repair(reference: Reference, found: Sequence[Output], reread_count: int, new_count: int) -> bool:
    """Return whether the input that the last start read again cannot yield the missing records.

    That start has written `new_count` of the `found` records.
    """
    if not reread_count:
        return True
    # Otherwise it is unknown how many outputs one input has.
    if reference.is_totals or len(reference.records) != reference.input_count:
        return False
    missing, _, unknown = _difference(reference.records, found, reference.fields)
    return len(missing) - len(unknown) > max(0, reread_count - new_count)


def conclude(finding: Finding, *, unfinished: str = "", unfired: str = "") -> Finding:
    """`unfinished` says why the program may write more, and `unfired` which fault did not happen."""
    if unfinished and finding.verdict is not Verdict.DOUBLED:
        return Finding(Verdict.UNDECIDED, ", but ".join(filter(None, (finding.reason, unfinished))))
    if unfired and finding.is_whole:
        return Finding(Verdict.UNDECIDED, f"the fault did not fire: {unfired}")
    return finding
