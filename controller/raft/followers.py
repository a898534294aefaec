"""When a leader last heard of each follower, and when that one last lacked nothing. For people: decides nothing."""

from cluster.seams import VoterState


class FollowerTimes:
    """Times in ms of the leader's clock."""

    def __init__(self) -> None:
        self._heard_ms: dict[int, int] = {}
        self._caught_up_ms: dict[int, int] = {}

    def on_answer(self, peer: int, now_ms: int, *, holds_all: bool) -> None:
        self._heard_ms[peer] = now_ms
        if holds_all:
            self._caught_up_ms[peer] = now_ms

    def on_disconnected(self, peer: int) -> None:
        """However recent its last answer is, it is no sign of life any more."""
        self._heard_ms.pop(peer, None)

    def clear(self) -> None:
        """This voter does not lead any more."""
        self._heard_ms.clear()
        self._caught_up_ms.clear()

    def state(self, peer: int, match_index: int, now_ms: int) -> VoterState:
        """`match_index` is the last entry that `peer` is known to hold; 0 for none."""
        heard_ms, caught_up_ms = self._heard_ms.get(peer), self._caught_up_ms.get(peer)
        return VoterState(
            voter_id=peer,
            last_index=match_index or None,
            silent_ms=None if heard_ms is None else now_ms - heard_ms,
            behind_ms=None if caught_up_ms is None else now_ms - caught_up_ms,
        )
