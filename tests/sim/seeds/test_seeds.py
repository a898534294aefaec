"""Single seeds, for situations that the standard seeds rarely reach."""

from dataclasses import replace

from tests.sim.injection.schedule import parse_schedule
from tests.sim.run import run
from tests.sim.scenario import draw, draw_with_mirror, draw_without_share_group
from tests.sim.simulator.disk import SimFile


def test_the_ledger_of_a_mirror_survives_power_cuts_like_its_flushed_topic():
    assert run(draw_with_mirror(33399, 15.0)).violation is None


def test_a_leader_with_a_full_disk_hands_over_after_an_unclean_election():
    """A replica with a longer log returns before the handover, and must not be preferred to the one that is in sync."""
    assert run(draw(20828086, 40.0)).violation is None


def test_a_failed_sync_at_startup_loses_only_unacknowledged_data(monkeypatch) -> None:
    """Only some kills leave an unsynced tail, so the fault times are shifted until one does."""
    sync = SimFile._sync

    def fail_only_in_logs(file, inode, up_to):
        """A start syncs the catalog first, which would take the one failure."""
        return sync(file, inode, up_to) if file.path.endswith(".log") and inode.pending else inode.sync(up_to)

    monkeypatch.setattr(SimFile, "_sync", fail_only_in_logs)

    def loses_a_tail(slow_at_s: int) -> bool:
        lines = [f"at {slow_at_s} slow disk {node} for 2.0 s" for node in (1, 2, 3)]
        lines.append(f"at {slow_at_s + 1} kill all for 3.0 s")
        # An odd millisecond selects the broker's disk.
        lines += [f"at {slow_at_s + 2}.001 sync error {node} for 3.0 s" for node in (1, 2, 3)]
        result = run(replace(draw_without_share_group(15085, slow_at_s + 8.0), faults=parse_schedule("\n".join(lines))))
        assert result.violation is None
        return "tails lost to a failed sync" in result.coverage

    assert any(map(loses_a_tail, range(2, 14)))
