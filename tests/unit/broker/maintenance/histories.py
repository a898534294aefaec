"""Replicas whose logs have been through everything that leaves a file, and what a reader gets from them."""

import copy
from contextlib import suppress

from broker.log.catalog.exports import exported_files
from cluster.records.batch import parse_header
from cluster.records.record import ControlType, decode_records
from cluster.storage import restore_file
from tests.sim.simulator.disk import Folder, Inode, Medium
from tests.unit.broker.api.rig import partition_image
from tests.unit.broker.log.cleaner.compacted import keyed
from tests.unit.broker.log.logs import NOW, marker, write_catalog
from tests.unit.broker.maintenance.rig import Broker, stamped

DAY_MS = 24 * 3_600_000


def replicas_on(media, policy):
    """Return brokers, not started yet, with copies of `media`."""
    brokers, ids = [], tuple(range(1, len(media) + 1))
    for broker_id, medium in zip(ids, media, strict=True):
        brokers.append(Broker(broker_id, brokers, policy, partition_image(leader=-1, epoch=9, replicas=ids, isr=ids)))
        brokers[-1].medium = copy_of(medium)
    return brokers


def copy_of(medium, seed=0):
    """Return a medium with the same files and the same unsynced changes, and without locks."""
    copies = {}

    def of_node(node):
        if node is not None and id(node) not in copies:
            new = copies[id(node)] = type(node)()
            new.__dict__.update({key: copy.copy(value) for key, value in vars(node).items() if "lock" not in key})
            if isinstance(node, Folder):
                new.entries, new.durable, *new.changes = map(of_names, (node.entries, node.durable, *node.changes))
        return copies.get(id(node))

    def of_names(names):
        return {name: of_node(node) for name, node in names.items()}

    new = Medium(seed)
    new.root = of_node(medium.root)
    return new


def put(medium, path, content):
    """Durably give a file this content, or delete the file if that is None."""
    directory, _, name = path.rpartition("/")
    folder = medium.find(directory)
    inode = None if content is None else folder.entries.get(name, Inode())
    if inode is not None:
        inode.content, inode.durable, inode.pending = bytearray(content), bytearray(content), []
    folder.change({name: inode})
    folder.sync(folder.made)


def flipped(content, rng, within=None):
    used = min(len(content.rstrip(b"\0")), within or len(content))
    at = rng.randrange(used or 1)
    return content[:at] + bytes(byte ^ 1 << rng.randrange(8) for byte in content[at : at + 1]) + content[at + 1 :]


HARMS = {
    "deleted": lambda content, older, rng: None,
    "emptied": lambda content, older, rng: b"",
    "cut": lambda content, older, rng: content[: len(content.rstrip(b"\0")) // 2],
    "older": lambda content, older, rng: older or content,
    "one bit": lambda content, older, rng: flipped(content, rng),
    # In a log file, these are the bytes that no checksum covers.
    "one early bit": lambda content, older, rng: flipped(content, rng, 17),
}


def write_round(broker, number):
    """Append, in a new leader epoch, a tombstone and transactions that overlap, span segments, commit and abort."""

    def data(producer_id, sequence, *keys):
        pairs = [(key, b"%d" % number * 40) for key in keys]
        return keyed(*pairs, timestamp=NOW + number, producer_id=producer_id, sequence=sequence, transactional=True)

    for batch in (
        keyed((b"kept %d" % number, b"v"), (b"updated", b"%d" % number), (b"deleted %d" % number, b"v")),
        data(7, 3 * number, b"aborted %d" % number),
        data(8, number, b"committed %d" % number),
        keyed((b"deleted %d" % (number - 1), None), timestamp=NOW + number),
        marker(7, ControlType.ABORT),
        data(7, 3 * number + 1, b"after an abort %d" % number, b"updated"),
        marker(8, ControlType.COMMIT),
        marker(7, ControlType.COMMIT),
    ):
        broker.append(stamped(batch, broker.log.log_end_offset, number))


def checkpoint(broker):
    write_catalog(broker.logs)
    broker.logs.files.settle_all()
    for name, content in exported_files(broker.logs.catalog.stored).items():
        restore_file(broker.logs.disk, name, content)


def with_history(policy, count=3):
    """Return running replicas, and a copy of each medium from half way."""
    brokers, older = replicas_on([Medium(0)] * count, policy), []
    for broker in brokers:
        broker.start()
        for number in range(5):
            write_round(broker, number)
            if policy == "compact" and number in (1, 3):
                broker.compact(NOW + number * DAY_MS)
            if policy == "delete" and number in (0, 3):
                broker.log.increment_log_start_offset(1 + number)
            if number == 2:
                broker.stop()
                older.append(copy_of(broker.medium))
                broker.start()
        for path in broker.log.listing.take_removed_files():
            put(broker.medium, path, None)
        checkpoint(broker)
    return brokers, older


def compacted_differently(passes):
    written = replicas_on([Medium(0)] * 2, "compact")
    for broker, count in zip(written, passes, strict=True):
        broker.start()
        for number in range(6):
            write_round(broker, number)
            if number >= 6 - count:
                broker.log.roll()
                broker.compact(NOW + 2 * number * DAY_MS)
        assert bool(broker.log.purge.offset) == (count > 1)
    return written


def fetch(log, offset):
    """Return the records of one batch that a read_committed consumer gets at `offset`, and the next offset."""
    piece = log.read(offset, 1, log.last_stable_offset(log.log_end_offset))
    if not piece.data:
        return None
    header = parse_header(piece.data)
    aborted = {each.producer_id for each in log.aborted_transactions(header.base_offset, piece.next_offset)}
    is_hidden = header.is_control or (header.is_transactional and header.producer_id in aborted)
    records = [] if is_hidden else decode_records(piece.data, header)
    return [(each.offset, each.key, each.value, each.timestamp) for each in records], piece.next_offset


def answers(broker):
    """Return the answer to every question of a reader. A question that fails, or has to wait, is left out."""
    log = broker.log
    found = {"offsets": (log.log_start_offset, log.log_end_offset), "epochs": log.epochs.entries}
    questions = [(fetch, offset) for offset in range(log.log_start_offset, log.log_end_offset)]
    questions += [(type(log).offset_for_timestamp, NOW + number) for number in range(5)]
    for ask, argument in questions:
        try:
            if (answer := ask(log, argument)) is not None:
                found[argument] = answer
        except OSError as error:
            broker.replicas.on_storage_error(error)
    return found


def committed(log):
    """Return the records that a read_committed consumer gets from the start on, until a read fails or has to wait."""
    records, offset = [], log.log_start_offset
    with suppress(OSError):
        while (answer := fetch(log, offset)) is not None:
            records += [record for record in answer[0] if record[0] >= offset]
            offset = answer[1]
    return records


def latest_values(records):
    return {key: value for key, value in {record[1]: record[2] for record in records}.items() if value is not None}
