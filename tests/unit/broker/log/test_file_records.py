"""Sending records from a file to a socket."""

import errno
from pathlib import Path

import pytest

from broker.log.config import LogConfig
from broker.log.file_records import FileRecords, RecordsTruncated
from cluster.seams import Buffer
from tests.unit.broker.log.logs import NOW, Broker, plain


def test_truncated_records_are_not_sent(tmp_path: Path) -> None:
    log = Broker(tmp_path, LogConfig()).log
    log.append_as_leader(plain(b"x" * 100_000), 0, NOW)
    found = log.read_to_send(0, 1 << 20, 1, min_one_batch=True).data
    assert not isinstance(found, Buffer)
    records = FileRecords(found, log, lambda error: None)
    assert len(records.read(1000)) == 1000
    log.truncate_to(0)
    for take in (records.read, records.send):
        with pytest.raises(RecordsTruncated, match="orders-0"):
            take(1000)


def test_a_disk_failure_while_sending_records_is_reported(tmp_path: Path) -> None:
    error = OSError(errno.EIO, "input/output error")

    class Failing:
        def __len__(self) -> int:
            return 1000

        def send(self, socket: int) -> int:
            raise error

        def read(self, length: int) -> bytes:
            raise error

    failures: list[OSError] = []
    records = FileRecords(Failing(), Broker(tmp_path).log, failures.append)
    # The error may have come from the socket.
    assert records.send(1) == 0
    assert failures == []
    with pytest.raises(OSError, match="input/output"):
        records.read(1000)
    assert failures == [error]
