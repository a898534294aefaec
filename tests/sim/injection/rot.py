"""Bit rot: which bit is flipped, and whether the cluster has healed.

The observer reads the media without the rot, so its other invariants judge what each replica ought to hold. H1: no
consumer gets a damaged batch. H2: no rot is left in the end. H3: a repair writes what was there before.

Rot that loses data by design is left out: in the last sound copy of a batch, above the recovery point, in the last
records of a journal, and in a second controller. Files without checksums get a flip that makes them unreadable.
"""

import random

from broker.log import names
from controller.raft.journal import _RECORD, _RECORD_MAGIC
from tests.sim.checks.invariants import Watched
from tests.sim.checks.replicas import StoredBatch, stored_entry
from tests.sim.simulator.disk import Inode
from tests.sim.simulator.world import Machine, World

#: The bytes of a batch that its checksum does not cover, and the checksum.
_UNCOVERED = 21
_INDEXES = (names.INDEX_SUFFIX, names.TIME_INDEX_SUFFIX)
_TEXTS = (names.LEADER_EPOCH_CHECKPOINT, names.HIGH_WATERMARK_CHECKPOINT)
_RAFT_FILES = ("raft/journal", "raft/snapshot")


class Rot:
    def __init__(self, world: World) -> None:
        self._world = world
        self._random = random.Random(world.scenario.seed * 15_485_863 + 11)
        #: The only node whose controller's files rot.
        self._controller: int | None = None

    def flip(self, machine: Machine) -> str | None:
        """Flip a bit on `machine`, and return the kind of file; None if there is no bit that may rot."""
        flip = self._random.choice((*[self._flip_in_batch] * 4, self._flip_beside_log, self._flip_in_raft))
        return flip(machine)

    def _flip(self, inode: Inode, position: int, bit: int | None = None) -> None:
        inode.rot[position] = 1 << (self._random.randrange(8) if bit is None else bit)

    def _flip_in_batch(self, machine: Machine) -> str | None:
        observer, medium = self._world.observer, machine.media["broker"]
        broker = observer.brokers.get(machine.node)
        if broker is None or not broker.replicas:
            return None
        key, watched = self._random.choice(list(broker.replicas.items()))
        name, state = watched.partition.log.partition, observer.image.partition(key.topic_id, key.partition)
        # The replicas of shifting topics move, which may remove the sound copy.
        count = self._settled_batches(machine, watched)
        if state is None or name.topic.startswith("shifting") or not count:
            return None
        # Prefer the newest batches, which consumers may not have read yet.
        place = self._random.choice((count - 1, self._random.randrange(count)))
        staying = set(state.replicas) - {machine.node, *state.adding_replicas, *state.removing_replicas}
        if not any(self._has_sound_copy(node, key, place) for node in staying):
            return None
        batch = watched.mirror.batches[place]
        within = self._random.randrange(self._random.choice((_UNCOVERED, len(batch.data))))
        self._flip(medium.find(batch.path), batch.position + within)
        observer.rotted.add((machine.node, name))
        return "batch"

    def _settled_batches(self, machine: Machine, watched: Watched) -> int:
        """The number of batches that are committed and below the recovery point on disk."""
        entry = stored_entry(machine.media["broker"], watched.partition.log.partition)
        recovery_point = 0 if entry is None else entry.recovery_point
        return watched.mirror.index_of(min(recovery_point, watched.mirror.verified))

    def _has_sound_copy(self, node: int, key, place: int) -> bool:
        machine, broker = self._world.machines[node], self._world.observer.brokers.get(node)
        watched = None if broker is None else broker.replicas.get(key)
        if watched is None or place >= self._settled_batches(machine, watched):
            return False
        batch = watched.mirror.batches[place]
        inode = machine.media["broker"].find(batch.path)
        return isinstance(inode, Inode) and not any(_holds(batch, at) for at in inode.rot)

    def _flip_beside_log(self, machine: Machine) -> str | None:
        rotted = {name for node, name in self._world.observer.rotted if node == machine.node}
        files = [
            (path, inode)
            for path, inode in machine.media["broker"].files().items()
            if inode.content and not inode.pending and path.endswith((*_INDEXES, *_TEXTS, names.SNAPSHOT_SUFFIX))
            if not (path.endswith(names.LEADER_EPOCH_CHECKPOINT) and path.partition("/")[0] in map(str, rotted))
        ]
        if not files:
            return None
        path, inode = self._random.choice(files)
        self._flip(inode, self._random.randrange(len(inode.content)), 7 if path.endswith(_TEXTS) else None)
        return path.rpartition("/")[2].rpartition(".")[2]

    def _flip_in_raft(self, machine: Machine) -> str | None:
        if self._world.scenario.voter_changes_s is not None:
            return None  # fewer than three voters do not survive the loss of a journal
        path = self._random.choice(_RAFT_FILES)
        inode = machine.media["controller"].find(path)
        others = [
            each.running.get("controller")
            for each in self._world.machines.values()
            if each is not machine and each.config.is_controller
        ]
        if any(running is None or running.server._quorum.is_joining for running in others):
            return None
        if not isinstance(inode, Inode) or self._controller not in (None, machine.node):
            return None
        size = len(inode.durable)
        if path.endswith("journal"):
            # Only a later record proves that an earlier one was synced.
            last = inode.durable.rfind(_RECORD_MAGIC, 0, max(size - _RECORD.size + len(_RECORD_MAGIC), 0))
            size = min(_RECORD.unpack_from(inode.durable, last)[-1], size) if last >= 0 else 0
        if not size:
            return None
        self._controller = machine.node
        self._flip(inode, self._random.randrange(size))
        return path


def _holds(batch: StoredBatch, position: int) -> bool:
    return batch.position <= position < batch.position + len(batch.data)


def remaining_rot(world: World) -> list[str]:
    """The files in use that are still damaged.

    Producer snapshots are left out, as they are dropped when they are read. So are the index files of active segments,
    which are rewritten from memory, and stray logs, which nobody reads or repairs until they are restored.
    """
    found = []
    for machine in world.machines.values():
        running = machine.running.get("broker")
        logs = [] if running is None or running.server._logs is None else running.server._logs.logs.values()
        unused = {log._segments.active.path(suffix) for log in logs for suffix in _INDEXES}
        for medium in machine.media.values():
            for path, inode in medium.files().items():
                is_in_use = not any(word in path for word in ("delete", "damaged", "-stray/", names.SNAPSHOT_SUFFIX))
                if inode.rot and is_in_use and path not in unused:
                    found.append(f"{path} on {machine.name}")
    return found


def changed_batches(world: World) -> list[str]:
    """The batches of rotted logs that differ from what was appended."""
    return [
        f"{watched.mirror.where} at offset {batch.header.base_offset}"
        for broker in world.observer.brokers.values()
        for watched in broker.replicas.values()
        if (broker.node, watched.partition.log.partition) in world.observer.rotted
        for batch in watched.mirror.batches
        if broker.medium.find(batch.path).content[batch.position : batch.position + len(batch.data)] != batch.data
    ]
