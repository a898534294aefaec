"""Gives each replica its topic's config. A replica also flushes for as long as its catalog says that it does."""

from collections.abc import Iterable
from dataclasses import replace

from broker.log.log_dir import LogDir
from broker.replication.applied_metadata import AppliedMetadata
from broker.replication.config import ReplicationConfig
from broker.replication.group_commit import GroupCommit
from broker.replication.partition import Partition
from broker.replication.storage_health import StorageHealth
from broker.replication.sync_states import SyncStates
from broker.replication.topic_configs import TopicConfigs
from cluster.metadata.delta import MetadataDelta
from cluster.metadata.topic_names import SYSTEM_TOPICS
from cluster.seams import Clock


class ReplicaConfigs:
    def __init__(
        self,
        *,
        metadata: AppliedMetadata,
        logs: LogDir,
        configs: TopicConfigs,
        storage: StorageHealth,
        group_commit: GroupCommit,
        clock: Clock,
    ) -> None:
        self._metadata = metadata
        self._configs = configs
        self._group_commit = group_commit
        self._internal_defaults: dict[str, str] = {}
        self._shared_config_inputs: object = None
        self.sync_states = SyncStates(
            full_disks=storage.full_disks,
            broker_id=metadata.broker_id,
            catalog=logs.catalog,
            clock=clock,
            on_stored=self._configure,
            on_storage_error=storage.on_error,
        )

    def of_topic(self, topic: str) -> ReplicationConfig:
        return self._configs.replication_config(self._metadata.image, topic)

    def on_opened(self, partition: Partition) -> None:
        if self.sync_states.must_flush(partition):
            self._configure(partition)

    def on_delta(self, delta: MetadataDelta, partitions: Iterable[Partition]) -> None:
        image = self._metadata.image
        changed = set(delta.topic_configs)
        if (internal_defaults := self._configs.internal_defaults(image)) != self._internal_defaults:
            self._internal_defaults = internal_defaults
            changed |= SYSTEM_TOPICS
        previous, self._shared_config_inputs = self._shared_config_inputs, self._configs.shared_inputs(image)
        affects_all = previous is not None and previous is not self._shared_config_inputs
        if not (changed or affects_all):
            return
        for partition in partitions:
            if affects_all or partition.topic in changed:
                self._configure(partition)
                self.update_sync_state(partition)

    def _configure(self, partition: Partition) -> None:
        log_config = self._configs.log_config(self._metadata.image, partition.topic)
        config = self.of_topic(partition.topic)
        if not config.group_commit and self.sync_states.must_flush(partition):
            log_config, config = replace(log_config, flush_messages=1), replace(config, group_commit=True)
        partition.log.update_config(log_config)
        partition.on_config(config)
        self.sync_if_group_commit(partition)

    def update_sync_state(self, partition: Partition) -> None:
        is_flushed = self.of_topic(partition.topic).group_commit
        self.sync_states.update(partition, is_flushed=is_flushed)

    def sync_if_group_commit(self, partition: Partition) -> None:
        """With group commit, sync a leader's log: even records it already has count as replicated only once synced."""
        if partition.config.group_commit and partition.leadership is not None:
            self._group_commit.request(partition)
