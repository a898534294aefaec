"""Random faults for a rig, from a seed: crashes, power losses, partitions, resets, delays, proposals, snapshots.

Up to five voters, which also lose their disks, must keep Raft's safety, and never have two majorities.
"""

import random
from collections.abc import Callable

from cluster.diagnostics.outage import majority
from controller.raft.journal import VoterMembership
from controller.raft.settings import RaftSettings
from tests.unit.controller.raft.rig import Rig, Violation

CONVERGENCE_MS = 10_000


def storm(
    seed: int,
    duration_ms: int = 60_000,
    *,
    size: int = 3,
    is_synced: bool = True,
    changes_voters: bool = False,
    make_rig: Callable[..., Rig] = Rig,
) -> Rig:
    """Run a storm of random faults. Raises Violation if an invariant breaks during the faults or after healing."""
    rng = random.Random(seed * 7919 + 13)
    settings = RaftSettings(
        # Without syncs, a torn snapshot would be rejected at startup and hide the data loss that the test looks for.
        snapshot_entries=rng.choice([5, 20, 100_000]) if is_synced else 100_000,
        retained_entries=rng.choice([0, 3, 10]),
        snapshot_chunk_bytes=rng.choice([40, 4096]),
        batch_bytes_max=rng.choice([60, 200, 65536]),
        batches_max=rng.choice([1, 4]),
        command_bytes_max=50,
        in_flight_max=rng.choice([4, 256]),
    )
    # A quorum that grows starts with some of the nodes. The stored set overrides this list, also after a wipe.
    initial = {"voters": list(range(1, rng.choice([2, 3, size]) + 1))} if changes_voters else {}
    rig = make_rig(seed, size, settings, is_synced=is_synced, **initial)
    rig.sync_ms = rng.choice([(0, 1), (0, 5), (5, 60)])
    down: set[int] = set()
    whole: set[int] = set()
    number = 0
    while rig.clock.time_ms < duration_ms:
        if changes_voters and rng.random() < 0.3:
            _change_voters(rig, rng, whole)
        dice = rng.random()
        if dice < 0.55:
            number = _propose(rig, rng, number)
        elif dice < 0.65:
            a, b = rng.sample(rig.ids, 2)
            rig.reset_link(a, b)
        elif dice < 0.70:
            rig.disconnect(*rng.sample(rig.ids, 2))
        elif dice < 0.73:
            rig.partition(set(rng.sample(rig.ids, rng.randint(1, size // 2))))
        elif dice < 0.75:
            rig.hold(*rng.sample(rig.ids, 2))
        elif dice < 0.82:
            rig.heal()
        elif dice < 0.86:
            _crash(rig, rng, down)
        elif dice < 0.867 and is_synced:
            _wipe(rig, rng, whole)
        elif dice < 0.95:
            if down:
                node_id = rng.choice(sorted(down))
                down.discard(node_id)
                rig.start(node_id)
        else:
            rig.latency_ms = rng.choice([(1, 3), (5, 30), (50, 90), (10, 200)])
        rig.run(rng.choice([10, 20, 50, 200]))
    settle(rig, down)
    return rig


def settle(rig: Rig, down: set[int]) -> None:
    """End all faults, and check that the voters converge in time and keep every acknowledged command."""
    rig.latency_ms, rig.sync_ms = (1, 3), (0, 1)
    for node_id in sorted(down):
        rig.start(node_id)
    rig.heal()
    if not rig.run(CONVERGENCE_MS, rig.is_converged):
        roles = {node_id: node.voter.role for node_id, node in rig.nodes.items()}
        raise Violation(f"no convergence {CONVERGENCE_MS} ms after the last fault: {roles}")
    rig.check_acknowledged()


def _propose(rig: Rig, rng: random.Random, number: int) -> int:
    for _ in range(rng.choice([1, 1, 5])):
        leader = rig.leader()
        node_id = leader if leader is not None and rng.random() < 0.8 else rng.choice(sorted(rig.nodes) or [0])
        if node_id:
            rig.propose(node_id, b"c%d" % number)
            number += 1
    return number


def _change_voters(rig: Rig, rng: random.Random, whole: set[int]) -> None:
    """Ask any node that considers itself the leader for a change, which may also leave no running majority."""
    leaders = [node_id for node_id, node in sorted(rig.nodes.items()) if node.voter.role.is_leader]
    if not leaders:
        return
    leader = rng.choice(leaders)
    whole |= {node_id for node_id in rig.nodes if rig.membership(node_id) is VoterMembership.VOTER}
    current = rig.voter(leader).voters
    changed = rng.choice([node_id for node_id in rig.ids if node_id != leader])
    voters = set(current.ids) ^ {changed} if current.index else set(current.ids)
    # Voters with empty disks do not count, and only a majority without them can admit them.
    if voters == set(current.ids) or len(voters & whole) >= majority(len(voters)):
        rig.change_voters(leader, voters)


def _wipe(rig: Rig, rng: random.Random, whole: set[int]) -> None:
    """Wipe one disk, but only after all voters have become full members again."""
    whole |= {node_id for node_id in rig.nodes if rig.membership(node_id) is VoterMembership.VOTER}
    # Fewer than three voters do not survive the loss of a disk.
    is_tolerated = all(len(each.voters) >= 3 for each in rig.checker.electors.values())
    is_changing = any(call.outcome is None for call in rig.changes[-1:])
    if rig.nodes and len(whole) == len(rig.ids) and is_tolerated and not is_changing:
        node_id = rng.choice(sorted(rig.nodes))
        whole.discard(node_id)
        rig.wipe(node_id)


def _crash(rig: Rig, rng: random.Random, down: set[int]) -> None:
    """Crash a minority or occasionally all voters, sometimes with a power loss."""
    power = rng.random() < 0.6
    if rng.random() < 0.1:
        victims = sorted(rig.nodes)
    elif len(down) < (len(rig.ids) - 1) // 2:
        victims = [rng.choice(sorted(rig.nodes))]
    else:
        return
    for node_id in victims:
        rig.crash(node_id, power=power)
        down.add(node_id)
