"""Summarizes the output of `perf script`: CPU time by process, and by function within the brokers."""

import re
from collections import Counter
from collections.abc import Sequence
from typing import NamedTuple

TABLE_HEAD = "| | client | brokers | the brokers' largest parts |\n| --- | --- | --- | --- |"
_PARTS_SHOWN = 6

_SYSTEM_CALL = re.compile(r"(?:__x64_sys|__arm64_sys|ksys)_(\w+?)(?:64)?")
#: mypyc joins the names of module, class and function with three underscores.
_COMPILED = re.compile(r"CPyDef_(\w+)")
#: The kernel function that allocates and zeroes pages.
_NEW_PAGES = "get_page_from_freelist"


class Sample(NamedTuple):
    thread: str
    #: Names of functions, the innermost first.
    stack: tuple[str, ...]


def parse(text: str) -> list[Sample]:
    """Parse output with the fields comm, ip and sym. Idle samples are dropped."""
    blocks = [block.strip().splitlines() for block in text.split("\n\n") if block.strip()]
    found = [Sample(thread.strip(), tuple(frame.split()[1] for frame in frames)) for thread, *frames in blocks]
    return [sample for sample in found if sample.thread != "swapper"]


def part_of(stack: Sequence[str]) -> str:
    """Return the innermost system call or compiled function. Libraries and interpreted code that it calls count towards
    it.
    """
    for name in stack:
        if call := _SYSTEM_CALL.fullmatch(name):
            return f"new pages for `{call[1]}`" if _NEW_PAGES in stack else f"`{call[1]}`"
        if function := _COMPILED.match(name):
            return f"`{'.'.join(function[1].split('___')[-2:])}`"
    return "event loop and plain Python"


def table_row(about: str, samples: Sequence[Sample]) -> str:
    """Format the client and brokers as percentages of all samples, and functions as percentages of the brokers'
    samples.
    """
    client = sum(sample.thread == "application" for sample in samples)
    parts = Counter(part_of(sample.stack) for sample in samples if sample.thread.startswith("broker-"))
    largest = ", ".join(f"{part} {_percent(count, parts.total())}" for part, count in parts.most_common(_PARTS_SHOWN))
    return f"| {about} | {_percent(client, len(samples))} | {_percent(parts.total(), len(samples))} | {largest} |"


def _percent(part: int, whole: int) -> str:
    return f"{100 * part / whole:.0f} %" if whole else "no samples"
