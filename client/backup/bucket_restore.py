"""Restores from the object store. The new cluster reads the segments where they are, and is sent the copies."""

from collections.abc import AsyncIterator
from functools import partial
from typing import Final

from client.backup.bucket_contents import BucketContents
from client.backup.calls import BackupAdmin
from client.backup.log_restore import from_offset
from client.backup.manifest import BackupError, user_partitions
from client.backup.progress import Progress, work_through
from client.backup.restore import ClusterRestore, RestoreOptions
from client.backup.survey import LogSurvey
from cluster.bucket import names
from cluster.bucket.blocks import parse_blocks
from cluster.bucket.bucket import Bucket
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicIdPartition, TopicPartition
from cluster.metadata.remote_log import ENABLE, is_set
from cluster.records.batch import NO_TIMESTAMP, iterate_batches, parse_header
from cluster.topic_names import SCHEMAS

#: The batches in one request.
_REQUEST_BYTES: Final = 2**20


class BucketRestore(ClusterRestore):
    def __init__(
        self, admin: BackupAdmin, bucket: Bucket, contents: BucketContents, options: RestoreOptions, progress: Progress
    ) -> None:
        super().__init__(admin, contents.manifest, options, progress)
        self._bucket = bucket
        self._contents = contents

    async def _survey(self) -> dict[TopicIdPartition, LogSurvey]:
        if not is_set({ENABLE: "true", **self._options.topic_configs}, ENABLE):
            raise BackupError(f"the records stay in the object store, so the topics need {ENABLE}=true")
        surveys = {key: LogSurvey() for key, _ in user_partitions(self._source)}
        logs = {key: each for key, each in self._contents.logs.items() if key in surveys}
        for key, log in logs.items():
            entries = log.manifest.entries
            surveys[key].max_timestamp = max((each.max_timestamp for each in entries), default=NO_TIMESTAMP)
            surveys[key].end_offset = log.manifest.end_offset if entries else 0
        for log in list(logs.values())[:1]:
            await self._check_store(log.name)

        async def survey(key: TopicIdPartition) -> None:
            async for data in self._batches(key):
                for _, header in iterate_batches(data):
                    surveys[key].add(header)
                self._progress.advance(0, len(data))
            self._progress.advance(1, 0)

        self._progress.begin("checking the copies", len(surveys))
        await work_through(surveys, survey)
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
        copy, log, end_offset = self._manifest.partitions[key], self._contents.logs.get(key), 0
        if log is not None and log.manifest.entries:
            end_offset = log.manifest.end_offset
            await self._admin.restore_remote_log(name, topic_id, log.name, end_offset)
        send = partial(self._admin.restore_batches, name, topic_id, log_start_offset=copy.start_offset)
        async for data in self._batches(key):
            await send(from_offset(data, 0, parse_header(data), copy.start_offset), previous_end_offset=end_offset)
            end_offset = max(header.next_offset for _, header in iterate_batches(data))
        if closing := self._surveys[key].closing_batches(copy.end_offset, self._manifest.taken_ms):
            await send(closing, previous_end_offset=end_offset)

    async def _batches(self, key: TopicIdPartition) -> AsyncIterator[bytes]:
        """Yield the batches that the new cluster does not read from the store, as many at once as a request takes."""
        copy, log = self._manifest.partitions[key], self._contents.logs.get(key)
        offset = copy.start_offset if log is None else log.manifest.end_offset
        async for content in self._downloads(key):
            data = bytearray()
            for position, header in iterate_batches(content):
                if offset < header.next_offset <= copy.end_offset:
                    data += content[position : position + header.size]
                    offset = header.next_offset
                if len(data) >= _REQUEST_BYTES:
                    yield bytes(data)
                    data.clear()
            if data:
                yield bytes(data)
            if offset >= copy.end_offset:
                return

    async def _downloads(self, key: TopicIdPartition) -> AsyncIterator[bytes]:
        contents = self._contents
        if key in contents.copies:
            for piece in contents.copies[key].pieces:
                yield await self._bucket.read(piece.name)
        elif key in contents.logs:
            for segment in contents.logs[key].tail:
                blocks, _ = parse_blocks(await self._bucket.read(segment.directory + names.INDEX))
                for block in blocks:
                    yield await self._bucket.read_block(segment.directory, block)
        elif key == (self._source.topic_ids.get(SCHEMAS), 0):
            yield contents.schemas
