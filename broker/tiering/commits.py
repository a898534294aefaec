"""Has the controller commit changes of remote logs."""

from collections.abc import Sequence
from typing import Final

from broker.metadata.commands import Controller, submit_and_wait
from broker.replication.partition import Partition
from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.commands import AlterRemoteLogs, RemoteLogAlteration
from cluster.metadata.remote_log import Uploaded
from cluster.metadata.results import CommandFailed

TIMEOUT_MS: Final = 10_000
#: The partitions in one command.
_PARTITIONS_MAX: Final = 1000


def alteration(
    partition: Partition, start_offset: int, uploaded: Uploaded | None = None, sequence: int = 0
) -> RemoteLogAlteration:
    """Raises KafkaError unless this broker leads the partition."""
    return RemoteLogAlteration(
        topic_id=partition.topic_id,
        partition=partition.partition,
        leader_epoch=partition.leading().role.leader_epoch,
        start_offset=start_offset,
        uploaded=uploaded,
        sequence=sequence,
    )


def next_sequence(partition: Partition) -> int:
    remote = None if partition.image is None else partition.image.remote
    return 1 if remote is None else remote.sequence + 1


class Commits:
    def __init__(self, broker_id: int, controller: Controller) -> None:
        self._broker_id = broker_id
        self._controller = controller

    async def commit_all(
        self, items: Sequence[RemoteLogAlteration], timeout_ms: int = TIMEOUT_MS
    ) -> list[KafkaError | None]:
        """Return the error of each item. After REQUEST_TIMED_OUT, the change may still take effect."""
        errors: list[KafkaError | None] = []
        for start in range(0, len(items), _PARTITIONS_MAX):
            some = tuple(items[start : start + _PARTITIONS_MAX])
            epoch = self._controller.broker_epoch
            command = AlterRemoteLogs(broker_id=self._broker_id, broker_epoch=epoch, partitions=some)
            result = await submit_and_wait(self._controller, command, timeout_ms)
            if isinstance(result, CommandFailed):
                errors += [_error(result.error_code, result.message)] * len(some)
            else:
                errors += [_error(each.error_code, each.error_message) for each in result.items]
        return errors

    async def commit(self, item: RemoteLogAlteration, timeout_ms: int = TIMEOUT_MS) -> None:
        """Raises KafkaError."""
        (error,) = await self.commit_all([item], timeout_ms)
        if error is not None:
            # Raising `error` itself would make a reference cycle with this frame.
            raise KafkaError(error.code, error.message)


def _error(code: ErrorCode, message: str) -> KafkaError | None:
    """A client retries NOT_LEADER_OR_FOLLOWER, by when this broker has seen the change that made its request stale."""
    is_stale = code in (ErrorCode.STALE_BROKER_EPOCH, ErrorCode.INVALID_UPDATE_VERSION)
    return KafkaError(ErrorCode.NOT_LEADER_OR_FOLLOWER if is_stale else code, message) if code else None
