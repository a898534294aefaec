"""Replicas of one partition on real logs, connected by real sessions whose frames the test delivers."""

from pathlib import Path
from types import SimpleNamespace

from broker.log.config import LogConfig
from broker.log.deletion.policy import scratch_policy
from broker.log.files import FileCache
from broker.quotas.backpressure import Backpressure
from broker.quotas.token_bucket import TokenBucket
from broker.replication.config import ReplicationConfig
from broker.replication.follower_session import FollowerSession
from broker.replication.leader_session import LeaderSession, SessionLimits
from broker.replication.partition import Partition
from cluster.errors import ErrorCode
from cluster.host.disk import HostDisk
from cluster.ids import TopicIdPartition, TopicPartition, Uuid
from cluster.metadata.image import PartitionImage
from cluster.records.record import NewRecord, build_batch
from cluster.seams import Buffer
from tests.fakes.clocks import ManualClock, ManualTimer
from tests.unit.broker import unprotected
from tests.unit.broker.log.logs import create_log

TOPIC_ID = Uuid(b"t" * 16)
WALL_MS = 1_700_000_000_000


def image(leader: int, leader_epoch: int, isr: tuple[int, ...] = (1, 2, 3), partition_epoch: int = 0) -> PartitionImage:
    return PartitionImage(
        replicas=(1, 2, 3), isr=isr, leader=leader, leader_epoch=leader_epoch, partition_epoch=partition_epoch
    )


def records(*values: str) -> bytearray:
    return build_batch([NewRecord(key=None, value=value.encode(), timestamp=WALL_MS) for value in values])


def replica(
    directory: Path,
    broker_id: int,
    *,
    min_insync_replicas: int = 1,
    group_commit: bool = False,
    replica_lag_time_max_ms: int = 1000,
    log_config: LogConfig | None = None,
    disk: HostDisk | None = None,
    topic: str = "t",
) -> Partition:
    """Return a new, empty replica on `disk`, or on its own disk below `directory`."""
    path = directory / f"broker-{broker_id}"
    path.mkdir(parents=True, exist_ok=True)
    log = create_log(
        FileCache(disk or HostDisk(str(path)), scratch_policy()),
        TopicPartition(topic, 0),
        TOPIC_ID,
        log_config or LogConfig(),
    )
    return unprotected.partition(
        topic=topic,
        topic_id=TOPIC_ID,
        partition=0,
        broker_id=broker_id,
        log=log,
        config=ReplicationConfig(
            min_insync_replicas=min_insync_replicas,
            group_commit=group_commit,
            replica_lag_time_max_ms=replica_lag_time_max_ms,
        ),
    )


def content(partition: Partition) -> bytes:
    """Return every byte of the log."""
    log = partition.log
    data = b""
    offset = log.log_start_offset
    while offset < log.log_end_offset:
        piece = log.read(offset, 1 << 20)
        data += piece.data
        offset = piece.next_offset
    return data


class Stream:
    """The two sessions between a leader and one follower. `pump` delivers the frames of the sessions that were
    woken.
    """

    def __init__(
        self,
        leader: Partition,
        follower: Partition,
        *,
        leader_id: int,
        follower_id: int,
        in_flight_bytes: int = 1 << 20,
    ) -> None:
        self.now_ms = 0
        self.leader_awake = self.follower_awake = True
        #: The wake-ups that the leader's session requested.
        self.wakes: list[str] = []
        #: The token buckets that throttle a lagging follower, and the delays that the leader requested.
        self.throttles: tuple[TokenBucket, ...] = ()
        self.pauses_ms: list[float] = []
        self.timers = ManualClock()
        self.failures: list[OSError] = []
        self.retries: list[TopicIdPartition] = []
        self.bad_batches: list[tuple[Partition, ErrorCode]] = []
        self.unsynced: list[Partition] = []
        self.follower = follower
        self.leaders = [leader]
        self.leader_session = LeaderSession(
            broker_id=follower_id,
            broker_epoch=100 + follower_id,
            limits=SessionLimits(frame_bytes=1 << 16, in_flight_bytes=in_flight_bytes),
            replicas=SimpleNamespace(
                find=lambda key: next((each for each in self.leaders if each.key == key), None),
                throttles=lambda topic, partition, follower: self.throttles,
                on_storage_error=self.failures.append,
            ),
            sender=SimpleNamespace(
                wake=lambda: self._wake_leader("now"),
                wake_later=lambda: self._wake_leader("later"),
                wake_for_high_watermark=lambda: self._wake_leader("later"),
            ),
            clock=SimpleNamespace(call_later_ms=self._pause),
        )
        self.follower_session = FollowerSession(
            leader_id=leader_id,
            broker_id=follower_id,
            broker_epoch=100 + follower_id,
            link=SimpleNamespace(
                wake=self._wake_follower,
                request_sync=self.unsynced.append,
                retry_later=self.retries.append,
                retry_after=lambda key, job: self.retries.append(key),
                on_bad_batches=lambda partition, error: self.bad_batches.append((partition, error.code)),
                on_damage=lambda error: None,
            ),
            clock=ManualClock(),
            backpressure=Backpressure(),
            is_disk_full=False,
        )

    def follow(self) -> "Stream":
        self.follower_session.follow(self.follower)
        return self

    def to_leader(self) -> bool:
        """Deliver one frame from the follower. Return whether there was a frame."""
        if self.follower.has_unsynced_missed_records:
            self.follower.log.mark_flushed(self.follower.log.flush_plan())
            self.follower_session.on_synced([self.follower])
        frame = self.follower_session.next_frame()
        if frame is None:
            return False
        self.leader_session.receive(frame, self.now_ms)
        return True

    def to_follower(self) -> bool:
        """Deliver one frame from the leader. Return whether there was a frame."""
        frame = self.leader_frame()
        if frame is None:
            return False
        self.follower_session.on_frame(frame)
        return True

    def leader_frame(self) -> bytes | None:
        """Return the leader's next frame as contiguous bytes, or None."""
        pieces = self.leader_session.next_frame(self.now_ms)
        if pieces is None or isinstance(pieces, bytes):
            return pieces
        return b"".join(piece if isinstance(piece, Buffer) else piece.read(len(piece)) for piece in pieces)

    def pump(self) -> None:
        """Deliver frames until both sides are idle."""
        for _ in range(10_000):
            if not (self.leader_awake or self.follower_awake):
                return
            if self.follower_awake:
                self.follower_awake = self.to_leader()
            if self.leader_awake:
                self.leader_awake = self.to_follower()
        raise AssertionError("the two sides never fall silent")

    def _pause(self, pause_ms: float, on_end) -> ManualTimer:
        self.pauses_ms.append(pause_ms)
        return self.timers.call_later_ms(pause_ms, on_end)

    def _wake_leader(self, when: str) -> None:
        self.wakes.append(when)
        self.leader_awake = True

    def _wake_follower(self) -> None:
        self.follower_awake = True


def leader(directory: Path, *, min_insync_replicas: int = 1, isr: tuple[int, ...] = (1, 2, 3)) -> Partition:
    partition = replica(directory, 1, min_insync_replicas=min_insync_replicas)
    partition.on_image(image(1, 4, isr), now_ms=0)
    return partition
