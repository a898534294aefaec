"""The share sessions of a broker, and the share partitions that they use.

A session belongs to one member of one group. It remembers the member's partitions, and orders its requests by an epoch.
It ends when the member closes it or its connection breaks, which releases the member's records. Source: KIP-932.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from functools import partial
from typing import Final

from broker.replication.lookup import ReplicaLookup
from broker.replication.partition import Partition
from broker.requests.responses import CloseCallbacks
from broker.share.partition import SharePartition, ShareServices
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicIdPartition
from cluster.wire.messages.share_fetch import CLOSE_EPOCH, OPEN_EPOCH, next_session_epoch

#: Maximum number of unknown partitions per session. Some are allowed because this broker's metadata may lag.
_UNKNOWN_PARTITIONS_MAX: Final = 256


@dataclass(slots=True)
class SessionPartition:
    #: None until the first fetch, and while this broker does not lead the partition.
    share: SharePartition | None = None
    #: The error that the member was last told.
    reported_error: ErrorCode = ErrorCode.NONE


@dataclass(slots=True, eq=False)
class ShareSession:
    group_id: str
    member_id: str
    #: The callbacks of the connection that opened the session.
    close_callbacks: CloseCallbacks
    #: The epoch of the next request.
    epoch: int = next_session_epoch(OPEN_EPOCH)
    partitions: dict[TopicIdPartition, SessionPartition] = field(default_factory=dict)
    #: Makes the session's waiting fetch respond now. None if no fetch is waiting.
    stop_fetch: Callable[[], None] | None = None


class ShareSessions:
    """The methods raise KafkaError with the error code for the member."""

    def __init__(self, *, replicas: ReplicaLookup, services: ShareServices, sessions_max: int) -> None:
        self._replicas = replicas
        self._services = services
        self._sessions_max = sessions_max
        self._sessions: dict[tuple[str, str], ShareSession] = {}
        #: The share partitions by group. No mapping is empty.
        self._partitions: dict[str, dict[TopicIdPartition, SharePartition]] = {}

    # Sessions.

    def open(self, group_id: str, member_id: str, close_callbacks: CloseCallbacks) -> ShareSession:
        """Open a session, in place of any that the member has. As in Kafka, the member keeps its records."""
        old = self._sessions.get((group_id, member_id))
        if old is not None:
            self._remove(old)
        if len(self._sessions) >= self._sessions_max:
            raise KafkaError(
                ErrorCode.SHARE_SESSION_LIMIT_REACHED,
                f"The broker has {self._sessions_max} share sessions (group.share.max.share.sessions).",
            )
        session = self._sessions[group_id, member_id] = ShareSession(group_id, member_id, close_callbacks)
        close_callbacks[session] = partial(self.close, session)
        return session

    def resume(self, group_id: str, member_id: str, epoch: int) -> ShareSession:
        """Return the session for its next request, or for the request that closes it."""
        session = self._sessions.get((group_id, member_id))
        if session is None:
            raise KafkaError(ErrorCode.SHARE_SESSION_NOT_FOUND, "The share session was not found.")
        if epoch not in (session.epoch, CLOSE_EPOCH):
            raise KafkaError(ErrorCode.INVALID_SHARE_SESSION_EPOCH, f"The share session expects epoch {session.epoch}.")
        session.epoch = next_session_epoch(session.epoch)
        if session.stop_fetch is not None:
            # Responses are sent in order, so a waiting fetch would delay the response to this request.
            session.stop_fetch()
        return session

    def update(
        self, session: ShareSession, added: Iterable[TopicIdPartition], forgotten: Iterable[TopicIdPartition]
    ) -> None:
        """Change the session's partitions. It is closed if too many of them are unknown."""
        image = self._services.images.image
        new = [key for key in added if key not in session.partitions]
        if new and sum(image.partition(*key) is None for key in (*session.partitions, *new)) > _UNKNOWN_PARTITIONS_MAX:
            self.close(session)
            raise KafkaError(
                ErrorCode.SHARE_SESSION_LIMIT_REACHED,
                f"The session has more than {_UNKNOWN_PARTITIONS_MAX} unknown partitions.",
            )
        for key in new:
            session.partitions[key] = SessionPartition()
        for key in forgotten:
            if key in session.partitions:
                _detach(session.partitions.pop(key))

    def close(self, session: ShareSession) -> list[SharePartition]:
        """End the session and release its member's records. Return the share partitions of its group."""
        if session.stop_fetch is not None:
            session.stop_fetch()
        partitions = list(self._partitions.get(session.group_id, {}).values())
        for share in partitions:
            share.release_member(session.member_id)
        self._remove(session)
        return partitions

    def _remove(self, session: ShareSession) -> None:
        if session.stop_fetch is not None:
            session.stop_fetch()
        del self._sessions[session.group_id, session.member_id]
        session.close_callbacks.pop(session, None)
        for entry in session.partitions.values():
            _detach(entry)

    # Share partitions.

    def led_partition(self, key: TopicIdPartition) -> Partition:
        partition = self._replicas.partition_by_id(*key)
        partition.leading()
        return partition

    def find(self, group_id: str, key: TopicIdPartition) -> SharePartition | None:
        return self._partitions.get(group_id, {}).get(key)

    def load(self, group_id: str, partition: Partition) -> SharePartition:
        """Start to load a share partition that `find` lacks. Without a session, it is dropped once it is idle."""
        share = SharePartition(group_id, partition, self._services, self._on_closed)
        self._partitions.setdefault(group_id, {})[partition.key] = share
        return share

    def attach(self, session: ShareSession, key: TopicIdPartition) -> SharePartition:
        """Return the share partition for one of the session's partitions, and start to load it if necessary."""
        entry = session.partitions[key]
        if entry.share is None or entry.share.error:
            entry.share = None
            share = self.find(session.group_id, key)
            if share is None:
                share = self.load(session.group_id, self.led_partition(key))
            else:
                share.verify_state()
            share.session_count += 1
            entry.share = share
        return entry.share

    def _on_closed(self, share: SharePartition) -> None:
        of_group = self._partitions[share.group_id]
        del of_group[share.partition.key]
        if not of_group:
            del self._partitions[share.group_id]


def _detach(entry: SessionPartition) -> None:
    share, entry.share = entry.share, None
    if share is not None:
        share.session_count -= 1
        share.close_if_unused()
