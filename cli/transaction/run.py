"""Implements the `transaction` commands. Imported only when one of them runs."""

import sys
from collections.abc import Sequence

from cli.connection import open_admin
from cli.failures import EXIT_UNHEALTHY, fail_on_errors
from cli.options import Target
from cli.output import as_json
from cli.terminal import echo
from cli.transaction import view
from client.admin.admin import Admin
from client.admin.health import offline_coordinators_warning
from client.admin.transactions import TransactionDescription
from cluster.diagnostics.printable import one_line
from cluster.errors import KafkaError
from cluster.host.clock import SystemClock
from cluster.ids import TopicPartition
from cluster.metadata.topic_names import TRANSACTION_STATE
from tools.changes import transactions as changes


async def list_transactions(
    target: Target, states: Sequence[str], open_ms: int | None, pattern: str | None, style: str
) -> None:
    async with open_admin(target) as admin:
        transactions = await admin.list_transactions(states=states, min_duration_ms=open_ms, pattern=pattern)
        warning = await offline_coordinators_warning(admin, TRANSACTION_STATE)
        warning = warning or await changes.hidden_transactions_warning(admin)
    if warning:
        echo(f"warning: {warning}", err=True)
    if style == "json":
        echo(view.list_json(transactions))
    elif style == "kafka":
        for each in transactions:
            echo(one_line(each.transactional_id))
    elif transactions:
        echo(view.format_list(transactions))
    elif warning or states or pattern is not None or open_ms is not None:
        echo("no such transactions", err=True)
    else:
        echo(
            "no transactions yet -> create one: echo hello | blumfeld produce orders --transactional-id first", err=True
        )


async def describe(target: Target, names: Sequence[str], style: str) -> None:
    async with open_admin(target) as admin:
        transactions, errors = await _describe_all(admin, names)
    if style == "json":
        echo(as_json([view.transaction_json(each) for each in transactions]))
    else:
        wall_ms = SystemClock().wall_ms()
        echo("\n\n".join(view.format_description(each, wall_ms) for each in transactions), nl=bool(transactions))
    fail_on_errors(errors)


async def abort(target: Target, names: Sequence[str]) -> None:
    async with open_admin(target) as admin:
        transactions, errors = await _describe_all(admin, names)
        for each in transactions:
            try:
                echo(await changes.abort(admin, each))
            except KafkaError as error:
                errors.append(error)
    fail_on_errors(errors)


async def abort_hanging(target: Target, topic: str, partition: int, start_offset: int) -> None:
    async with open_admin(target) as admin:
        await admin.abort_transaction(TopicPartition(topic, partition), start_offset)
    echo(f"aborted in {topic}/{partition}")


async def hanging(target: Target, topics: Sequence[str], silent_ms: int, style: str) -> None:
    async with open_admin(target) as admin:
        transactions = await admin.find_hanging_transactions(topics or None, min_duration_ms=silent_ms)
    wall_ms = SystemClock().wall_ms()
    if style == "json":
        echo(view.hanging_json(transactions))
    elif transactions:
        echo(view.format_hanging(transactions, wall_ms))
    else:
        echo("none", err=True)
    if transactions:
        sys.exit(EXIT_UNHEALTHY)


async def _describe_all(admin: Admin, names: Sequence[str]) -> tuple[list[TransactionDescription], list[KafkaError]]:
    results = (await admin.describe_transactions(names)).values()
    transactions = [each for each in results if isinstance(each, TransactionDescription)]
    return transactions, [each for each in results if isinstance(each, KafkaError)]
