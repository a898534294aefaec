"""What a step has shown, as facts that do not depend on times, ports or random ids, and how they differ."""

import json
import re
from collections import Counter
from contextlib import suppress
from typing import NamedTuple

from cluster.errors import ErrorCode

#: A step is reported if it takes this many times as long as before, and also this many seconds longer.
SLOWER_FACTOR, SLOWER_S_MIN = 3, 0.3
_ERROR_NAME = re.compile(rf"\b({'|'.join(each.name for each in ErrorCode if each is not ErrorCode.NONE)})\b")
#: Paths, quoted values, and words with a digit, such as addresses and partitions. Then lists of them.
_VARYING = re.compile(r"\S*/\S*|'[^']*'|[^\s,;]*\d[^\s,;]*")
_LISTS = re.compile(r"N(?:(?:,| and) N)+")
#: The end of a warning often has a cause that depends on timing.
_WARNING_CHARS = 80
#: What a busy machine causes on any release.
_OF_THE_MACHINE = re.compile("event loop has been stalled|process was paused|a sync is slow")
#: The start of the fact that a row of the guarantees has failed.
ROW_FAILS = "the row fails"


class Observation(NamedTuple):
    facts: frozenset[str]
    #: None for a step whose duration says nothing.
    seconds: float | None = None


def error_names(text):
    return {f"error {name}" for name in _ERROR_NAME.findall(text)}


def json_keys(text):
    """Return the path of each key, if `text` is JSON or lines of JSON."""
    for documents in ([text], text.splitlines()):
        with suppress(ValueError):
            return {f"key {path}" for each in documents for path, _ in _walk(json.loads(each))}
    return set()


def registry_values(text):
    """Return the ids, versions and error codes in a response of the registry."""
    with suppress(ValueError):
        numbers = ((path, value) for path, value in _walk(json.loads(text)) if isinstance(value, int))
        return {f"{path} is {value}" for path, value in numbers if path.endswith((".id", ".version", ".error_code"))}
    return set()


def _walk(value, path=""):
    if isinstance(value, dict):
        for key, each in value.items():
            yield (inner := f"{path}.{_VARYING.sub('N', key)}"), each
            yield from _walk(each, inner)
    elif isinstance(value, list):
        for each in value:
            yield from _walk(each, f"{path}[]")


def warning_kinds(lines):
    """`lines` are warnings and errors of a node's log."""
    found = (re.search(r" (WARNING|ERROR) +\S+ \S+: (.*)", line) for line in lines if not _OF_THE_MACHINE.search(line))
    return {
        f"{each[1].lower()}: {_LISTS.sub('N', _VARYING.sub('N', each[2]))[:_WARNING_CHARS]}" for each in found if each
    }


def differences(old, new):
    """Describe how the observations of one step differ. A fact counts if all runs of only one release have it."""

    def only_in(runs, others):
        return sorted(frozenset.intersection(*(each.facts for each in runs)).difference(*(e.facts for e in others)))

    lines = [f"gone: {fact}" for fact in only_in(old, new)] + [f"new:  {fact}" for fact in only_in(new, old)]
    before, after = old[0].seconds, new[0].seconds
    if before is not None and after > max(SLOWER_FACTOR * before, before + SLOWER_S_MIN):
        lines.append(f"slower: {after:.2f} s instead of {before:.2f} s")
    return lines


def row_failures(runs):
    """Describe each failed run of a row. A guarantee must hold in all runs, whatever the other release does."""
    failures = Counter(fact for each in runs for fact in each.facts if fact.startswith(ROW_FAILS))
    return [f"in {count} of {len(runs)} runs of the new release, {fact}" for fact, count in failures.items()]
