"""Loads the logs of a starting broker, and reports what their recovery has found."""

import logging

from broker.log import names
from broker.log.log_dir import LogDir
from broker.replication.topic_configs import TopicConfigs
from cluster.ids import Uuid
from cluster.metadata.image import MetadataImage

log = logging.getLogger(__name__)

#: The journal takes at most these parts of the disk, and of its free space.
_DISK_FRACTION, _FREE_FRACTION = 64, 4


def create_journal(logs: LogDir, journal_id: Uuid, size_bytes: int) -> None:
    size_bytes = min(size_bytes, logs.disk.size_bytes() // _DISK_FRACTION, logs.disk.free_bytes() // _FREE_FRACTION)
    if not logs.create_journal(journal_id, size_bytes):
        log.warning("the disk has no space for the journal, so small writes are slower until the next start")


def load_logs(logs: LogDir, configs: TopicConfigs, directory: str) -> None:
    no_image = MetadataImage()
    if logs.has_lost_catalog:
        log.error(
            "both files of the catalog in %s are missing, corrupt or old: it is made again from the logs", directory
        )
    elif logs.needs_import and logs.meta.founding_id is not None:
        log.info("importing the logs of an earlier release; compacted and transactional segments are read once")
    for copy in logs.outdated_copies:
        log.warning("%s is missing, corrupt or behind its copy, and is written again", logs.disk.full_path(copy))
    logs.load(lambda partition: configs.log_config(no_image, partition.topic))
    if logs.has_damaged_journal:
        log.error(
            "%s is missing or corrupt, so the logs may lack acknowledged records that only other replicas have. After "
            "a crash of all replicas, their partitions wait for those replicas",
            logs.disk.full_path(names.JOURNAL),
        )
    damaged = sum(bool(each.damage()) for each in logs.logs.values())
    log.info("%d logs loaded from %s, %d are corrupt", len(logs.logs), directory, damaged)
    for name, each in logs.logs.items():
        if name in logs.other_starts:
            log.warning(
                "%s: the checkpoints disagree on the log start offset: %d is used instead of %d, unless the other "
                "replicas disagree",
                name,
                max(each.log_start_offset, each.unconfirmed_start_offset),
                logs.other_starts[name],
            )
        if each.lost_until > each.log_end_offset:
            log.warning(
                "%s: the log ends at offset %d, but its high watermark was %d. The records in between were not "
                "synced, and are lost unless another replica has them",
                name,
                each.log_end_offset,
                each.lost_until,
            )
