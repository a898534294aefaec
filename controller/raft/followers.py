"""Track when each follower last responded and was last caught up."""

from cluster.seams import VoterState


class FollowerTimes:
    """The leader's timestamps for its followers, in monotonic ms."""

    def __init__(self) -> None:
        self._responded_ms: dict[int, int] = {}
        self._caught_up_ms: dict[int, int] = {}

    def on_response(self, peer: int, now_ms: int, *, is_caught_up: bool) -> None:
        self._responded_ms[peer] = now_ms
        if is_caught_up:
            self._caught_up_ms[peer] = now_ms

    def on_disconnected(self, peer: int) -> None:
        """Forget the last response time of `peer`, so that it no longer appears alive."""
        self._responded_ms.pop(peer, None)

    def clear(self) -> None:
        """Forget all times. Called when this voter stops being the leader."""
        self._responded_ms.clear()
        self._caught_up_ms.clear()

    def forget(self, peer: int) -> None:
        self._responded_ms.pop(peer, None)
        self._caught_up_ms.pop(peer, None)

    def state(self, peer: int, match_index: int, now_ms: int, *, is_voter: bool) -> VoterState:
        """Return the state of `peer`. `match_index` is the last entry that it is known to have, or 0."""
        responded_ms, caught_up_ms = self._responded_ms.get(peer), self._caught_up_ms.get(peer)
        return VoterState(
            voter_id=peer,
            last_index=match_index or None,
            silent_ms=None if responded_ms is None else now_ms - responded_ms,
            behind_ms=None if caught_up_ms is None else now_ms - caught_up_ms,
            is_voter=is_voter,
        )
