"""The leader epoch cache finds the offset at which two logs diverge (KIP-101, KIP-279)."""

from hypothesis import given
from hypothesis import strategies as st

from broker.log.epochs import EpochEnd, LeaderEpochs

#: The leader epoch of each offset of a log, in non-decreasing order.
logs = st.lists(st.integers(0, 6), max_size=30).map(sorted)


def epochs_of(log: list[int]) -> LeaderEpochs:
    epochs = LeaderEpochs()
    for offset, epoch in enumerate(log):
        if epoch > epochs.latest:
            epochs.assign(epoch, offset)
    return epochs


@given(log=logs, requested_epoch=st.integers(0, 8))
def test_an_epoch_ends_after_its_last_record(log: list[int], requested_epoch: int) -> None:
    response = epochs_of(log).end_offset_for(requested_epoch, len(log))
    if not log or requested_epoch > log[-1]:
        assert response == EpochEnd(-1, -1)
    else:
        below = [epoch for epoch in log if epoch <= requested_epoch]
        assert response == EpochEnd(below[-1] if below else requested_epoch, len(below))


@given(log=logs, end=st.integers(0, 30))
def test_truncating_the_end_keeps_the_epochs_of_the_remaining_records(log: list[int], end: int) -> None:
    epochs = epochs_of(log)
    epochs.truncate_from_end(end)
    assert epochs.entries == epochs_of(log[:end]).entries


@given(log=logs.filter(len), data=st.data())
def test_truncating_the_start_keeps_the_epochs_of_the_remaining_records(log: list[int], data: st.DataObject) -> None:
    start = data.draw(st.integers(0, len(log) - 1))
    epochs = epochs_of(log)
    epochs.truncate_from_start(start)
    assert [epochs.epoch_of(offset) for offset in range(start, len(log))] == log[start:]
    assert epochs.entries[0][1] >= start


class History:
    """Two replicas under a series of leaders. A record is (epoch, offset), which only one leader can write."""

    def __init__(self, rounds: list[tuple[int, int, int]]) -> None:
        self.logs: list[list[tuple[int, int]]] = [[], []]
        self.leader = 0
        for epoch, (leader, appended, copied) in enumerate(rounds):
            self.leader = leader
            log = self.logs[leader]
            log += [(epoch, len(log) + number) for number in range(appended)]
            if copied:
                common = self.common_prefix()
                self.logs[1 - leader] = log[: common + copied]
        self.epoch = len(rounds) - 1

    def common_prefix(self) -> int:
        pairs = list(zip(*self.logs, strict=False))
        return next((offset for offset, (one, other) in enumerate(pairs) if one != other), len(pairs))


@given(st.lists(st.tuples(st.integers(0, 1), st.integers(0, 4), st.integers(0, 4)), min_size=1, max_size=9))
def test_repeated_epoch_queries_truncate_exactly_the_records_that_the_leader_lacks(
    rounds: list[tuple[int, int, int]],
) -> None:
    """KIP-279: this also holds if elections happen faster than replication."""
    history = History(rounds)
    leader_log, follower_log = history.logs[history.leader], history.logs[1 - history.leader]
    leader = epochs_of([epoch for epoch, _ in leader_log])
    if leader.latest < history.epoch:
        leader.assign(history.epoch, len(leader_log))  # as a leader does before it appends
    follower = epochs_of([epoch for epoch, _ in follower_log])
    end = len(follower_log)
    for _ in range(len(rounds) + 1):
        response = leader.end_offset_for(follower.latest, len(leader_log))
        if not end or (response.epoch == follower.latest and response.end_offset >= end):
            break
        end = min(response.end_offset, follower.end_offset_for(response.epoch, end).end_offset)
        follower.truncate_from_end(end)
    assert end == history.common_prefix()


def test_a_new_leader_replaces_an_epoch_that_wrote_nothing() -> None:
    epochs = LeaderEpochs([(1, 0), (2, 5)])
    epochs.assign(4, 5)
    assert epochs.entries == [(1, 0), (4, 5)]


def test_an_epoch_keeps_its_first_start() -> None:
    epochs = LeaderEpochs([(1, 0)])
    version = epochs.version
    epochs.assign(1, 7)
    assert epochs.entries == [(1, 0)]
    assert epochs.version == version


def test_every_change_increments_the_version() -> None:
    epochs = LeaderEpochs([(1, 0), (2, 5), (3, 9)])
    seen = {epochs.version}
    epochs.truncate_from_end(9)
    seen.add(epochs.version)
    epochs.truncate_from_start(2)
    seen.add(epochs.version)
    epochs.clear()
    seen.add(epochs.version)
    assert len(seen) == 4
