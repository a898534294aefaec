"""Compares outputs that are growing counts or sums, by the numbers in the last record of each key. No I/O."""

import json
import math
import re
from collections.abc import Collection, Sequence
from typing import Any, Final

from client.wording import count
from testkit.verdict.fields import VALUE, Output, leaves
from testkit.verdict.findings import Finding, Undecided, Verdict

_Totals = dict[tuple[str, bytes | None, str], tuple[float, Output]]
#: JSON has Protobuf's 64-bit integers and Avro's decimals as such text.
_NUMERIC_TEXT: Final = re.compile(r"-?[0-9]{1,40}(\.[0-9]+)?([eE][+-]?[0-9]{1,2})?")


def _last_values(records: Sequence[Output]) -> dict[tuple[str, bytes | None, str], tuple[Any, Output]]:
    """Return the fields of each key's last record, by topic, key and field."""
    values = {}
    for record in {each[:2]: each for each in records}.values():
        data = record.value or b""
        try:
            fields = dict(leaves(json.loads(data.decode()), ""))
        except (ValueError, RecursionError):
            # Java's serializers of Integer and Long.
            fields = {"": int.from_bytes(data) if len(data) in (4, 8) and data[0] == 0 else data}
        for name, value in fields.items():
            values[record.topic, record.key, name or VALUE] = (value, record)
    return values


def _totals(records: Sequence[Output], names: Collection[str]) -> _Totals:
    """Return the numbers by topic, key and field: those in `names`, or all if that is empty."""
    return {
        key: (float(value) if isinstance(value, str) else value, record)
        for key, (value, record) in _last_values(records).items()
        if (not names or key[2] in names)
        and (type(value) in (int, float) or (isinstance(value, str) and _NUMERIC_TEXT.fullmatch(value)))
    }


def field_names(records: Sequence[Output]) -> set[str]:
    return {name for *_, name in _last_values(records)}


def changed_fields(expected: Sequence[Output], found: Sequence[Output]) -> dict[str, list[Output]]:
    """Return the fields in which the last records of a key differ, each with those records."""
    old, new = _last_values(expected), _last_values(found)
    topics = {each.topic for each in expected}
    changed: dict[str, list[Output]] = {}
    for key, (_, record) in (old | new).items():
        if record.topic in topics and old.get(key, (None,))[0] != new.get(key, (None,))[0]:
            changed.setdefault(key[2], []).append(record)
    return changed


def falling_fields(records: Sequence[Output], names: Collection[str]) -> set[str]:
    """Return the fields in which a total is lower than the one before it."""
    last: _Totals = {}
    falling: set[str] = set()
    for record in records:
        new = _totals([record], names)
        falling.update(key[2] for key, (number, _) in new.items() if key in last and number < last[key][0])
        last |= new
    return falling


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
    differing = {key[2] for key in ours.keys() & theirs if not _is_equal(ours[key][0], theirs[key][0])} - {VALUE}
    clock = (
        f"if {', '.join(sorted(differing))} is no total, name the totals with --id-field; else " if differing else ""
    )
    raise Undecided(
        "two runs without faults did not end with the same numbers, so the program may lose records without any fault "
        f"-> {clock}use --check, or --reset"
    )


def compare_totals(expected: Sequence[Output], found: Sequence[Output], names: Collection[str]) -> Finding:
    totals = _totals(found, names)
    low: dict[Output, set[str]] = {}
    high: dict[Output, set[str]] = {}
    for key, (number, record) in _totals(expected, names).items():
        is_missing = key not in totals
        reached = totals.pop(key, (0, record))[0]
        if not _is_equal(reached, number):
            (low if is_missing or reached < number else high).setdefault(record, set()).add(key[2])
    topics = {each.topic for each in expected}
    new_keys = [record for _, record in totals.values() if record.topic in topics]
    if low and (others := [*new_keys, *(each for each in found if each.topic not in topics)]):
        reason = f"{count(len(low), 'total')} too low, but {count(len(others), 'other record')} may hold the rest"
        return Finding(
            Verdict.UNDECIDED, f"{reason} -> name the topics that count with --output, or use --check", others
        )
    if low and low.keys() <= high.keys():
        # A repeat raises a count and a sum, but can lower their average. A loss does the opposite.
        falling = falling_fields(expected, names)
        if all(len(high[each] - falling) >= max(1, len(low[each] - falling)) for each in low):
            fields = sorted(set().union(*low.values()))
            reason = f"{count(len(low), 'key')} too low in {', '.join(fields)}, but too high in another field"
            ignored = " ".join(f"--ignore-field {each}" for each in fields)
            return Finding(Verdict.UNDECIDED, f"{reason} -> if a repeat can lower that, pass {ignored}", list(low))
    if low:
        return Finding(Verdict.LOST, f"{count(len(low), 'total')} too low", list(low))
    if new_keys:
        reason = f"no total is too low, but the reference lacks {count(len(new_keys), 'total')} -> use --check"
        return Finding(Verdict.UNDECIDED, reason, new_keys)
    if high:
        return Finding(Verdict.DOUBLED, f"{count(len(high), 'total')} too high", list(high))
    return Finding(Verdict.RIGHT)
