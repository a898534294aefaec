"""Implements the `acl` commands. Imported only when one of them runs."""

from collections.abc import Iterable, Sequence
from itertools import groupby, product

from cli.connection import open_admin
from cli.failures import EXIT_NOT_FOUND, CommandFailed, fail_on_errors
from cli.options import Target
from cli.output import as_json, count, table
from cli.terminal import echo
from cluster.diagnostics.printable import one_line
from cluster.errors import KafkaError
from cluster.security.acls import Acl, AclFilter, PatternType, pattern_of
from tools.reports.access import entry_as_json
from tools.security.acl_rules import Rules, group_resources, parse_operation


def rules(
    *,
    topics: Sequence[str],
    groups: Sequence[str],
    transactional_ids: Sequence[str],
    tokens: Sequence[str],
    users: Sequence[str],
    cluster: bool,
    operations: Sequence[str],
    pattern: str | None,
    principals: Sequence[str] = (),
    allowed: Sequence[str] = (),
    denied: Sequence[str] = (),
    allowed_hosts: Sequence[str] = (),
    denied_hosts: Sequence[str] = (),
    producer: bool = False,
    consumer: bool = False,
    idempotent: bool = False,
) -> Rules:
    """Parse a command's options into `Rules`. Raises RuleError."""
    return Rules(
        resources=group_resources(topics, groups, transactional_ids, tokens, users, cluster=cluster or idempotent),
        pattern=None if pattern is None else PatternType[pattern.upper()],
        allowed=allowed,
        denied=denied,
        anyhow=principals,
        allowed_hosts=allowed_hosts,
        denied_hosts=denied_hosts,
        operations=[parse_operation(text) for text in operations],
        for_producer=producer,
        for_consumer=consumer,
    )


async def add(target: Target, entries: Sequence[Acl], style: str) -> None:
    async with open_admin(target) as admin:
        results = await admin.create_acls(entries)
    errors = [error for error in results.values() if error is not None]
    _print([acl for acl, error in results.items() if error is None], style, "added")
    fail_on_errors(_distinct(errors))


async def list_entries(target: Target, filters: Sequence[AclFilter], style: str) -> None:
    async with open_admin(target) as admin:
        matches = {acl for each in filters for acl in await admin.describe_acls(each)}
    _print(sorted(matches), style)
    if not matches and style == "table":
        echo("no such entries -> create one: blumfeld acl add --help", err=True)


async def remove(target: Target, filters: Sequence[AclFilter], style: str, *, dry_run: bool) -> None:
    async with open_admin(target) as admin:
        matches: set[Acl] = set()
        errors = []
        if dry_run:
            matches = {acl for each in filters for acl in await admin.describe_acls(each)}
        else:
            for result in (await admin.delete_acls(filters)).values():
                if isinstance(result, KafkaError):
                    errors.append(result)
                else:
                    matches.update(result)
    _print(sorted(matches), style, "would be removed" if dry_run else "removed")
    fail_on_errors(_distinct(errors))
    names = ", ".join(_unmatched_names(filters, matches))
    if names or not matches:
        cause = "there are no such entries" + (f" for {names}" if names else "")
        raise CommandFailed(f"{cause} -> list all entries: blumfeld acl list", EXIT_NOT_FOUND)


def _unmatched_names(filters: Sequence[AclFilter], matches: set[Acl]) -> list[str]:
    """A misspelt principal or resource keeps its permissions, even if the command has removed those of others."""
    by_name: dict[tuple[str | None, str | None], list[Acl]] = {}
    for acl in matches:
        for key in product((acl.principal, None), (acl.resource_name, None)):
            by_name.setdefault(key, []).append(acl)

    def is_used(wanted: AclFilter) -> bool:
        name = None if wanted.pattern_type is PatternType.MATCH else wanted.resource_name
        return any(map(wanted.matches, by_name.get((wanted.principal, name), ())))

    used = list(filter(is_used, filters))

    def names(some: Sequence[AclFilter]) -> set[str]:
        return {name for each in some for name in (each.principal, each.resource_name, each.host) if name is not None}

    return sorted(map(one_line, names(filters) - names(used)))


def _print(entries: Sequence[Acl], style: str, action: str = "") -> None:
    if style == "json":
        echo(as_json([entry_as_json(acl) for acl in entries]))
    elif style == "kafka":
        echo(_kafka_format(entries), nl=bool(entries))
    elif entries:
        echo(table(("PRINCIPAL", "PERMISSION", "OPERATION", "RESOURCE", "PATTERN", "NAME", "HOST"), map(_row, entries)))
        if action:
            echo(f"{count(len(entries), 'entry', 'entries')} {action}")


def _row(acl: Acl) -> tuple[str, ...]:
    return (
        acl.principal,
        acl.permission.name,
        acl.operation.name,
        acl.resource_type.name,
        acl.pattern_type.name,
        acl.resource_name,
        acl.host,
    )


def _kafka_format(entries: Sequence[Acl]) -> str:
    """Format the entries like kafka-acls.sh."""
    lines = []
    for (resource_type, name, pattern), acls in groupby(sorted(entries), key=pattern_of):
        resource = f"resourceType={resource_type.name}, name={one_line(name)}, patternType={pattern.name}"
        lines.append(f"Current ACLs for resource `ResourcePattern({resource})`:")
        lines += [
            f"\t(principal={one_line(acl.principal)}, host={one_line(acl.host)}, operation={acl.operation.name}, "
            f"permissionType={acl.permission.name})"
            for acl in acls
        ]
        lines.append("")
    return "\n".join(lines)


def _distinct(errors: Iterable[KafkaError]) -> list[KafkaError]:
    """Deduplicate errors by text, so that one cause is not reported for every entry."""
    return list({str(error): error for error in errors}.values())
