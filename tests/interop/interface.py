"""The interface of a test client: create a topic, write records, and read whole topics without a group."""

from abc import ABC, abstractmethod
from collections.abc import Sequence
from copy import copy
from typing import Self

from tests.e2e.security.logins import MECHANISMS, Login
from tests.interop.corpus import CODECS, PARTITION_COUNT, Fetched, Record, partition_of

REPLICATION_FACTOR = 3
#: The timeout for one request.
TIMEOUT_S = 30


class Client(ABC):
    """A writer and a reader. Each method opens its own connections and closes them; any failure is an exception."""

    name: str
    #: The compression codecs that its producer supports.
    codecs: Sequence[str] = CODECS
    #: Partitions of the topic that it writes.
    partition_count = PARTITION_COUNT
    #: Whether its producer sends the timestamps that it is given.
    sets_timestamps = True
    #: The authentication mechanisms that it supports.
    mechanisms: Sequence[str] = MECHANISMS
    #: Its credentials, or None for a cluster without authentication.
    login: Login | None = None

    def logged_in(self, login: Login) -> Self:
        """Return a copy of this client that uses `login`."""
        client = copy(self)
        client.login = login
        return client

    def missing(self) -> str | None:
        """Return the reason why this client cannot run on this machine, or None."""
        return None

    def partition_of(self, acks: str, codec: str) -> int:
        """Return the partition for records with these settings."""
        return partition_of(acks, codec)

    def can_write(self, record: Record) -> bool:
        """Return whether the client can send such a record."""
        return True

    def can_read(self, partition: int) -> bool:
        """Whether `read` covers this partition of any topic."""
        return True

    @abstractmethod
    def create_topic(self, bootstrap: str, topic: str) -> None:
        """Make a topic of `partition_count` partitions with REPLICATION_FACTOR replicas."""

    @abstractmethod
    def write(self, bootstrap: str, topic: str, records: Sequence[Record]) -> None:
        """Write `records` in order, with one producer for each run of equal (acks, codec)."""

    @abstractmethod
    def read(self, bootstrap: str, topics: Sequence[str]) -> list[Fetched]:
        """Read all records of `topics`, each partition in offset order."""
