"""The invariant of changes of the voters: two disjoint groups of controllers can never both elect a leader."""

from itertools import combinations
from typing import NamedTuple

from cluster.diagnostics.outage import majority
from controller.raft.journal import VoterMembership


class Elector(NamedTuple):
    """What a controller's log allows it to do in an election."""

    #: The term and index of its last entry.
    last: tuple[int, int]
    voters: tuple[int, ...]
    may_vote: bool


def elector_of(voter) -> Elector:
    last = voter._journal.last
    return Elector((last.term, last.index), voter.voters.ids, voter.membership is VoterMembership.VOTER)


def two_majorities(electors: dict[int, Elector]) -> str | None:
    """Describe two candidates that disjoint majorities would elect, or return None."""
    if len({each.voters for each in electors.values() if each.may_vote}) < 2:
        return None
    groups = [
        (candidate, {candidate, *others})
        for candidate, own in electors.items()
        if own.may_vote and candidate in own.voters
        for others in combinations(_supporters(candidate, electors), majority(len(own.voters)) - 1)
    ]
    for (first, first_group), (second, second_group) in combinations(groups, 2):
        if first_group.isdisjoint(second_group):
            return f"{sorted(first_group)} can elect {first}, and {sorted(second_group)} can elect {second}: {electors}"
    return None


def _supporters(candidate, electors):
    own = electors[candidate]
    others = ((node, electors[node]) for node in own.voters if node != candidate and node in electors)
    return [node for node, other in others if other.may_vote and other.last <= own.last]
