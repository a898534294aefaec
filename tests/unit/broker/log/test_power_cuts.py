"""After a power loss a log equals one of its earlier states. Truncated batches never reappear among newer batches.

The log also lists only those aborted transactions whose markers it contains.
"""

import random

import pytest

from broker.log.log_dir import LogDir
from broker.log.partition_log import PartitionLog
from cluster.records.batch import stamp
from cluster.records.record import ControlType
from tests.sim.simulator.disk import Medium, SimDisk
from tests.unit.broker.log.logs import (
    CLUSTER,
    DIRECTORY_ID,
    PARTITION,
    SMALL,
    TOPIC_ID,
    damaged_logs,
    idempotent,
    load_all,
    marker,
    plain,
    read_values,
    records_of,
    write_catalog,
)
from tests.unit.broker.unprotected import open_log_dir

STEPS = ["append"] * 5 + ["truncate", "flush", "kill", "full disk", "power cut"]


def start(medium: Medium) -> LogDir:
    directory = open_log_dir(SimDisk(medium), cluster_id=CLUSTER, node_id=1, new_directory_id=DIRECTORY_ID)
    load_all(directory, SMALL)
    assert not damaged_logs(directory)
    if PARTITION not in directory.logs:
        # Even the directory of an empty log may be lost in a power loss.
        directory.create_partition(PARTITION, TOPIC_ID, SMALL)
    return directory


class Writer:
    """Builds distinct one-record batches. Some are transactions that are aborted immediately."""

    def __init__(self, rng: random.Random) -> None:
        self._rng = rng
        self._written = 0
        #: The producer id of each aborted transaction, by the value of its marker.
        self.aborted: dict[bytes, int] = {}

    def batches(self, count: int) -> tuple[list[bytearray], list[bytes]]:
        """Return new batches and the values of their records."""
        batches: list[bytearray] = []
        while len(batches) < count:
            self._written += 1
            number = self._written
            if self._rng.random() < 0.2:
                batches.append(idempotent(number, 0, b"%d " % number * 10, transactional=True))
                batches.append(marker(number, ControlType.ABORT, coordinator_epoch=number))
                self.aborted[_value(batches[-1])] = number
            else:
                batches.append(plain(b"%d " % number * 10))
        return batches, list(map(_value, batches))


def _value(batch: bytearray) -> bytes:
    [record] = records_of(bytes(batch))
    assert record.value is not None
    return record.value


def append_followed(log: PartitionLog, epoch: int, batches: list[bytearray]) -> None:
    """Append `batches` as a follower, in one message from a leader of `epoch`."""
    end_offset, pieces = log.log_end_offset, bytearray()
    for number, batch in enumerate(batches):
        stamp(batch, end_offset + number, epoch)
        pieces += batch
    log.append_as_follower(pieces)


@pytest.mark.long
@pytest.mark.parametrize("first_seed", [*range(0, 400, 50), 10_750])
def test_truncated_records_never_reappear_among_later_writes(first_seed: int) -> None:
    for seed in range(first_seed, first_seed + 50):
        rng = random.Random(seed)
        medium = Medium(seed)
        directory = start(medium)
        #: Every state of the log since it was last fully synced.
        moments: list[list[bytes]] = [[]]
        writer, epoch = Writer(rng), 0
        for _ in range(60):
            log = directory.logs[PARTITION]
            held = moments[-1]
            match rng.choice(STEPS):
                case "append":
                    batches, values = writer.batches(rng.randint(1, 4))
                    append_followed(log, epoch, batches)
                    moments += [[*held, *values[: count + 1]] for count in range(len(values))]
                case "truncate":
                    end_offset = log.truncate_to(rng.randint(max(0, len(held) - 6), len(held)))
                    moments.append(held[:end_offset])
                    epoch += 1
                case "flush" if len(held) % 3 == 0:
                    assert directory.flush(log, log.flush_plan(sealed_only=True))
                    write_catalog(directory)
                case "flush":
                    assert directory.flush(log, log.flush_plan())
                    write_catalog(directory)
                    moments = [held]
                case "full disk":
                    medium.health.full = True
                    with pytest.raises(OSError, match="space"):
                        append_followed(log, epoch, writer.batches(3)[0])
                    medium.health.full = False
                    moments.append(read_values(log))
                    assert moments[-1][: len(held)] == held
                case "kill":
                    directory.abandon()
                    directory = start(medium)
                    epoch += 1
                    assert read_values(directory.logs[PARTITION]) == held
                case "power cut":
                    durable = held[: log.recovery_point]
                    directory.abandon()
                    medium.lose_power()
                    directory = start(medium)
                    epoch += 1
                    left = read_values(directory.logs[PARTITION])
                    assert any(left == moment[: len(left)] for moment in moments), f"seed {seed}: {left}"
                    assert left[: len(durable)] == durable, f"seed {seed}"
                    moments.append(left)
            log = directory.logs[PARTITION]
            aborted = [writer.aborted[value] for value in moments[-1] if value in writer.aborted]
            assert [each.producer_id for each in log.aborted_transactions(0, log.log_end_offset)] == aborted
        directory.abandon()


def test_a_truncation_before_a_roll_is_synced_by_the_next_process() -> None:
    """Otherwise a power cut brings the truncated batch back at the end of a sealed segment."""
    medium = Medium(0)
    directory = start(medium)
    log = directory.logs[PARTITION]
    append_followed(log, 0, [plain(b"kept"), plain(b"truncated")])
    directory.flush(log, log.flush_plan())
    log.truncate_to(1)
    append_followed(log, 1, [plain(b"new")])
    first, _ = log.segments
    write_catalog(directory)
    directory.abandon()
    directory = start(medium)
    log = directory.logs[PARTITION]
    directory.flush(log, log.flush_plan())
    assert log.recovery_point == 2
    assert medium.durably_ends_at(first.path(".log"), first.size)
