"""Turns the results of scenarios into text, an exit code and JUnit XML. No I/O."""

import re
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final
from xml.etree import ElementTree

from testkit.verdict.fields import Output
from testkit.verdict.findings import Finding, Verdict
from testkit.verdict.passwords import without_passwords
from tools.verify.exit_codes import EXIT_LOST, EXIT_UNDECIDED, EXIT_VIOLATION

REFERENCE: Final = "reference"
_RECORDS_MAX: Final = 5
_WIDTH_MAX: Final = 200
_COLOR: Final = re.compile(r"\x1b\[[0-9;]*m")


@dataclass(frozen=True)
class Result:
    """The finding of one scenario, with the details that the report prints for it."""

    name: str
    finding: Finding
    is_failure: bool = False
    seconds: float = 0.0
    fault: str = ""
    habit: str = ""
    requests: Sequence[str] = ()
    log: Sequence[str] = ()
    repeat: str = ""
    #: The fact in the requests that points to `habit`. Without one, the habit is what the scenario usually exposes.
    evidence: str = ""
    #: What has become of the inputs.
    inputs: str = ""
    broker_warnings: Sequence[str] = ()

    @property
    def needs_attention(self) -> bool:
        return self.is_failure or self.finding.verdict is Verdict.UNDECIDED


def verdict_text(result: Result) -> str:
    verdict, reason, _ = result.finding
    allowed = " (allowed without --exactly-once)" if verdict is Verdict.DOUBLED and not result.is_failure else ""
    return plain(f"{verdict:<10}{without_passwords(reason)}{allowed}".rstrip())


def details(result: Result) -> str:
    records = [_record_text(each) for each in result.finding.records[:_RECORDS_MAX]]
    if (more := len(result.finding.records) - len(records)) > 0:
        records.append(f"and {more} more")
    sections = {
        "fault": [result.fault],
        "inputs": [result.inputs[:_WIDTH_MAX]],
        "records": records,
        "requests": result.requests,
        "printed": [without_passwords(_COLOR.sub("", line))[:_WIDTH_MAX] for line in result.log],
        "brokers": result.broker_warnings,
        "seen": [result.evidence],
        "likely" if result.evidence else "possible": [result.habit],
        "repeat": [result.repeat],
    }
    return "\n".join(
        f"  {'' if number else title:<10}{plain(line)}"
        for title, lines in sections.items()
        for number, line in enumerate(filter(None, lines))
    )


def _record_text(record: Output) -> str:
    key, value = ("null" if each is None else each.decode(errors="backslashreplace") for each in record[1:3])
    return f"{record.topic}: {'' if record.key is None else f'key {key}, '}{value}"[:_WIDTH_MAX]


def plain(text: str) -> str:
    """Escape what a terminal would obey, and what XML cannot hold."""
    return "".join(each if each.isprintable() else ascii(each)[1:-1] for each in text)


def exit_code(results: Sequence[Result]) -> int:
    if failures := {each.finding.verdict for each in results if each.is_failure}:
        return EXIT_LOST if Verdict.LOST in failures else EXIT_VIOLATION
    tested = {each.finding.verdict for each in results if each.name != REFERENCE} - {Verdict.SKIPPED}
    return EXIT_UNDECIDED if not tested or any(each.needs_attention for each in results) else 0


def summary(results: Sequence[Result]) -> str:
    counts = Counter(each.finding.verdict for each in results if each.name != REFERENCE)
    word = {0: "passed", EXIT_UNDECIDED: "undecided"}.get(exit_code(results), "failed")
    return f"{word}: {', '.join(f'{counts[each]} {each}' for each in Verdict if counts[each]) or 'no scenario ran'}"


def meaning_of_a_pass(results: Sequence[Result]) -> str:
    """Explain the words of a passed run that read like failures."""
    verdicts = {each.finding.verdict for each in results}
    doubled = " Duplicated records are allowed without --exactly-once." if Verdict.DOUBLED in verdicts else ""
    return f'The program has passed.{doubled} "skipped" and "not tested" name limits of this test, and no faults.'


def junit(results: Sequence[Result]) -> bytes:
    root = ElementTree.Element("testsuites")
    suite = ElementTree.SubElement(root, "testsuite", name="blumfeld run --chaos", tests=str(len(results)))
    for result in results:
        case = ElementTree.SubElement(
            suite, "testcase", classname="chaos", name=result.name, time=f"{result.seconds:.1f}"
        )
        verdict = result.finding.verdict
        message = " ".join(verdict_text(result).split())
        if result.needs_attention:
            tag = "failure" if result.is_failure else "error"
            ElementTree.SubElement(case, tag, type=verdict.value, message=message).text = details(result)
        elif verdict is Verdict.SKIPPED:
            ElementTree.SubElement(case, "skipped", message=message)
        else:
            ElementTree.SubElement(case, "system-out").text = message
    for name, tag in (("failures", "failure"), ("errors", "error"), ("skipped", "skipped")):
        suite.set(name, str(len(suite.findall(f"testcase/{tag}"))))
    return bytes(ElementTree.tostring(root, encoding="utf-8", xml_declaration=True))
