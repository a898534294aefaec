"""Loses, cuts, ages and changes a broker's files. They come from a listing, so a new kind of file is covered too.

The listing has the files of the log directory itself, and those of the logs that `stored_topics.py` judges. A fault
leaves one file of the catalog and one in-sync replica of each log intact. Only `lose_all_copies` leaves no replica.

F2: all replicas become whole, and nothing has to be given up while a replica has the records.
"""

import logging
import random
from collections import defaultdict
from string import digits

from broker.log import names
from cluster.ids import TopicPartition
from cluster.metadata.topic_names import INTERNAL_TOPICS
from cluster.records.batch import iterate_batches
from cluster.storage import TEMPORARY_SUFFIX
from tests.sim.injection.schedule import FaultKind

logger = logging.getLogger(__name__)

#: Without these files a broker stops or refuses to start, until the operator acts.
#: The journal also has the records of the logs that are not exposed; `storage/test_journal.py` harms it.
_SPARED = (names.META_PROPERTIES, names.LOCK, names.JOURNAL)
#: Harm to these files may need the copy of another replica.
_RECORDS = (names.LOG_SUFFIX, names.GAP_INDEX_SUFFIX)
#: How often a kind of file is chosen, compared with any other kind.
_WEIGHTS = {names.LOG_SUFFIX: 24, names.TXN_INDEX_SUFFIX: 4, names.GAP_INDEX_SUFFIX: 4, "directory": 4}
_WEIGHTS |= dict.fromkeys(names.CATALOGS, 2) | {names.SNAPSHOT_SUFFIX: 3}
COVERAGE = tuple(f"harmed {what}" for what in (*_WEIGHTS, "a second replica", "while running", "while stopped"))


def exposed_partitions(world):
    stored = [plan.name for plan in world.scenario.stored]
    partitions = (TopicPartition(topic.name, number) for topic, number, _ in world.observer.image.partitions())
    return [name for name in partitions if stored and name.topic in (*stored, *INTERNAL_TOPICS)]


def logs_of(world, name):
    """Return the log of each replica, which is None unless its broker is registered."""
    observer, topic = world.observer, world.observer.image.topic(name.topic)
    brokers = {
        node: observer.brokers.get(node) for node in (topic.partitions[name.partition].replicas if topic else ())
    }
    return {
        node: broker.server._logs.logs.get(name) if broker and observer.is_registered(broker) else None
        for node, broker in brokers.items()
    }


def is_whole(world, node, name):
    """Return whether a replica is in sync, knows of no damage, and has all its log files."""
    log, medium = logs_of(world, name)[node], world.machines[node].media["broker"]
    if log is None or node not in _state(world, name).isr or log.damage() or log.to_remove:
        return False
    return not log.files.deferred(log.directory) and all(
        (inode := medium.find(each.path(names.LOG_SUFFIX))) is not None and len(inode.content) >= each.size
        for each in log.segments
        # The files of a log that never had a record are restored at its first append.
        if (each.active and log.log_end_offset) or each.next_offset > log.log_start_offset
    )


def _state(world, name):
    return world.observer.image.topic(name.topic).partitions[name.partition]


class FileFaults:
    def __init__(self, world):
        self._world = world
        self._random = random.Random(world.scenario.seed * 179_424_673 + 23)
        #: The earlier contents of each node's files.
        self._older = defaultdict(list)
        #: For each replica, the path, inode and right content of the files whose harm may be unnoticed yet.
        self._harmed = defaultdict(list)
        #: The partitions that have lost all copies of some records.
        self.without_copy = set()

    def harm(self, machine, kind):
        """Harm one file, and return whether any may be harmed."""
        node, rng, count = machine.node, self._random, self._world.observer.count
        exposed = {str(name): name for name in exposed_partitions(self._world)}
        has_copy = {directory: self._has_copy(machine, name) for directory, name in exposed.items()}
        spared = (*_SPARED, names.CATALOGS[(self._world.scenario.seed + node) % 2])
        files, by_kind = machine.media["broker"].files(), defaultdict(list)
        for path, inode in files.items():
            directory, _, file = path.rpartition("/")
            older = self._older[node, path]
            if older[-1:] != [inode.content]:
                older.append(bytes(inode.content))
            is_possible = len(older) > 1 if kind is FaultKind.OLD_FILE else inode.content
            if directory:
                is_allowed = directory in exposed and (
                    has_copy[directory] or not file.lstrip(digits).startswith(_RECORDS)
                )
            else:
                is_allowed = file.removesuffix(TEMPORARY_SUFFIX) not in spared
            if is_possible and is_allowed:
                weight = 1 if directory.startswith("__") else 4
                by_kind[names.DELETED_SUFFIX if file.endswith(names.DELETED_SUFFIX) else file.lstrip(digits)] += [
                    path
                ] * weight
                if has_copy.get(directory) and kind is FaultKind.LOSE_FILE:
                    by_kind["directory"] += [directory] * weight
        if not by_kind:
            return False
        (chosen,) = rng.choices(list(by_kind), [_WEIGHTS.get(each, 1) for each in by_kind])
        path = rng.choice(by_kind[chosen])
        name = exposed.get(path.partition("/")[0])
        if name is not None and any(self._harmed[other, name] for other in self._world.machines if other != node):
            count("harmed a second replica")
        self._put(
            node, name, path, None if kind is FaultKind.LOSE_FILE else self._changed(kind, self._older[node, path])
        )
        count(f"harmed {chosen}")
        count(f"harmed while {'running' if 'broker' in machine.running else 'stopped'}")
        return True

    def lose_all_copies(self):
        """Damage the batch or delete the segment with one offset on all replicas. Return whether that was possible."""
        world, rng = self._world, self._random
        for name in (TopicPartition(plan.name, 0) for plan in world.scenario.stored if plan.gives_up):
            logs = logs_of(world, name)
            if not logs or not all(self._is_intact(node, name) for node in logs):
                continue
            entries = [log.listing.catalog.stored.logs.get(log.directory) for log in logs.values()]
            end_offset = min(min(each.recovery_point, each.high_watermark) if each else 0 for each in entries)
            if offsets := range(max(log.log_start_offset for log in logs.values()), end_offset):
                offset = rng.choice(offsets)
                for node, log in logs.items():
                    self._lose_offset(node, log, offset)
                self.without_copy.add(name)
                return True
        return False

    def _lose_offset(self, node, log, offset):
        segment = log.segments.floor(offset)
        path = segment.path(names.LOG_SUFFIX)
        content = self._world.machines[node].media["broker"].content(path, 0)
        stored = log.listing.catalog.stored.logs[log.directory]
        if not segment.active and segment.next_offset <= stored.recovery_point and self._random.random() < 0.3:
            self._put(node, log.partition, path, None)
            return
        for position, header in iterate_batches(b"" if segment.damage else content[: segment.size]):
            if header.base_offset <= offset < header.next_offset:
                self._put(node, log.partition, path, self._flipped(content, range(position, position + header.size)))

    def _has_copy(self, machine, name):
        state = _state(self._world, name)
        if machine.node not in state.replicas or state.adding_replicas:
            return False
        intact = [self._is_intact(node, name) for node in state.replicas if node != machine.node]
        # Two brokers that go on writing to harmed files could acknowledge records that no disk has.
        return all(intact) if "broker" in machine.running else any(intact)

    def _is_intact(self, node, name):
        if not is_whole(self._world, node, name):
            return False
        medium, harmed = self._world.machines[node].media["broker"], self._harmed[node, name]
        harmed[:] = [
            (path, inode, right)
            for path, inode, right in harmed
            if medium.find(path) is inode and not right.startswith(inode.content[: len(right)])
        ]
        return not harmed

    def _changed(self, kind, contents):
        *older, content = contents
        if kind is FaultKind.OLD_FILE:
            return self._random.choice(older)
        used = range(len(content.rstrip(b"\0")) or 1)
        return content[: self._random.choice(used)] if kind is FaultKind.CUT_FILE else self._flipped(content, used)

    def _flipped(self, content, positions):
        changed = bytearray(content)
        changed[self._random.choice(positions)] ^= 1 << self._random.randrange(8)
        return bytes(changed)

    def _put(self, node, name, path, content):
        """Durably give a file this content, or delete the file if that is None."""
        medium = self._world.machines[node].media["broker"]
        directory, _, file = path.rpartition("/")
        folder, inode = medium.find(directory), medium.find(path)
        self._world.loop.note("harm", node, path)
        self._world.observer.rotted.add((node, name))
        if content is None:
            logger.info("node %d loses %s", node, path)
            folder.change({file: None})
            folder.sync(folder.made)
            return
        logger.info("node %d has %d wrong bytes for the %d of %s", node, len(content), len(inode.content), path)
        if names.LOG_SUFFIX in file:
            final_path = path[: path.index(names.LOG_SUFFIX)] + names.LOG_SUFFIX
            self._harmed[node, name].append((final_path, inode, bytes(inode.content)))
        inode.change(0, None)
        inode.change(0, content)
        inode.sync(inode.changes)
