"""Recognize a leader whose log contradicts what this voter has committed.

Raft rules that out only while no voter forgets. A voter on an older copy of its disk can elect a leader that lacks
committed entries. That leader may even reuse a term, so that equal indexes and terms no longer mean equal entries.

Source: the Raft paper, figure 3 (Leader Completeness and Log Matching).
"""

from typing import Final

import crc32c

from cluster.rpc.raft_pb2 import AppendEntries
from controller.raft.barrier import StorageCorrupt
from controller.raft.journal import NO_OP, Journal

#: How many no-op entries `command_checksum` skips. They are the same in every history.
_NO_OPS_MAX: Final = 64


class HistoriesDiverged(StorageCorrupt):
    """Two controllers have different metadata, and only the operator can choose between them."""

    def __init__(self, node_id: int, leader_id: int, evidence: str) -> None:
        super().__init__(
            f"controllers {node_id} and {leader_id} have different histories of the metadata ({evidence}): some "
            "controller has voted after it was started from an older copy of its disk, such as a snapshot. Controller "
            f"{node_id} is stopping and keeps its metadata. Stop all nodes, and copy the history that you want to keep "
            "to every other controller with `blumfeld salvage metadata`"
        )
        self.leader_id = leader_id


def command_checksum(journal: Journal, index: int) -> int:
    """Return a checksum of the last command up to `index`, which is in the log, or 0 if no command is near."""
    last = index - journal.first.index
    # The first entry may be a placeholder for the last one of a snapshot.
    for position in range(last, max(0, last - _NO_OPS_MAX), -1):
        if (command := journal.entry(position).command) != NO_OP:
            checksum: int = crc32c.crc32c(command, last - position)
            return checksum
    return 0


def contradicts_committed(journal: Journal, index: int, term: int) -> bool:
    """Return whether a log with an entry of `term` at `index` cannot hold all committed entries of `journal`."""
    if index < journal.first.index:
        return term > journal.first.term
    if index <= journal.commit_index:
        return term != journal.term_at(index)
    return term < journal.last_committed.term


def find_divergence(journal: Journal, message: AppendEntries, committed_at_start: int) -> str | None:
    """Return the evidence that the current leader, which sent `message`, has another history than `journal`, if any."""
    index, term = message.prev_log_index, message.prev_log_term
    # A heartbeat names the leader's last entry. It may be delayed, but it is not older than this process.
    if not message.entries and index < committed_at_start:
        return f"the leader's log ends at entry {index}, but entry {committed_at_start} was committed"
    if contradicts_committed(journal, index, term):
        return f"they differ at or before entry {index}"
    checksum = message.command_checksum
    if checksum and journal.term_at(index) == term and command_checksum(journal, index) not in (0, checksum):
        return f"they differ at or before entry {index}"
    for index, entry in enumerate(message.entries, message.prev_log_index + 1):
        position = index - journal.first.index
        must_match = position > 0 and journal.term_at(index) == entry.term
        is_different = must_match and journal.entry(position).command != entry.command
        if is_different or contradicts_committed(journal, index, entry.term):
            return f"they differ at entry {index}"
    return None
