"""Applies journals with whichever release is on the path, and prints the records of each command in one line.

A line of the input file is one journal: its encoded commands in hexadecimal.
"""

import sys
from pathlib import Path

from google.protobuf.text_format import MessageToString

from cluster.metadata.records import CausedRecord
from cluster.metadata.serde import codec
from cluster.rpc import controller_pb2
from controller import machine


class Records(list):
    def on_entry(self, entry, image):
        self.extend(entry.records)


def replay(file):
    for journal in file.read_text().splitlines():
        records = Records()
        controller = machine.ControllerMachine(records)
        for index, command in enumerate(journal.split(), 1):
            records.clear()
            controller.apply(index, 1, bytes.fromhex(command))
            messages = (controller_pb2.CausedRecord.FromString(codec(CausedRecord).encode(each)) for each in records)
            yield " ".join(MessageToString(each.record, as_one_line=True) for each in messages)


if __name__ == "__main__":
    print(machine.__file__, *replay(Path(sys.argv[1])), sep="\n")
