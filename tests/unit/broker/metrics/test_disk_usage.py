"""What the status says of a disk that is 80 % full. tests/chaos/test_shipped_defaults.py fills a real one."""

from types import SimpleNamespace

import pytest

from broker.log.config import LogConfig
from broker.metrics.disk_usage import filling_disk

GIB = 2**30


@pytest.mark.parametrize(
    ("free_gib", "logs_gib", "is_problem"), [(100, 0, False), (100, 0.9, False), (100, 1.1, True), (4, 0, True)]
)
def test_a_cluster_stays_healthy_if_other_files_fill_a_disk_that_has_ample_space_for_it(free_gib, logs_gib, is_problem):
    log = SimpleNamespace(size_bytes=int(logs_gib * GIB / 2), config=LogConfig())
    notice = filling_disk(1, 85, free_gib * GIB, [SimpleNamespace(topic="orders", log=log)] * 2)
    assert (notice.is_problem, "the disk of broker 1 is 85 % full" in notice.text) == (is_problem, True)
