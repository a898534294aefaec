"""Finds wrong clocks and expiring certificates in what the brokers report. No I/O."""

from collections.abc import Iterator, Mapping
from datetime import timedelta
from typing import Final

from cli.doctor.findings import Finding, Severity
from client.admin.cluster import LogDir
from client.wording import count, join_ids
from cluster.errors import KafkaError
from cluster.net.identity import EXPIRY_WARNING_PERIOD

_OFFSET_WARNING_MS: Final = 10_000
#: The default of message.timestamp.after.max.ms. A broker refuses the records of a client that is further ahead.
_OFFSET_PROBLEM_MS: Final = 3_600_000
#: For brokers that do not say when to warn.
_WARNING_PERIOD_MS: Final = EXPIRY_WARNING_PERIOD // timedelta(milliseconds=1)
_CLOCK_CURE: Final = "synchronize the clocks of both machines: retention and the check of timestamps depend on them"
_CERTIFICATE_CURE: Final = "renew it, and replace the file; the node needs no restart"


def time_findings(log_dirs: Mapping[int, list[LogDir] | KafkaError], now_ms: int) -> Iterator[Finding]:
    reports = {node_id: dirs[0] for node_id, dirs in sorted(log_dirs.items()) if isinstance(dirs, list) and dirs}
    offsets = {node_id: each.clock_offset_ms for node_id, each in reports.items() if each.clock_offset_ms is not None}
    yield from _clock_findings(offsets)
    yield from _certificate_findings(reports, now_ms)
    if unknown := sorted(log_dirs.keys() - offsets.keys()):
        yield Finding(Severity.SKIPPED, "clocks and certificates", f"not reported by {_brokers(unknown)}")


def _clock_findings(offsets_ms: Mapping[int, int]) -> Iterator[Finding]:
    wrong = {node_id: offset_ms for node_id, offset_ms in offsets_ms.items() if abs(offset_ms) > _OFFSET_WARNING_MS}
    for node_id, offset_ms in wrong.items():
        severity = Severity.PROBLEM if abs(offset_ms) > _OFFSET_PROBLEM_MS else Severity.WARNING
        text = f"broker {node_id} is {_span(offset_ms)} {'ahead of' if offset_ms > 0 else 'behind'} this machine"
        yield Finding(severity, "clocks", text, _CLOCK_CURE)
    if offsets_ms and not wrong:
        text = f"{count(len(offsets_ms), 'broker')} within {_span(_OFFSET_WARNING_MS)} of this machine"
        yield Finding(Severity.OK, "clocks", text)


def _certificate_findings(reports: Mapping[int, LogDir], now_ms: int) -> Iterator[Finding]:
    users: dict[tuple[int, str], list[int]] = {}
    due: set[tuple[int, str]] = set()
    for node_id, each in reports.items():
        if each.certificate_expiry_ms is not None:
            key = (each.certificate_expiry_ms - now_ms, each.certificate)
            users.setdefault(key, []).append(node_id)
            if now_ms >= (each.certificate_warning_ms or each.certificate_expiry_ms - _WARNING_PERIOD_MS):
                due.add(key)
    for left_ms, certificate in sorted(due):
        when = f"expires in {_span(left_ms)}" if left_ms > 0 else f"expired {_span(left_ms)} ago"
        text = f"on {_brokers(users[left_ms, certificate])}, {certificate} {when}"
        yield Finding(Severity.WARNING if left_ms > 0 else Severity.PROBLEM, "certificates", text, _CERTIFICATE_CURE)
    if users and not due:
        yield Finding(Severity.OK, "certificates", f"the brokers' next expiry is in {_span(min(users)[0])}")


def _brokers(node_ids: list[int]) -> str:
    return f"{'brokers' if len(node_ids) > 1 else 'broker'} {join_ids(node_ids)}"


def _span(duration_ms: int) -> str:
    for unit, unit_ms in (("day", 86_400_000), ("hour", 3_600_000), ("minute", 60_000)):
        if abs(duration_ms) >= 2 * unit_ms:
            return count(abs(duration_ms) // unit_ms, unit)
    return count(abs(duration_ms) // 1000, "second")
