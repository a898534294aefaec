"""The timeouts and limits of the Raft quorum, and the constraints between them."""

from cluster.metadata.releases import CURRENT
from cluster.structures.value_class import value_class
from cluster.timeouts import ELECTION_MS


@value_class(frozen=True, slots=True, kw_only=True)
class RaftSettings:
    """Raft settings. The defaults suit a combined controller and broker on a busy machine.

    A crash of the leader is detected through its broken streams. The timeouts only determine how long a silent network
    partition goes unnoticed, and how much delay of a live leader is tolerated.
    """

    #: Whether an empty data directory means a new quorum. If False, this voter may have lost its disk, so it stays an
    #: observer until it has caught up with a leader.
    initial: bool = True
    #: The directory for Raft's files, relative to the disk's root.
    directory: str = "raft"
    #: The newest version of the state machine's rules, which this voter announces to its peers.
    rules: int = CURRENT.rules
    #: Whether this voter's file forbids unclean elections by default. That is announced too.
    refuses_unclean_elections: bool = False

    append_entries_period_ms: int = 100
    #: The interval of heartbeats while all peers have the whole log, if that is longer. They are much of the idle work.
    idle_period_ms: int = 250
    election_timeout_min_ms: int = ELECTION_MS // 2
    election_timeout_max_ms: int = ELECTION_MS
    #: Range of the random delay before the first election after startup.
    boot_election_min_ms: int = 50
    boot_election_max_ms: int = 200
    #: Maximum delay before a new quorum's first election, once a voter is connected to all others.
    bootstrap_election_max_ms: int = 20
    #: Range of the delay before an election after the leader's stream broke. It doubles with each failed attempt, up to
    #: the election timeout.
    fast_election_min_ms: int = 50
    fast_election_max_ms: int = 150
    #: For how long one sync may take before the peers treat this voter as failed.
    disk_timeout_ms: int = 10_000
    #: The same for a leader while a majority of the voters follows it and has far faster disks.
    slowest_disk_timeout_ms: int = 300

    #: Limits on uncommitted proposals in the log, and on proposals that are queued for it.
    in_flight_max: int = 256
    waiting_max: int = 4096
    command_bytes_max: int = 512 * 1024
    #: Maximum size of one AppendEntries message. It must exceed the size of any command.
    batch_bytes_max: int = 1024 * 1024
    #: Maximum number of AppendEntries messages or snapshot chunks sent to one peer at a time.
    batches_max: int = 4

    snapshot_entries: int = 5000
    snapshot_journal_bytes: int = 64 * 1024 * 1024
    #: Applied entries that are kept after a snapshot, so that a briefly disconnected peer needs no snapshot.
    retained_entries: int = 500
    snapshot_chunk_bytes: int = 256 * 1024
    snapshot_bytes_max: int = 1024 * 1024 * 1024
    #: How often a running voter verifies its journal and snapshot, and rewrites them from memory if they are damaged.
    scrub_interval_ms: int = 30_000

    redial_min_ms: int = 50
    redial_max_ms: int = 1000
    #: Maximum reconnect backoff for a peer whose incoming stream is open.
    redial_live_peer_max_ms: int = 100
    #: Limits on the unprocessed frames of a peer, at which its stream is not read. A slow sync does not reach them, or
    #: heartbeats would arrive faster than the rounds take them.
    inbox_frames_max: int = 1024
    inbox_bytes_max: int = 16 * 1024 * 1024
    #: No entries are queued for a peer above this queue size. At four times this size, the peer is disconnected.
    outbox_bytes_max: int = 8 * 1024 * 1024
    #: How long `stop` waits for another voter to take over the leadership.
    transfer_timeout_ms: int = 500

    def __post_init__(self) -> None:
        assert 3 * max(self.append_entries_period_ms, self.idle_period_ms) < self.election_timeout_min_ms
        assert self.election_timeout_min_ms < self.election_timeout_max_ms
        assert 0 < self.boot_election_min_ms <= self.boot_election_max_ms
        assert 0 < self.fast_election_min_ms <= self.fast_election_max_ms <= self.election_timeout_max_ms
        assert 0 < self.in_flight_max <= self.waiting_max
        assert 0 < self.command_bytes_max < self.batch_bytes_max
        assert self.snapshot_entries > 0
        assert self.retained_entries >= 0
        assert 0 < self.redial_min_ms <= self.redial_live_peer_max_ms <= self.redial_max_ms
