"""`blumfeld acl`: add, list, remove, check, denials."""

from collections.abc import Callable
from typing import Any, Final, TypeVar

import click

from cli import failures
from cli.options import HELP_OPTIONS, Target, format_option, stacked, target_options

F = TypeVar("F", bound=Callable[..., Any])

_RESOURCES: Final = stacked(
    click.option("--topic", "topics", multiple=True, metavar="NAME", help="A topic; '*' for all. May be repeated."),
    click.option("--group", "groups", multiple=True, metavar="NAME", help="A consumer group; '*' for all."),
    click.option("--transactional-id", "transactional_ids", multiple=True, metavar="ID", help="A transactional id."),
    click.option("--cluster", is_flag=True, help="The cluster itself."),
    click.option("--delegation-token", "tokens", multiple=True, metavar="ID", help="A delegation token."),
    click.option("--user-principal", "users", multiple=True, metavar="USER", help="A user's delegation tokens."),
)


def _pattern(*choices: str, help: str) -> Callable[[F], F]:
    return click.option(
        "--resource-pattern-type", "pattern", type=click.Choice(choices, case_sensitive=False), help=help
    )


def _filter_pattern(default: str) -> Callable[[F], F]:
    meaning = f"match: also prefixed and '*' entries that cover the names.  [default: {default}]"
    return _pattern("any", "match", "literal", "prefixed", help=meaning)


_OPERATION: Final = click.option(
    "--operation",
    "operations",
    multiple=True,
    metavar="NAME",
    help="read, write, describe, ..., all. May be repeated.",
)
_PRODUCER: Final = click.option("--producer", is_flag=True, help="The operations needed to write to --topic.")
_CONSUMER: Final = click.option("--consumer", is_flag=True, help="The operations needed to read --topic as --group.")


@click.group(context_settings=HELP_OPTIONS)
def acl() -> None:
    """Manage access control lists (ACLs).

    If the cluster has an authorizer, an operation needs an entry that allows it, except for super users. A deny entry
    overrides any allow entry.
    """


@acl.command()
@click.option("--allow-principal", "allowed", multiple=True, metavar="USER", help="Allow this user; '*' for all.")
@click.option("--deny-principal", "denied", multiple=True, metavar="USER", help="Deny this user; overrides allow.")
@_PRODUCER
@_CONSUMER
@_OPERATION
@_RESOURCES
@_pattern("literal", "prefixed", help="prefixed: treat the names as prefixes.  [default: literal]")
@click.option("--allow-host", "allowed_hosts", multiple=True, metavar="ADDRESS", help="Allow only from this address.")
@click.option("--deny-host", "denied_hosts", multiple=True, metavar="ADDRESS", help="Deny only from this address.")
@click.option("--idempotent", is_flag=True, hidden=True, help="With --producer, for Kafka before 3.0.")
@format_option("table", "json", "kafka")
@target_options
def add(style: str, target: Target, **options: Any) -> None:
    """Add entries. They need --operation, --producer or --consumer.

    \b
      blumfeld acl add --allow-principal alice --producer --topic orders
      blumfeld acl add --allow-principal bob --consumer --topic orders --group billing
      blumfeld acl add --allow-principal carol --operation describe --topic tmp- --resource-pattern-type prefixed
      blumfeld acl add --deny-principal '*' --deny-host 10.0.0.0/8 --operation delete --topic '*'
    """
    from cli.acl import run
    from tools.security.acl_rules import RuleError, new_entries

    with failures.usage_errors(RuleError):
        entries = new_entries(run.rules(**options))
    if not (options["operations"] or options["producer"] or options["consumer"]):
        # Differs from Kafka, where a forgotten option grants everything.
        raise click.UsageError(
            "specify what the entries cover: --producer, --consumer, --operation read or --operation all"
        )
    failures.run(run.add(target, entries, style))


@acl.command("list")
@click.option("--principal", "principals", multiple=True, metavar="USER", help="Only entries for this user.")
@_OPERATION
@_RESOURCES
@_filter_pattern("any")
@format_option("table", "json", "kafka")
@target_options
def list_entries(style: str, target: Target, **options: Any) -> None:
    """List entries: all of them, or those that match the options.

    \b
      blumfeld acl list
      blumfeld acl list --principal alice
      blumfeld acl list --topic orders --resource-pattern-type match        all entries that affect this topic
    """
    from cli.acl import run
    from tools.security.acl_rules import RuleError, build_filters

    with failures.usage_errors(RuleError):
        filters = build_filters(run.rules(**options))
    failures.run(run.list_entries(target, filters, style))


@acl.command()
@click.option("--principal", "principals", multiple=True, metavar="USER", help="Entries for this user.")
@click.option("--allow-principal", "allowed", multiple=True, metavar="USER", help="This user's allow entries.")
@click.option("--deny-principal", "denied", multiple=True, metavar="USER", help="This user's deny entries.")
@_PRODUCER
@_CONSUMER
@_OPERATION
@_RESOURCES
@_filter_pattern("literal for a named resource, else any")
@click.option(
    "--allow-host", "allowed_hosts", multiple=True, metavar="ADDRESS", help="With --allow-principal: only this host."
)
@click.option(
    "--deny-host", "denied_hosts", multiple=True, metavar="ADDRESS", help="With --deny-principal: only this host."
)
@click.option("--dry-run", is_flag=True, help="List the matching entries without removing them.")
@click.option("--force", is_flag=True, hidden=True, expose_value=False, help="Ignored: there is no prompt.")
@format_option("table", "json", "kafka")
@target_options
def remove(dry_run: bool, style: str, target: Target, **options: Any) -> None:
    """Remove the entries that match the options. An omitted option matches any value.

    \b
      blumfeld acl remove --allow-principal alice --producer --topic orders
      blumfeld acl remove --principal bob        all entries for bob
    """
    from cli.acl import run
    from tools.security.acl_rules import RuleError, removal_filters

    with failures.usage_errors(RuleError):
        filters = removal_filters(run.rules(**options))
    failures.run(run.remove(target, filters, style, dry_run=dry_run))


@acl.command()
@click.argument("user")
@_PRODUCER
@_CONSUMER
@_OPERATION
@_RESOURCES
@click.option(
    "--host", default="", metavar="ADDRESS", help="The client's address; without it, no entry for a host applies."
)
@format_option("table", "json")
@target_options
def check(user: str, host: str, style: str, target: Target, **options: Any) -> None:
    """Ask a broker whether USER may do something, and which entry decides that. Exit with 4 if anything is denied.

    Without --operation, --producer or --consumer, every operation on the resources is checked.

    \b
      blumfeld acl check alice --producer --topic orders
      blumfeld acl check bob --operation read --group billing --host 10.0.0.7
    """
    from cli.acl import checks, run
    from tools.security.acl_rules import RuleError, accesses

    with failures.usage_errors(RuleError):
        wanted = accesses(run.rules(pattern=None, **options), user, host)
    failures.run(checks.check(target, wanted, style))


@acl.command()
@click.option("--principal", "principals", multiple=True, metavar="USER", help="Only the denials of this user.")
@format_option("table", "json")
@target_options
def denials(principals: tuple[str, ...], style: str, target: Target) -> None:
    """List what the brokers have denied recently, each with the command that would allow it."""
    from cli.acl import checks

    failures.run(checks.denials(target, principals, style))
