"""Backups of a cluster in which something else happens between any two requests, or of which a part is offline."""

import asyncio

import pytest

from blumfeld import Admin, NewTopic, OffsetAndMetadata, Producer, TopicPartition
from client.group.membership import Identity
from tests.e2e.harness import blumfeld, running_cluster, wait_for
from tools.backup.cut import take_cut
from tools.backup.folder import Folder
from tools.copying import calls
from tools.copying.calls import BackupAdmin

pytestmark = pytest.mark.release


PLAIN, OUTPUT = TopicPartition("plain", 0), TopicPartition("output", 0)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with running_cluster(tmp_path_factory.mktemp("busy"), settings={"offsets.topic.replication.factor": "1"}) as found:
        yield found


class InterruptedAdmin(BackupAdmin):
    """Lets an application work before each read. A transaction stays open from one read to the next."""

    is_held = is_open = False
    commits = reads_during_hold = 0

    async def work(self):
        written = await self.plain.send_and_wait(PLAIN.topic, b"x")
        for group in ("follower", "copier"):
            await self.alter_group_offsets(group, {PLAIN: OffsetAndMetadata(written.offset + 1)})
        if self.is_held:
            return
        if self.is_open:
            await self.transactional.commit()
            self.commits += 1
        await self.transactional.begin()
        await self.transactional.send_and_wait(OUTPUT.topic, b"x")
        await self.transactional.send_offsets({OUTPUT: OffsetAndMetadata(0, str(self.commits + 1))}, Identity("copier"))
        self.is_open = True

    async def offsets_at(self, *arguments):
        await self.work()
        return await super().offsets_at(*arguments)

    async def offsets_of_groups(self, group_ids):
        await self.work()
        self.reads_during_hold = len(group_ids) if self.is_held else 0
        return await super().offsets_of_groups(group_ids)

    async def hold_commits(self, node_ids, hold_id, duration_ms, timeout_ms):
        if duration_ms:
            await self.work()
            self.commits_before_hold = self.commits
        self.is_held = bool(duration_ms)
        return await super().hold_commits(node_ids, hold_id, duration_ms, timeout_ms)


def test_a_cut_has_all_pages_of_groups_and_is_consistent_whatever_happens_between_its_reads(cluster, monkeypatch):
    monkeypatch.setattr(calls, "GROUPS_PER_PAGE", 7)
    for key in (PLAIN, OUTPUT):
        cluster.create_topic(key.topic)
    config = {"bootstrap.servers": cluster.bootstrap}

    async def main():
        async with (
            InterruptedAdmin(config) as admin,
            Producer(config) as admin.plain,
            Producer(config, transactional_id="copier") as admin.transactional,
        ):
            for number in range(20):
                await admin.alter_group_offsets(f"idle-{number}", {PLAIN: OffsetAndMetadata(0, str(number))})
            cut = await take_cut(admin)
            await admin.transactional.abort()
            return admin, cut

    admin, cut = asyncio.run(main())
    offsets = {name: group.offsets[PLAIN] for name, group in cut.groups.items()}
    assert [offsets[f"idle-{number}"].metadata for number in range(20)] == [str(number) for number in range(20)]
    assert 0 < offsets["follower"].offset <= offsets["copier"].offset <= cut.ends[PLAIN].offset
    assert cut.groups["copier"].offsets[OUTPUT].metadata == str(admin.commits_before_hold)
    assert admin.reads_during_hold == 1


def test_offline_partitions_are_skipped_on_request_and_keep_their_earlier_copy(cluster, tmp_path):
    keys, groups = [TopicPartition("single", number) for number in range(2)], [f"reader-{n}" for n in range(12)]

    async def write(end_offset):
        async with (
            Admin(bootstrap_servers=cluster.bootstrap) as admin,
            Producer(bootstrap_servers=cluster.bootstrap) as producer,
        ):
            await admin.create_topics([NewTopic(name="single", assignments=[[1], [3]])])
            for key in keys:
                await producer.send_and_wait(key.topic, b"x", partition=key.partition)
            for name in groups:
                await admin.alter_group_offsets(name, dict.fromkeys(keys, OffsetAndMetadata(end_offset)))

    backup = ("backup", str(tmp_path), "-b", cluster.bootstrap)
    asyncio.run(write(1))
    blumfeld(*backup)
    asyncio.run(write(2))
    cluster.kill(3)
    wait_for(lambda: "--skip-offline" in blumfeld(*backup, "--timeout=2s", check=False).stderr or None, "the advice")
    for output in (blumfeld(*backup, "--skip-offline", *options).stdout for options in ((), ("--check",))):
        assert "single/1 was offline or corrupt, so the backup lacks the records from offset 1 on" in output
        assert "incomplete: __consumer_offsets" in output
        assert "a complete" not in output
    with Folder(tmp_path).for_reading() as manifest:
        assert {tuple(manifest.groups[name].offsets[key].offset for key in keys) for name in groups} == {(1, 1), (2, 1)}
    cluster.start(3)
    assert "incomplete" not in blumfeld(*backup).stdout
