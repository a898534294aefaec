"""The set of voters, and how it changes with the log.

A quorum starts with the ids in its configuration. Once the leader has stored the set in the log, the log decides:

- An entry holds the whole set, and takes effect when it is appended. Truncating the entry restores the previous set.
- The leader changes one voter at a time, and only after the previous set and an entry of its own term are committed.
  Any majority of one set then overlaps any majority of the next.

Source: Ongaro's dissertation, 4.1, with the rule about the leader's term from his post "bug in single-server membership
changes" (raft-dev, 2015); KIP-853.
"""

from collections.abc import Iterable, Mapping
from typing import Final

from google.protobuf.message import DecodeError

from cluster.ids import Endpoint
from cluster.rpc.raft_pb2 import VoterAddress, Voters
from cluster.structures.value_class import value_class
from controller.raft.journal import Journal

#: The command type byte of an entry that holds a set of voters. The library uses 0 to 3.
VOTERS: Final = b"\x10"


@value_class(frozen=True, slots=True, kw_only=True)
class VoterSet:
    #: The index of the entry that holds this set; 0 for the initial set, which is not in the log.
    index: int
    ids: tuple[int, ...]
    #: Empty for the initial set.
    addresses: Mapping[int, Endpoint]


def initial_set(ids: Iterable[int]) -> VoterSet:
    return VoterSet(index=0, ids=tuple(sorted(ids)), addresses={})


def encode_voters(addresses: Mapping[int, Endpoint]) -> bytes:
    voters = [VoterAddress(id=voter, host=at.host, port=at.port) for voter, at in sorted(addresses.items())]
    return Voters(voters=voters).SerializeToString()


def decode_voters(data: bytes, index: int) -> VoterSet:
    """Parse the output of `encode_voters`, which the entry at `index` holds. Raises ValueError."""
    try:
        addresses = {voter.id: Endpoint(voter.host, voter.port) for voter in Voters.FromString(data).voters}
    except DecodeError as error:
        raise ValueError(f"the voters of entry {index} cannot be decoded: {error}") from None
    if not addresses:
        raise ValueError(f"entry {index} names no voter")
    return VoterSet(index=index, ids=tuple(sorted(addresses)), addresses=addresses)


class VoterHistory:
    """The sets of voters in a log, from the one that its snapshot holds to the current one."""

    def __init__(self, journal: Journal, oldest: VoterSet) -> None:
        self._journal = journal
        self._sets = [oldest]
        self.reload(oldest.index + 1)

    @property
    def current(self) -> VoterSet:
        return self._sets[-1]

    def reload(self, index: int) -> None:
        """Read the sets from entry `index` on again, after the log has changed there."""
        journal = self._journal
        index = max(index, self._sets[0].index + 1)
        while self._sets[-1].index >= index:
            self._sets.pop()
        for entry in journal.entries(max(0, index - journal.first.index), len(journal)):
            if entry.command[:1] == VOTERS:
                self._sets.append(decode_voters(entry.command[1:], entry.index))

    def trim(self, index: int) -> VoterSet:
        """Return the set in effect at the committed entry `index`, and forget the earlier ones."""
        while len(self._sets) > 1 and self._sets[1].index <= index:
            del self._sets[0]
        return self._sets[0]
