"""Log read failures: the error that the client gets, and the report to the broker."""

import errno
from pathlib import Path

import pytest

from broker.api.log_access import read_or_fail
from broker.log.scan import LogCorrupt
from cluster.errors import ErrorCode, KafkaError
from tests.unit.broker.api.rig import Broker, cluster_image, partition_image


def failing(error: Exception) -> int:
    raise error


def test_a_disk_failure_is_a_storage_error_and_is_reported_to_the_broker(tmp_path: Path) -> None:
    broker = Broker(tmp_path, cluster_image({"t": [partition_image()]}))
    partition = broker.replicas.add("t", 0)
    error = OSError(errno.EIO, "input/output error")
    with pytest.raises(KafkaError) as caught:
        read_or_fail(broker.replicas, partition, lambda: failing(error))
    assert caught.value.code is ErrorCode.KAFKA_STORAGE_ERROR
    assert broker.replicas.storage_errors == [error]


def test_a_corrupt_log_takes_its_partition_offline_and_is_reported_to_the_broker(tmp_path: Path) -> None:
    broker = Broker(tmp_path, cluster_image({"t": [partition_image(), partition_image()]}))
    damaged, whole = broker.replicas.add("t", 0), broker.replicas.add("t", 1)
    error = LogCorrupt("t-0/0.log", 5, 1, "the checksum does not match")
    with pytest.raises(KafkaError) as caught:
        read_or_fail(broker.replicas, damaged, lambda: failing(error))
    assert caught.value.code is ErrorCode.KAFKA_STORAGE_ERROR
    assert damaged.offline_reason is not None
    assert whole.offline_reason is None
    assert broker.replicas.storage_errors == [error]


def test_client_errors_are_passed_through_unchanged(tmp_path: Path) -> None:
    broker = Broker(tmp_path, cluster_image({"t": [partition_image()]}))
    partition = broker.replicas.add("t", 0)
    with pytest.raises(KafkaError) as caught:
        read_or_fail(broker.replicas, partition, lambda: failing(KafkaError(ErrorCode.OFFSET_OUT_OF_RANGE)))
    assert caught.value.code is ErrorCode.OFFSET_OUT_OF_RANGE
    assert partition.offline_reason is None
