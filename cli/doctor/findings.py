"""What `doctor` reports, and its text format. No I/O."""

from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum

from client.wording import count
from cluster.diagnostics.printable import one_line


class Severity(StrEnum):
    OK = "ok"
    SKIPPED = "skipped"
    WARNING = "warning"
    PROBLEM = "problem"


@dataclass(frozen=True, slots=True)
class Finding:
    severity: Severity
    subject: str
    text: str
    cure: str = ""


def format_findings(findings: Sequence[Finding]) -> str:
    lines = []
    for finding in findings:
        lines.append(f"{finding.severity:<8} {finding.subject}: {finding.text}")
        if finding.cure:
            lines.append(f"{'':<8} -> {finding.cure}")
    severities = [finding.severity for finding in findings]
    problems, warnings = severities.count(Severity.PROBLEM), severities.count(Severity.WARNING)
    return "\n".join(map(one_line, [*lines, f"{count(problems, 'problem')}, {count(warnings, 'warning')}"]))
