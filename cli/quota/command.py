"""`blumfeld quota`: set, list."""

from typing import Any

import click

from cli import failures
from cli.options import HELP_OPTIONS, Target, format_option, stacked, target_options

#: The options that select a quota entity. They match those of Kafka's tool.
_entity_options = stacked(
    click.option("--user", "user", metavar="NAME", help="A user; with --client-id, only that client of the user."),
    click.option("--user-defaults", is_flag=True, help="All users without a quota of their own."),
    click.option("--client-id", "--client", "client_id", metavar="ID", help="Clients with this client.id."),
    click.option("--client-defaults", is_flag=True, help="All client ids without a quota of their own."),
    click.option("--ip", metavar="ADDRESS", help="An address, for connection_creation_rate."),
    click.option("--ip-defaults", is_flag=True, help="All addresses without a quota of their own."),
)


def _entity(
    user: str | None,
    user_defaults: bool,
    client_id: str | None,
    client_defaults: bool,
    ip: str | None,
    ip_defaults: bool,
) -> dict[str, str | None]:
    """Return the entity in the form that `Admin` takes, where a name of None selects the default quota."""
    entity: dict[str, str | None] = {}
    for kind, name, is_default in (
        ("user", user, user_defaults),
        ("client-id", client_id, client_defaults),
        ("ip", ip, ip_defaults),
    ):
        if name is not None and is_default:
            raise click.UsageError(f"{name} and the default are different quotas; set them separately")
        if name is not None or is_default:
            entity[kind] = name
    if "ip" in entity and len(entity) > 1:
        raise click.UsageError("an address quota cannot be combined with a user or client id")
    return entity


@click.group(context_settings=HELP_OPTIONS)
def quota() -> None:
    """Limit the resources that users, clients and addresses may use.

    \b
      producer_byte_rate         bytes per second written to each broker
      consumer_byte_rate         bytes per second read from each broker
      request_percentage         percent of one CPU's time
      controller_mutation_rate   partitions created and deleted per second
      connection_creation_rate   connections per second from one address
    """


@quota.command("set")
@click.argument("limits", nargs=-1, metavar="[NAME=VALUE]...")
@click.option("--unset", "removals", multiple=True, metavar="NAME", help="Remove a limit; may be repeated.")
@_entity_options
@click.option("--dry-run", is_flag=True, help="Validate the change without applying it.")
@target_options
def set_quota(limits: tuple[str, ...], removals: tuple[str, ...], dry_run: bool, target: Target, **entity: Any) -> None:
    """Set or remove limits, keeping all others. For byte rates, 10M is 10,000,000 and 10Mi is 10,485,760.

    \b
      blumfeld quota set producer_byte_rate=1M consumer_byte_rate=5M --user alice
      blumfeld quota set request_percentage=50 --user-defaults
      blumfeld quota set --unset producer_byte_rate --user alice
    """
    from cli.quota import run

    selected = _entity(**entity)
    if not selected:
        raise click.UsageError("specify an entity: --user alice, --client-id app, --ip 10.0.0.1 or one of the defaults")
    changes = run.parse_limits(limits, removals)
    if not changes:
        raise click.UsageError("nothing to change: give NAME=VALUE or --unset NAME")
    failures.run(run.set_quota(target, selected, changes, dry_run=dry_run))


@quota.command("list")
@_entity_options
@format_option("table", "json")
@target_options
def list_quotas(style: str, target: Target, **entity: Any) -> None:
    """List quotas: all of them, or those of one user, client id or address.

    \b
      blumfeld quota list
      blumfeld quota list --user alice
    """
    from cli.quota import run

    failures.run(run.list_quotas(target, _entity(**entity), style))
