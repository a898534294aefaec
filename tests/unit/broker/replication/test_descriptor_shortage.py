"""A broker reports a lack of file descriptors only if that lasts."""

import errno
from unittest.mock import Mock

import pytest

from broker.replication.storage_health import SHORTAGE_REPORT_MS, StorageHealth


@pytest.mark.parametrize(("seconds", "is_reported"), [(range(10), False), (range(11), True), (range(0, 99, 10), False)])
def test_only_a_series_of_errors_is_reported_and_the_report_ends(seconds, is_reported):
    clock = Mock()
    storage = StorageHealth(clock, fail_stop=pytest.fail, exit_disk_full=pytest.fail)
    for second in seconds:
        clock.now_ms.return_value = 1000 * second
        storage.on_error(OSError(errno.EMFILE, "Too many open files"))
    assert storage.is_out_of_descriptors == is_reported
    clock.now_ms.return_value += SHORTAGE_REPORT_MS
    assert not storage.is_out_of_descriptors
