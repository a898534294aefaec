"""Compares outputs that are growing counts or sums, by the numbers in the last record of each key. No I/O."""

import json
import math
from collections.abc import Collection, Sequence

from client.wording import count
from testkit.verdict.fields import Output, leaves
from testkit.verdict.findings import Finding, Undecided, Verdict

_Totals = dict[tuple[str, bytes | None, str], tuple[float, Output]]


def _totals(records: Sequence[Output], names: Collection[str]) -> _Totals:
    """Return the numbers by topic, key and field: those in `names`, or all if that is empty."""
    totals: _Totals = {}
    for record in {each[:2]: each for each in records}.values():
        value = record.value or b""
        try:
            numbers = {
                name: each for name, each in leaves(json.loads(value.decode()), "") if type(each) in (int, float)
            }
        except (ValueError, RecursionError):
            # Java's serializers of Integer and Long.
            numbers = {"": int.from_bytes(value)} if len(value) in (4, 8) and value[0] == 0 else {}
        for name in numbers.keys() & (names or numbers):
            totals[record.topic, record.key, name] = (numbers[name], record)
    return totals


def _is_equal(first: float, second: float) -> bool:
    # The sum of floats depends on their order.
    return math.isclose(first, second, rel_tol=1e-13)


def number_fields(records: Sequence[Output]) -> set[str]:
    return {name for *_, name in _totals(records, ())}


def check_totals_agree(first: Sequence[Output], second: Sequence[Output], names: Collection[str]) -> None:
    """Raise Undecided unless two runs without faults have ended with the same numbers."""
    ours, theirs = _totals(first, names), _totals(second, names)
    if absent := set(names) - {name for *_, name in ours}:
        raise Undecided(f"no output has a number in the field {min(absent)} -> check --id-field")
    if ours and compare_totals(first, second, names).verdict is Verdict.RIGHT:
        return
    differing = {key[2] for key in ours.keys() & theirs if not _is_equal(ours[key][0], theirs[key][0])} - {""}
    clock = (
        f"if {', '.join(sorted(differing))} is no total, name the totals with --id-field; else " if differing else ""
    )
    raise Undecided(
        "two runs without faults did not end with the same numbers, so the program may lose records without any fault "
        f"-> {clock}use --check, or --reset"
    )


def compare_totals(expected: Sequence[Output], found: Sequence[Output], names: Collection[str]) -> Finding:
    totals = _totals(found, names)
    low: dict[Output, None] = {}
    high: dict[Output, None] = {}
    for key, (number, record) in _totals(expected, names).items():
        reached = totals.pop(key, (0, record))[0]
        if not _is_equal(reached, number):
            (low if reached < number else high)[record] = None
    topics = {each.topic for each in expected}
    new_keys = [record for _, record in totals.values() if record.topic in topics]
    if low and (others := [*new_keys, *(each for each in found if each.topic not in topics)]):
        reason = f"{count(len(low), 'total')} too low, but {count(len(others), 'other record')} may hold the rest"
        return Finding(
            Verdict.UNDECIDED, f"{reason} -> name the topics that count with --output, or use --check", others
        )
    if low:
        return Finding(Verdict.LOST, f"{count(len(low), 'total')} too low", list(low))
    if new_keys:
        reason = f"no total is too low, but the reference lacks {count(len(new_keys), 'total')} -> use --check"
        return Finding(Verdict.UNDECIDED, reason, new_keys)
    if high:
        return Finding(Verdict.DOUBLED, f"{count(len(high), 'total')} too high", list(high))
    return Finding(Verdict.RIGHT)
