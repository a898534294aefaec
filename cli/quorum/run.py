"""Implements the `quorum` commands. Imported only when one of them runs."""

from cli.connection import open_admin
from cli.options import Target
from cli.output import as_json, count, table
from cli.terminal import echo
from client.admin.health import controller_state
from client.admin.quorum import QuorumDescription, Voter
from cluster.diagnostics.outage import majority


async def status(target: Target, style: str) -> None:
    async with open_admin(target) as admin:
        quorum = await admin.describe_quorum()
    if style == "json":
        voters, observers = ([_as_dict(each, quorum) for each in group] for group in (quorum.voters, quorum.observers))
        echo(as_json({"leader": quorum.leader_id, "epoch": quorum.epoch, "voters": voters, "observers": observers}))
        return
    rows = [
        (str(each.node_id), role, str(each.endpoint or "-"), controller_state(each, quorum), _text(each.lag))
        for role, group in (("voter", quorum.voters), ("observer", quorum.observers))
        for each in group
    ]
    echo(f"{describe_size(quorum)}; controller {quorum.leader_id} is active in epoch {quorum.epoch}")
    echo(table(("NODE", "ROLE", "ADDRESS", "STATE", "LAG"), rows))


async def add(target: Target, controller: int, listener: str | None) -> None:
    async with open_admin(target) as admin:
        quorum = await admin.describe_quorum()
        if all(each.node_id != controller for each in (*quorum.voters, *quorum.observers)):
            echo(f"waiting for controller {controller} to connect", err=True)
        await admin.add_voter(controller, listener=listener, timeout_ms=target.timeout_ms)
        echo(f"added controller {controller}: {describe_size(await admin.describe_quorum())}")


async def remove(target: Target, controller: int) -> None:
    async with open_admin(target) as admin:
        await admin.remove_voter(controller, timeout_ms=target.timeout_ms)
        echo(f"removed controller {controller}: {describe_size(await admin.describe_quorum())}")


def describe_size(quorum: QuorumDescription) -> str:
    """Say how many voters there are, and how many of them the quorum needs."""
    size = len(quorum.voters)
    needed = majority(size)
    return f"{count(size, 'voter')}, of which {needed} must run"


def _text(number: int | None) -> str:
    return "-" if number is None else str(number)


def _as_dict(voter: Voter, quorum: QuorumDescription) -> dict[str, object]:
    address = voter.endpoint and str(voter.endpoint)
    return {"id": voter.node_id, "address": address, "state": controller_state(voter, quorum), "lag": voter.lag}
