"""How long nodes wait for each other. Proof of a failure acts at once, and silence waits for the lease.

A timeout that gives up on a node or a connection follows from the lease, here. Any other timeout only starts a further
attempt, and cancels no lookup and no handshake. docs/internals.md has the table.
"""

from typing import Final, NamedTuple

#: After this long without a response, a caller tries again, or asks another node too.
ATTEMPT_MS: Final = 1000
#: The interval of pings on an idle connection.
PING_MS: Final = 500
#: Within this time the controllers replace a silent active controller, and a replaced one steps down.
ELECTION_MS: Final = 2000
#: The nodes of a healthy cluster start or stop within this time of each other. A shorter wait for them is no warning.
START_MS: Final = 30_000


class Timeouts(NamedTuple):
    #: broker.session.timeout.ms
    lease_ms: int

    @property
    def silence_ms(self) -> int:
        """A node closes a connection that is silent for this long, so an earlier close suggests that it has died."""
        return max(self.lease_ms, ELECTION_MS)

    @property
    def overdue_ms(self) -> int:
        """The controllers count as silent once a heartbeat response is this late."""
        return self.silence_ms - PING_MS

    @property
    def fencing_ms(self) -> int:
        """A dead broker is fenced within this time, even if the active controller has died with it."""
        return self.lease_ms + ELECTION_MS + ATTEMPT_MS

    @property
    def progress_ms(self) -> int:
        """How long a live node may take for a handshake, for its next metadata, or for its next record."""
        return max(self.fencing_ms, 15_000)


#: Those of a local cluster. A node passes its own to each part.
DEFAULT_TIMEOUTS: Final = Timeouts(2000)
