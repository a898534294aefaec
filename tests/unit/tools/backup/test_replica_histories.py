"""Incremental backups of a compacted partition whose replicas differ, while the leader changes between requests.

No backup misses a tombstone.
"""

import random
from contextlib import suppress

import pytest

from cluster.ids import Endpoint
from tests.sim.applications.planted import Fault
from tests.unit.tools.backup.rig import Rig, batch_at
from tools.backup.partition_copier import PartitionCopier
from tools.copying import calls
from tools.copying.errors import BackupError

pytestmark = pytest.mark.long

#: Together, these accept records in the gap at the end of an earlier run's copy, and check only a run's own gaps.
BUGS = [
    Fault("the gap is filled", PartitionCopier._write, "header.next_offset <= self.copy.end_offset", "False"),
    Fault(
        "only a first run checks its gaps",
        PartitionCopier._on_gap,
        "            if not self._is_empty:",
        "        if True:\n            if not self._is_empty and not self.copy.first_size_bytes:",
    ),
]


class Replicas(Rig):
    """One replica has removed all deleted keys with their tombstones. The other has not, and lacks the last record.

    A record is `key=1` or the tombstone `key=`, and no key is written twice.
    """

    def __init__(self, directory, rng):
        self.rng, self.history, self.brokers = rng, [], {}
        super().__init__(directory)
        self.config = {"cleanup.policy": "compact", "delete.retention.ms": "86400000"}
        self.before_fetch = self.elect

    def write(self):
        for _ in range(self.rng.randint(1, 2)):
            key = len(self.history)
            self.history += [f"deleted-{key}=1", f"deleted-{key}="] * (key > 0) + [f"kept-{key}=1"]

    def serve(self, is_compacted):
        log = list(enumerate(self.history))
        log = tuple([each for each in log if "kept" in each[1]] if is_compacted else log[:-1])
        if log not in self.brokers:
            self.set_log(*(batch_at(offset, text) for offset, text in log))
            self.brokers[log] = self.broker, self.partition
        self.broker, self.partition = self.brokers[log]

    def elect(self):
        if self.rng.random() < 0.3:
            # The port stands for the leader epoch, by which a backup tells two terms of one broker apart.
            self.endpoint = Endpoint("leader", self.endpoint.port + 1)
        self.serve(is_compacted=self.endpoint.port % 2)

    async def describe_cluster(self):
        """Each cut begins with this call. Most cuts end before the last record."""
        self.serve(is_compacted=self.rng.random() < 0.1)
        return await super().describe_cluster()


def run(directory, seed):
    (directory := directory / str(seed)).mkdir()
    source = Replicas(directory, rng := random.Random(seed))
    source.history.append("kept=1")
    source.write()
    for _ in range(5):
        if rng.random() < 0.2:
            source.write()
        with suppress(BackupError):
            if source.back_up().manifest.is_complete:
                _, end_offset, records = source.restored().visible()
                restored, written = {value.decode() for *_, value in records}, set(source.history[:end_offset])
                assert {each for each in written if "kept" in each} <= restored <= written, "backup: the records differ"
                undeleted = {each for each in written - restored if f"{each}1" in restored}
                assert not undeleted, f"backup: deleted keys are back: {undeleted}"


@pytest.fixture(autouse=True)
def one_batch_in_each_fetch(monkeypatch):
    monkeypatch.setattr(calls, "CHUNK_BYTES", 1)


@pytest.mark.parametrize("seed", [2, 12, *range(13, 27)])
def test_a_complete_backup_restores_every_kept_key_and_no_deleted_one(tmp_path, seed):
    run(tmp_path, seed)


def test_a_tombstone_that_is_missed_in_the_gap_at_the_end_of_a_copy_is_found(tmp_path):
    with BUGS[0].planted(), BUGS[1].planted(), pytest.raises(AssertionError, match="deleted keys are back"):
        run(tmp_path, 2)
