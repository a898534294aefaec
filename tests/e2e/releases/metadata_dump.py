"""Prints all metadata of a stored controller, as whichever release is on the path reads it: metadata_dump.py DIRECTORY

First come the records that each command of the journal makes, and then the resulting image.
"""

import shutil
import sys
import tempfile
from pathlib import Path

from google.protobuf.text_format import MessageToString

from cluster.host.disk import HostDisk
from cluster.metadata.records import CausedRecord
from cluster.metadata.serde import codec
from cluster.metadata.snapshot import MetadataSnapshot, snapshot_of
from cluster.rpc import controller_pb2
from controller.machine import ControllerMachine
from controller.raft.copy import read_voter_identity
from controller.raft.settings import RaftSettings
from controller.raft.storage import VoterStorage

#: The first byte of a Raft entry that holds a command.
COMMAND = b"\0"


class Lines(list):
    def on_snapshot(self, image):
        pass

    def on_entry(self, entry, image):
        for each in entry.records:
            record = controller_pb2.CausedRecord.FromString(codec(CausedRecord).encode(each)).record
            self.append(f"{entry.offset}: {MessageToString(record, as_one_line=True)}")


def dump(directory):
    """`directory` is a node's `__cluster_metadata`. Opening may change its files, so this reads a copy."""
    lines = Lines()
    machine = ControllerMachine(lines)
    with tempfile.TemporaryDirectory() as scratch:
        disk = HostDisk(shutil.copytree(directory, f"{scratch}/copy"))
        storage = VoterStorage(read_voter_identity(disk), disk, machine, RaftSettings())
        snapshot, journal = storage.open(), storage.journal
        for entry in map(journal.entry, range(len(journal))):
            if entry.command[:1] == COMMAND and (snapshot is None or entry.index > snapshot.last_index):
                machine.apply(entry.index, entry.term, entry.command[1:])
        journal.close()
        disk.close()
    image = controller_pb2.MetadataSnapshot.FromString(codec(MetadataSnapshot).encode(snapshot_of(machine.image)))
    for field, value in image.ListFields():
        for each in value if field.is_repeated else [value]:
            lines.append(f"{field.name}: {MessageToString(each, as_one_line=True) if field.message_type else each}")
    return "".join(f"{line}\n" for line in lines)


if __name__ == "__main__":
    print(dump(Path(sys.argv[1])), end="")
