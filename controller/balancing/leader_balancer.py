"""Move leadership back to preferred replicas, both periodically and soon after a broker is unfenced.

An unfenced broker rejoins its ISRs within seconds. A series of quick passes returns its leaderships as it does, so that
it is not idle until the next periodic pass. `preferred_leaders.py` selects the partitions.

A process that loses its lease repeatedly gets its leaderships back later each time, because every such failure
interrupts them for seconds. A restarted broker begins afresh, unless it keeps crashing soon after its start: its
groups would never finish a rebalance. Only the active controller remembers the failures.
A broker that another broker cannot reach gets no leaderships back while that lasts. If it lasts long, one end of each
blocked link loses its leaderships, even if rebalancing is disabled: see `blocked_links.py`. So does a leader whose
followers are stalled. Only a leader can show that fault, so that broker then gets no leaderships for a fixed time,
unless writes need it. A leader that reports an impairment is replaced too: see `impaired_leaders.py`.
"""

import logging

from cluster.ids import TopicPartition
from cluster.metadata.commands import ElectionType, ElectLeaders
from cluster.metadata.image import MetadataImage
from cluster.metadata.messages import Heartbeat
from cluster.metadata.releases import V0_8
from cluster.seams import Clock, NotLeader, UnknownOutcome
from cluster.structures.value_class import value_class
from cluster.tasks.backoff import exponential_ms
from controller.balancing.blocked_links import Link, brokers_to_relieve, choose_successors
from controller.balancing.impaired_leaders import ImpairedBrokers
from controller.balancing.preferred_leaders import MOVES_MAX, partitions_to_move
from controller.proposals import Proposer, TooManyInFlight

log = logging.getLogger(__name__)

PROPOSAL_TIMEOUT_MS = 5000


@value_class(frozen=True, slots=True, kw_only=True)
class RebalanceSettings:
    """Settings for leader rebalancing. If `enabled` is False, leadership is never moved back automatically."""

    enabled: bool = True
    check_interval_ms: int = 300_000
    imbalance_percentage: int = 10
    #: The number and interval of the quick passes after a broker is unfenced. 0 disables them.
    quick_passes: int = 15
    quick_interval_ms: int = 2000
    #: How long a broker must stay unfenced after its second failure. Each further one doubles this, up to the limit.
    backoff_ms: int = 15_000
    backoff_max_ms: int = 300_000
    #: A broker's failures are forgotten after this time without one.
    forget_after_ms: int = 600_000
    #: After this many failures in a row, each within `backoff_ms` of its return, a restarted broker is held back too.
    short_lives_max: int = 8
    #: For how long a link must be reported as blocked before leaderships move away from one of its ends.
    blocked_link_ms: int = 10_000
    #: For how long a leader that was replaced because of stalled followers gets no leaderships.
    stalled_hold_ms: int = 600_000


class Rebalancer:
    """Runs preferred leader elections while this controller is active."""

    def __init__(self, clock: Clock, proposer: Proposer, settings: RebalanceSettings) -> None:
        self._clock = clock
        self._proposer = proposer
        self._settings = settings
        self._image: MetadataImage | None = None
        self._next_check_ms = 0
        self._quick_passes_left = 0
        #: For each broker that failed: the time of its last failure, and the number of its failures.
        self._failures: dict[int, tuple[int, int]] = {}
        #: When each broker last became active, and how often in a row it has failed soon afterwards.
        self._returned_ms: dict[int, int] = {}
        self._short_lives: dict[int, int] = {}
        #: The time before which a broker gets no leaderships back.
        self._held_until_ms: dict[int, int] = {}
        #: For each broker, the blocked links that its last heartbeat has named, each with the first such time.
        self._reported: dict[int, dict[Link, int]] = {}
        #: The leaders that were replaced because of stalled followers, each with the end of its hold.
        self._stalled_until_ms: dict[int, int] = {}
        self._impaired = ImpairedBrokers()

    def activate(self, image: MetadataImage) -> None:
        self._image = image
        self._next_check_ms = self._clock.now_ms() + self._settings.check_interval_ms
        # Brokers may have come back while there was no active controller.
        self._quick_passes_left = self._settings.quick_passes

    def deactivate(self) -> None:
        self._image = None
        self._reported.clear()
        self._impaired = ImpairedBrokers()

    def on_image(self, image: MetadataImage) -> None:
        if self._image is None:
            return
        before = self._image.brokers
        self._image = image
        if image.brokers is before:
            return
        for broker_id, broker in image.brokers.items():
            previous = before.get(broker_id)
            was_active = previous is not None and previous.active
            if was_active and not broker.active:
                self._count_life(broker_id, has_failed=broker.fenced)
            if previous is None or previous.incarnation_id != broker.incarnation_id:
                self._failures.pop(broker_id, None)
                self._held_until_ms.pop(broker_id, None)
                was_active = False
            if broker.active and not was_active:
                self._on_returned(broker_id)
            elif was_active and broker.fenced:
                # A controlled shutdown makes a broker inactive before it is fenced, and so does not count.
                self._failures[broker_id] = self._clock.now_ms(), self._recent_failures(broker_id) + 1

    def on_heartbeat(self, heartbeat: Heartbeat) -> None:
        sender, since_ms = heartbeat.broker_id, self._reported.get(heartbeat.broker_id, {})
        named = [Link(sender, each) for each in heartbeat.unreachable_brokers]
        named += [Link(each, sender) for each in heartbeat.stalled_followers]
        has_recovered = self._impaired.on_heartbeat(heartbeat)
        if has_recovered or not since_ms.keys() <= set(named):
            self._quick_passes_left = self._settings.quick_passes
        self._reported[sender] = {link: since_ms.get(link, self._clock.now_ms()) for link in named}

    def _blocked_links(self, image: MetadataImage, duration_ms: int) -> set[Link]:
        """Return the links that active brokers have reported for at least `duration_ms`."""
        limit_ms = self._clock.now_ms() - duration_ms
        return {
            link
            for sender, broker in image.brokers.items()
            for link, since_ms in self._reported.get(sender, {}).items()
            if broker.active and since_ms <= limit_ms
        }

    def _recent_failures(self, broker_id: int) -> int:
        failed_ms, failures = self._failures.get(broker_id, (0, 0))
        return failures if self._clock.now_ms() - failed_ms < self._settings.forget_after_ms else 0

    def _count_life(self, broker_id: int, *, has_failed: bool) -> None:
        returned_ms = self._returned_ms.get(broker_id)
        is_short = returned_ms is not None and self._clock.now_ms() - returned_ms < self._settings.backoff_ms
        self._short_lives[broker_id] = self._short_lives.get(broker_id, 0) + 1 if has_failed and is_short else 0

    def _on_returned(self, broker_id: int) -> None:
        settings, failures = self._settings, self._recent_failures(broker_id)
        self._quick_passes_left = settings.quick_passes
        self._returned_ms[broker_id] = self._clock.now_ms()
        if failures >= 2 or self._short_lives.get(broker_id, 0) >= settings.short_lives_max:
            backoff_ms = exponential_ms(max(failures - 2, 0), settings.backoff_ms, settings.backoff_max_ms)
            log.info("broker %d failed repeatedly, so its leaderships return in %d s", broker_id, backoff_ms // 1000)
            self._held_until_ms[broker_id] = self._clock.now_ms() + backoff_ms

    def _end_backoffs(self) -> None:
        for holds in (self._held_until_ms, self._stalled_until_ms):
            for broker_id, until_ms in list(holds.items()):
                if until_ms <= self._clock.now_ms():
                    del holds[broker_id]
                    self._quick_passes_left = self._settings.quick_passes

    async def run(self) -> None:
        """Run the passes until the task is cancelled."""
        while True:
            await self._clock.sleep_ms(self._settings.quick_interval_ms)
            self._end_backoffs()
            if self._image is not None:
                await self._avoid_blocked_links(self._image)
            if self._image is not None:
                await self._replace_impaired_leaders(self._image)
            image = self._image
            if image is None or not self._settings.enabled:
                continue
            if self._clock.now_ms() >= self._next_check_ms:
                self._next_check_ms = self._clock.now_ms() + self._settings.check_interval_ms
                await self._run_pass(image, self._settings.imbalance_percentage, "periodic leader balance check")
            elif self._quick_passes_left > 0:
                self._quick_passes_left -= 1
                await self._run_pass(image, 0, "a broker or the active controller has recently come into service")

    async def _run_pass(self, image: MetadataImage, percentage: int, trigger: str) -> None:
        links = self._blocked_links(image, 0)
        held_back = {*self._held_until_ms, *self._stalled_until_ms, *brokers_to_relieve(links)}
        held_back.update(link.target for link in links)
        partitions = partitions_to_move(image, percentage, held_back, self._impaired.is_worse_than_leader)
        if not partitions:
            return
        log.info("moving %d partitions to their preferred leaders: %s", len(partitions), trigger)
        command = ElectLeaders(
            election=ElectionType.PREFERRED,
            partitions=partitions,
            reason=f"automatic preferred leader election: {trigger}",
        )
        await self._propose(command)

    async def _avoid_blocked_links(self, image: MetadataImage) -> None:
        links = self._blocked_links(image, self._settings.blocked_link_ms)
        # A link that has just been reported may belong to the same fault, and change which end is chosen.
        if not links or links != self._blocked_links(image, 0) or self._proposer.agreed_rules() < V0_8.rules:
            return
        stalled = {link for link in links if link in self._reported.get(link.target, {})}
        for leader in brokers_to_relieve(links).intersection(link.target for link in stalled):
            self._stalled_until_ms[leader] = self._clock.now_ms() + self._settings.stalled_hold_ms
        reason = "; ".join(
            f"broker {link.source} {'gets no records from' if link in stalled else 'cannot reach'} broker {link.target}"
            for link in sorted(links)[:3]
        )
        moves = choose_successors(image, links, self._proposer.min_insync_replicas, self._stalled_until_ms)
        for successor, partitions in moves.items():
            await self._move(partitions, successor, reason)

    async def _replace_impaired_leaders(self, image: MetadataImage) -> None:
        excluded = {*self._held_until_ms, *self._stalled_until_ms}.union(*self._blocked_links(image, 0))
        moves = self._impaired.choose_successors(image, excluded)
        if moves and self._proposer.agreed_rules() >= V0_8.rules:
            for (successor, reason), partitions in moves.items():
                await self._move(partitions[:MOVES_MAX], successor, reason)

    async def _move(self, partitions: list[TopicPartition], successor: int, reason: str) -> None:
        log.warning("moving the leadership of %d partitions to broker %d: %s", len(partitions), successor, reason)
        await self._propose(
            ElectLeaders(
                election=ElectionType.PREFERRED, partitions=tuple(partitions), reason=reason, successor=successor
            )
        )

    async def _propose(self, command: ElectLeaders) -> None:
        try:
            await self._proposer.propose(command, PROPOSAL_TIMEOUT_MS)
        except (NotLeader, UnknownOutcome, TooManyInFlight) as error:
            log.info("the preferred leader election failed and will be retried: %r", error)
