"""A backup that reports success keeps the promises of docs/backup.md, and a backup without faults succeeds."""

import os
from functools import partial

import pytest

from broker.api.backup.commit_holds import CommitHoldsApi
from tests.levels import ALL, LEVEL_VARIABLE
from tests.sim.applications.planted import Fault
from tests.sim.backups import PROPERTIES, Backups
from tests.sim.story_cluster import StoryCluster
from tools.backup.group_reader import GroupReader
from tools.backup.partition_copier import PartitionCopier

IS_ALL = os.environ.get(LEVEL_VARIABLE) == ALL
FAULTS = [
    Fault("commits are not held", CommitHoldsApi._end_txn, "self._holds and request.committed", "False"),
    Fault("groups are read only before the hold", GroupReader.finish, "self._transactional", "()"),
    Fault(
        "compaction after the cut goes unnoticed", PartitionCopier._on_gap, "end_offset > self.copy.end_offset", "False"
    ),
]


def run(directory, *seeds):
    for seed in seeds:
        backups = Backups(seed, directory / str(seed))
        backups.run(backups.story)
        # The first run is only the base of the others.
        for path, promised in backups.folders[1:]:
            StoryCluster(PROPERTIES).run(partial(backups.check_restore, path, promised))


@pytest.mark.parametrize("seed", range(40 if IS_ALL else 8))
def test_a_restore_has_what_the_last_successful_backup_has_promised(seed, tmp_path):
    run(tmp_path, seed)


@pytest.mark.parametrize("fault", FAULTS, ids=lambda fault: fault.name)
def test_a_fault_that_is_planted_in_the_backup_is_found(fault, tmp_path):
    with fault.planted(), pytest.raises(AssertionError, match=r"^backup: "):
        run(tmp_path, *range(40))
