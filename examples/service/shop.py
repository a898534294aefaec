"""What the service and its workers share: the order, and a database in a file."""

import os
import sqlite3
from contextlib import closing

from pydantic import BaseModel

from blumfeld import RetryLater


class Order(BaseModel):
    id: int
    customer: str
    cents: int


def insert(table: str, orders: list[Order]) -> None:
    """Write all orders or none. An order that is delivered again changes nothing."""
    try:
        with closing(sqlite3.connect(os.environ.get("DATABASE", "shop.db"))) as database, database:
            database.execute(f"CREATE TABLE IF NOT EXISTS {table} (id PRIMARY KEY, customer, cents)")
            rows = [(order.id, order.customer, order.cents) for order in orders]
            database.executemany(f"INSERT OR IGNORE INTO {table} VALUES (?, ?, ?)", rows)
    except sqlite3.OperationalError as error:
        raise RetryLater(f"the database is down: {error}") from error
