"""A client of one broker's real handlers and logs, whose single partition a test can rewrite at any time."""

import asyncio
import tempfile
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

from broker.requests.responses import await_response
from client.admin.admin import ConfigEntry, ConfigSource
from client.config import client_config
from client.errors import failure
from client.network.client import Cluster
from client.offsets import LATEST, OffsetAndTimestamp
from cluster.errors import ErrorCode
from cluster.ids import Endpoint, TopicPartition, Uuid
from cluster.metadata.image import TopicImage
from cluster.records.batch import iterate_batches, stamp
from cluster.records.record import NewRecord, build_batch, decode_records
from cluster.wire.codec import decode_message, encode_message
from tests.unit.broker.api.rig import Broker, cluster_image, partition_image
from tests.unit.broker.replication.rig import content
from tools.backup.backup import back_up
from tools.backup.folder import Folder
from tools.backup.restore import restore_log
from tools.backup.survey import survey_backup
from tools.copying.calls import BackupAdmin
from tools.copying.progress import Progress

KEY = TopicPartition("t", 0)


def batch_at(offset, *values, epoch=0, **settings):
    made = build_batch([NewRecord(None, value.encode(), 1000 + offset) for value in values], **settings)
    stamp(made, offset, epoch)
    return bytes(made)


class _OneBroker(Cluster):
    def __init__(self, admin):
        super().__init__(client_config({"bootstrap.servers": "unused:1"}))
        self._admin = admin

    async def leader_connection(self, partition, deadline):
        return self._admin, -1

    async def request(self, to, request, deadline):
        return await self._admin.request(to, request, deadline)


class Rig(BackupAdmin):
    """`before_fetch` is called before each Fetch, and may change the log or raise."""

    def __init__(self, directory, *batches, start=0):
        super().__init__(cluster=_OneBroker(self))
        self._directory, self.endpoint = directory, Endpoint("first", 1)
        self.topic_id, self.cluster_id = Uuid(b"1" * 16), "first"
        self.config = {"cleanup.policy": "delete", "delete.retention.ms": "86400000"}
        self.before_fetch = lambda: None
        self.other_topics, self.given_up, self.transactional_ids = {}, [], []
        self.set_log(*batches, start=start)

    def set_log(self, *batches, start=0):
        """Replace the log, as another leader or compaction would."""
        epoch = max((header.leader_epoch for _, header in iterate_batches(b"".join(batches))), default=0)
        leading = partition_image(replicas=(1,), epoch=epoch)
        topic = TopicImage(topic_id=self.topic_id, name="t", partitions=(replace(leading, leader=2),))
        image = cluster_image(self.other_topics)
        topics, topic_ids = {**image.topics, self.topic_id: topic}, {**image.topic_ids, "t": self.topic_id}
        image = replace(image, cluster_id=self.cluster_id, topics=topics, topic_ids=topic_ids)
        self.directory = Path(tempfile.mkdtemp(dir=self._directory))
        self.broker = Broker(self.directory, image)
        self.partition = self.broker.replicas.add("t", 0)
        if batches:
            self.partition.log.append_as_follower(b"".join(batches))
        self.partition.on_image(leading, 0)
        self.partition.delete_records(start)

    def visible(self):
        """Return the log's start and end offsets, and the offset, time and value of each record between them."""
        log, data = self.partition.log, content(self.partition)
        records = [
            (record.offset, record.timestamp, record.value)
            for position, header in iterate_batches(data)
            for record in decode_records(data, header, position)
            if record.offset >= log.log_start_offset
        ]
        return log.log_start_offset, log.log_end_offset, records

    async def call(self, request, timeout_ms=None):
        version = request.api.versions[-1]
        if request.api.name == "Fetch":
            self.before_fetch()
        received = decode_message(type(request), version, encode_message(request, version))
        response = await await_response(self.broker.call(received, version))
        return decode_message(type(response), version, encode_message(response, version))

    async def request(self, node_id, request, deadline):
        return await self.call(request)

    async def given_up_offsets(self):
        return self.given_up

    async def describe_topics(self, names):
        """Only the replay ledger is asked for."""
        return {name: failure(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, name) for name in names}

    async def list_transactions(self, **_):
        return [SimpleNamespace(transactional_id=each) for each in self.transactional_ids]

    async def describe_transactions(self, names):
        return dict.fromkeys(names, SimpleNamespace(state="CompleteCommit", start_time=1))

    async def list_groups(self):
        return []

    async def describe_cluster(self):
        return SimpleNamespace(brokers=[SimpleNamespace(node_id=1)])

    async def describe_configs(self, resources, names):
        return {key: [ConfigEntry(*item, ConfigSource.TOPIC) for item in self.config.items()] for key in resources}

    async def list_offsets(self, wanted, **options):
        if not wanted:
            return {}
        log = self.partition.log
        found = log.latest_offset(log.log_end_offset) if wanted[KEY] == LATEST else log.earliest_offset()
        return {KEY: OffsetAndTimestamp(found.offset, -1, found.leader_epoch)}

    def back_up(self, **options):
        return asyncio.run(back_up(self, Folder(self._directory / "backup"), Progress(), **options))

    def restored(self, path=None):
        """Return a new rig, into which the backup was restored."""
        target, folder = Rig(self._directory), Folder(path or self._directory / "backup")

        async def restore():
            with folder.for_reading() as manifest:
                ((key, survey),) = (await survey_backup(folder, manifest, Progress())).items()
                copy = manifest.partitions[key]
                closing = survey.closing_batches(copy.end_offset, manifest.taken_ms)
                await restore_log(target, folder, Progress(), KEY, target.topic_id, copy, closing)

        asyncio.run(restore())
        return target
