"""Implements `acl check` and `acl denials`. Imported only when one of them runs."""

from collections.abc import Sequence
from datetime import UTC, datetime

from cli.connection import open_admin
from cli.failures import EXIT_DENIED, CommandFailed, fail_on_errors
from cli.options import Target
from cli.output import as_json, count
from cli.terminal import echo
from client.admin.access_checks import AccessCheck
from cluster.diagnostics.printable import one_line
from cluster.errors import KafkaError
from cluster.security.acls import Access
from tools.reports import access
from tools.security.acl_rules import normalize_principal


async def check(target: Target, accesses: Sequence[Access], style: str) -> None:
    async with open_admin(target) as admin:
        checks = await admin.check_access(accesses)
    _print(checks, style)
    if denied := sum(not each.reason.is_allowed for each in checks):
        raise CommandFailed(f"denied: {denied} of {count(len(checks), 'operation')}", EXIT_DENIED)


async def denials(target: Target, principals: Sequence[str], style: str) -> None:
    async with open_admin(target) as admin:
        by_broker = await admin.list_denials()
    wanted = set(map(normalize_principal, principals))
    found = [each for checks in by_broker.values() if not isinstance(checks, KafkaError) for each in checks]
    merged = access.merge_denials(each for each in found if not wanted or each.access.principal in wanted)
    _print(merged, style)
    fail_on_errors(list({str(each): each for each in by_broker.values() if isinstance(each, KafkaError)}.values()))
    if not merged and style == "table":
        echo("the brokers in service remember no such denial; each keeps only the newest since its start", err=True)


def _print(checks: Sequence[AccessCheck], style: str) -> None:
    if style == "json":
        echo(as_json(list(map(access.as_json, checks))))
        return
    for each in checks:
        verdict, history = "allowed" if each.reason.is_allowed else "denied", ""
        if each.last_denied_ms is not None:
            last = datetime.fromtimestamp(each.last_denied_ms / 1000, UTC)
            verdict = "now allowed" if each.reason.is_allowed else verdict
            history = f" ({count(each.denials, 'denial')}, the last at {last:%Y-%m-%d %H:%M:%S} UTC)"
        echo(one_line(f"{verdict}  {access.access_text(each.access)}{history}, because {access.reason_text(each)}"))
        if left_out := access.left_out_text(each):
            echo(f"  {one_line(left_out)} -> add --host")
        for cure in access.cures(each):
            echo(f"  -> {one_line(cure)}")
