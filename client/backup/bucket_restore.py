"""Restores tiered topics from the object store. The new cluster reads the old one's objects where they are."""

from typing import Final

from client.backup.bucket_contents import BucketContents
from client.backup.calls import BackupAdmin
from client.backup.manifest import BackupError, user_partitions
from client.backup.progress import Progress
from client.backup.restore import ClusterRestore, RestoreOptions
from client.backup.survey import LogSurvey
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicIdPartition, TopicPartition, Uuid
from cluster.metadata.remote_log import ENABLE, is_set
from cluster.records.batch import NO_TIMESTAMP, iterate_batches
from cluster.topic_names import SCHEMAS

#: The batches of the schemas in one request.
_REQUEST_BYTES: Final = 2**20


class BucketRestore(ClusterRestore):
    def __init__(
        self, admin: BackupAdmin, contents: BucketContents, options: RestoreOptions, progress: Progress
    ) -> None:
        super().__init__(admin, contents.manifest, options, progress)
        self._contents = contents

    async def _survey(self) -> dict[TopicIdPartition, LogSurvey]:
        if not is_set({ENABLE: "true", **self._options.topic_configs}, ENABLE):
            raise BackupError(f"the records stay in the object store, so the topics need {ENABLE}=true")
        surveys = {key: LogSurvey() for key, _ in user_partitions(self._source)}
        logs = {key: each for key, each in self._contents.logs.items() if key in surveys}
        for key, (_, manifest) in logs.items():
            surveys[key].max_timestamp = max((each.max_timestamp for each in manifest.segments), default=NO_TIMESTAMP)
        for name, _ in list(logs.values())[:1]:
            await self._check_store(name)
        return surveys

    async def _check_store(self, manifest: str) -> None:
        for broker in (await self._admin.describe_cluster()).brokers:
            try:
                await self._admin.check_remote_log(broker.node_id, manifest)
            except KafkaError as error:
                if error.code not in (ErrorCode.INVALID_CONFIG, ErrorCode.RESOURCE_NOT_FOUND):
                    raise
                raise BackupError(
                    f"{error.message} -> start the new cluster with the old one's blumfeld.remote.storage.url"
                ) from None

    async def _restore_log(self, partition: tuple[TopicIdPartition, TopicPartition]) -> None:
        key, name = partition
        topic_id = self._created[name.topic].topic_id
        if key in self._contents.logs:
            await self._admin.restore_remote_log(name, topic_id, self._contents.logs[key].name)
        elif name == (SCHEMAS, 0):
            await self._restore_schemas(name, topic_id)

    async def _restore_schemas(self, name: TopicPartition, topic_id: Uuid) -> None:
        batches, start, previous_end_offset = self._contents.schemas, 0, 0
        for position, header in iterate_batches(batches):
            end = position + header.size
            if end - start >= _REQUEST_BYTES or end == len(batches):
                await self._admin.restore_batches(
                    name, topic_id, batches[start:end], previous_end_offset=previous_end_offset, log_start_offset=0
                )
                start, previous_end_offset = end, header.next_offset
