"""A copy of a running broker's directory can have a catalog from before a compaction, and segments from after it."""

import pytest

from broker.log.deletion.rescue import DIRECTORY
from tests.fakes.virtual_loop import run
from tests.unit.broker.log.cleaner.compacted import keyed
from tests.unit.broker.log.deletions import salvaged
from tests.unit.broker.log.logs import read_values
from tests.unit.broker.maintenance.rig import NAME, settle, stamped, three_replicas


@pytest.mark.long
@pytest.mark.parametrize("keys", ["abcdefgh", "abbcdefg", "ababcdef", "abcdcdef", "abababcd", "abcdabab"])
def test_giving_up_keeps_each_batch_with_a_valid_checksum(tmp_path, keys):
    async def scene():
        (broker,), _ = three_replicas("compact", replicas=(1,), count=0)
        for offset in range(0, len(keys), 2):
            broker.log.roll()
            broker.append(stamped(keyed(*((keys[at].encode(), b"%d" % at) for at in (offset, offset + 1))), offset))
        entry = broker.log.entry()
        broker.compact()
        expected.extend(read_values(broker.log))
        broker.logs.catalog.put(str(NAME), entry)
        broker.logs.catalog.commit().finish()
        broker.kill()
        broker.start()
        broker.logs.files.policy.rescued_bytes_max = 2**20
        await settle([broker])
        assert broker.repair.damaged_ranges()
        for each in broker.repair.damaged_ranges():
            broker.repair.give_up(*each[:3])
        await settle([broker])
        served.extend(read_values(broker.log))
        (tmp_path / DIRECTORY).mkdir()
        for path, inode in broker.medium.files().items():
            if DIRECTORY in path:
                (tmp_path / DIRECTORY / path.rpartition("/")[2]).write_bytes(inode.content)

    expected, served = [], []
    run(scene)
    assert sorted(served + salvaged(tmp_path)) == expected
