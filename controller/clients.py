"""Cache the results of each client's commands, so that a retried command is applied only once. No I/O.

The table is part of the replicated state, so every controller evicts the same client at the same command. With each
command, a client sends `settled_below`: it will not retry any command with a lower sequence number. The results of
these *settled* commands are dropped, and a settled command that arrives late is not applied. Source: the Raft
dissertation, section 6.3.
"""

from cluster.ids import Uuid
from cluster.metadata.commands import CLIENT_WINDOW
from cluster.metadata.snapshot import ClientSnapshot, SettledResult
from cluster.structures.bounded_dicts import evict_oldest

#: Maximum number of clients in the table. The least recently active client is evicted first.
CLIENTS_MAX = 1000


class _Client:
    __slots__ = ("results", "settled_below")

    def __init__(self, settled_below: int, results: dict[int, bytes]) -> None:
        self.settled_below = settled_below
        #: Encoded results by sequence number. There are at most CLIENT_WINDOW.
        self.results = results


class ClientTable:
    """The results of the most recent commands of the most recently active clients."""

    def __init__(self) -> None:
        #: Ordered from least to most recently active.
        self._clients: dict[Uuid, _Client] = {}

    def find(self, client: Uuid, sequence: int) -> bytes | None:
        """Return the cached result of a command that was already applied and is not settled, otherwise None."""
        state = self._clients.get(client)
        return None if state is None else state.results.get(sequence)

    def is_settled(self, client: Uuid, sequence: int) -> bool:
        """Return whether the client has stopped waiting for the command, which then must not be applied."""
        state = self._clients.get(client)
        return state is not None and sequence < state.settled_below

    def touch(self, client: Uuid, sequence: int, settled_below: int) -> None:
        """Mark the client as recently active, and drop the results that it has settled."""
        state = self._clients.pop(client, None) or _Client(0, {})
        self._clients[client] = state
        # Enforce the window even if the client exceeds it.
        floor = max(state.settled_below, settled_below, sequence - CLIENT_WINDOW + 1)
        if floor > state.settled_below:
            state.settled_below = floor
            state.results = {number: result for number, result in state.results.items() if number >= floor}
        if len(self._clients) > CLIENTS_MAX:
            evict_oldest(self._clients)

    def store(self, client: Uuid, sequence: int, result: bytes) -> None:
        """Cache the result of a command. `touch` must have been called for it."""
        self._clients[client].results[sequence] = result

    def snapshot(self) -> tuple[ClientSnapshot, ...]:
        return tuple(
            ClientSnapshot(
                client=client,
                settled_below=state.settled_below,
                results=tuple(
                    SettledResult(sequence=sequence, result=state.results[sequence])
                    for sequence in sorted(state.results)
                ),
            )
            for client, state in self._clients.items()
        )

    @classmethod
    def from_snapshot(cls, clients: tuple[ClientSnapshot, ...]) -> "ClientTable":
        """Build a table from a snapshot. Raises ValueError if a client appears twice or there are too many."""
        table = cls()
        for client in clients:
            results = {item.sequence: item.result for item in client.results}
            table._clients[client.client] = _Client(client.settled_below, results)
        if len(table._clients) < len(clients) or len(clients) > CLIENTS_MAX:
            raise ValueError("the snapshot has a duplicate client or too many clients")
        return table
