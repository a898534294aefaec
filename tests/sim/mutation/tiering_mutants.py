"""Mutants of tiered storage. `mutants.py` lists what must detect each."""

from dataclasses import replace

from broker.log.deletion.objects import Unlisted
from broker.log.remote.reader import RemoteReader
from broker.replication.tiers import Tiers
from broker.tiering.leader import TieredLeader
from broker.tiering.points.copies import LogCopy
from broker.tiering.points.cut import Cut
from broker.tiering.points.member import PointMember
from broker.tiering.store_watch import StoreWatch
from broker.tiering.upload import Uploader
from controller import remote_logs


def remote_reads_report_no_aborted_transactions(patch):
    patch.setattr(RemoteReader, "aborted_transactions", lambda self, first_offset, end_offset: [])


def open_transactions_are_uploaded(patch):
    patch.setattr(TieredLeader, "_stable_offset", lambda self: self.partition.high_watermark)


def eviction_does_not_look_for_the_objects(patch):
    async def is_intact(self, segment):
        return True

    patch.setattr(Uploader, "is_intact", is_intact)


def the_objects_of_later_commits_count_as_garbage(patch):
    right = Unlisted.allows
    patch.setattr(Unlisted, "allows", lambda self, name: right(replace(self, sequence=2**62), name))


def the_segments_of_a_manifest_count_as_garbage(patch):
    right = Unlisted.allows
    patch.setattr(
        Unlisted, "allows", lambda self, name: right(replace(self, referenced=()) if "/" in name else self, name)
    )


def a_deposed_leader_commits_its_upload(patch):
    right = remote_logs._alter

    def alter(image, leader, item):
        state = image.partition(item.topic_id, item.partition)
        return right(image, state.leader, replace(item, leader_epoch=state.leader_epoch))

    patch.setattr(remote_logs, "_alter", alter)


def a_new_leader_keeps_other_records_at_uploaded_offsets(patch):
    patch.setattr(Tiers, "continues_remote", lambda self: self._log.log_end_offset >= self.remote.end_offset)


def all_replicas_are_assumed_to_have_the_same_store(patch):
    patch.setattr(StoreWatch, "absent", lambda self, brokers: [])


def a_log_is_compacted_while_it_is_copied(patch):
    right = Cut.add

    def add(self, partition, leader):
        right(self, partition, leader)
        partition.tiers.is_in_snapshot = False

    patch.setattr(Cut, "add", add)


def every_log_continues_its_copy(patch):
    async def continues(self, earlier, cut):
        return True

    patch.setattr(LogCopy, "_continues", continues)


def a_restore_point_holds_no_commits(patch):
    async def hold(self, attempt, duration_ms):
        return 0

    patch.setattr(PointMember, "_hold", hold)
