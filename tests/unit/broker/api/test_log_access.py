"""Log read failures: the error that the client gets, and the report to the broker."""

import errno
from pathlib import Path

import pytest

from broker.api.log_access import read_or_fail
from broker.log.storage.scan import LogCorrupt
from cluster.errors import ErrorCode, KafkaError
from tests.unit.broker.api.rig import Broker, cluster_image, partition_image


def failing(error: Exception) -> int:
    raise error


def test_a_disk_failure_is_a_storage_error_and_is_reported_to_the_broker(tmp_path: Path) -> None:
    broker = Broker(tmp_path, cluster_image({"t": [partition_image()]}))
    error = OSError(errno.EIO, "input/output error")
    with pytest.raises(KafkaError) as caught:
        read_or_fail(broker.replicas, lambda: failing(error))
    assert caught.value.code is ErrorCode.KAFKA_STORAGE_ERROR
    assert broker.replicas.storage_errors == [error]


def test_a_corrupt_log_is_a_storage_error_and_is_reported_to_the_broker(tmp_path: Path) -> None:
    broker = Broker(tmp_path, cluster_image({"t": [partition_image()]}))
    error = LogCorrupt("t-0/0.log", 5, 1, "the checksum does not match")
    with pytest.raises(KafkaError) as caught:
        read_or_fail(broker.replicas, lambda: failing(error))
    assert caught.value.code is ErrorCode.KAFKA_STORAGE_ERROR
    assert broker.replicas.storage_errors == [error]


def test_client_errors_are_passed_through_unchanged(tmp_path: Path) -> None:
    broker = Broker(tmp_path, cluster_image({"t": [partition_image()]}))
    with pytest.raises(KafkaError) as caught:
        read_or_fail(broker.replicas, lambda: failing(KafkaError(ErrorCode.OFFSET_OUT_OF_RANGE)))
    assert caught.value.code is ErrorCode.OFFSET_OUT_OF_RANGE
    assert not broker.replicas.storage_errors
