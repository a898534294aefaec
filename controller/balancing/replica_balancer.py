"""Run automatic balancing while this controller is active. `move_policy.py` chooses the moves."""

import asyncio
import logging
from collections import Counter
from typing import Final

from cluster.config.properties import BrokerProperties
from cluster.metadata.balancing import balance_settings
from cluster.metadata.commands import BalanceReplicas
from cluster.metadata.image import MetadataImage
from cluster.metadata.messages import Heartbeat
from cluster.metadata.releases import V0_3
from cluster.seams import Clock, NotLeader, UnknownOutcome
from controller.balancing.cancelled_moves import CancelledMoves
from controller.balancing.move_policy import BrokerTimes, Situation, next_step
from controller.proposals import Proposer, TooManyInFlight

log = logging.getLogger(__name__)

CHECK_INTERVAL_MS: Final = 500
PROPOSAL_TIMEOUT_MS: Final = 5000


class ReplicaBalancer:
    """`static` is the node's own config."""

    def __init__(self, clock: Clock, proposer: Proposer, static: BrokerProperties) -> None:
        self._clock = clock
        self._proposer = proposer
        self._static = static
        self._image = MetadataImage()
        self.cancelled = CancelledMoves()
        #: None unless this controller is active.
        self._times: BrokerTimes | None = None
        #: The last metadata offset and situation in which there was nothing to do.
        self._idle: tuple[int, Situation] | None = None

    def activate(self, image: MetadataImage) -> None:
        self._image = image
        self._times = BrokerTimes(image, self._clock.now_ms(), self.cancelled)

    def deactivate(self) -> None:
        self._times = None

    def on_image(self, image: MetadataImage) -> None:
        self.cancelled.on_image(image)
        if self._times is not None and image.brokers is not self._image.brokers:
            self._times.on_image(image, self._clock.now_ms())
        self._image = image

    def on_heartbeat(self, heartbeat: Heartbeat) -> None:
        if self._times is not None and heartbeat.is_short_of_space:
            self._times.on_short_of_space(heartbeat.broker_id, self._clock.now_ms())

    async def run(self) -> None:
        """Check for moves until the task is cancelled."""
        while True:
            await self._clock.sleep_ms(CHECK_INTERVAL_MS)
            if self._times is not None and self._image.supports(V0_3.level):
                await self._check(self._times, self._image)

    async def _check(self, times: BrokerTimes, image: MetadataImage) -> None:
        settings = balance_settings(image, self._static)
        if not settings.enabled and not _has_automatic_moves(image):
            return
        situation = times.situation(image, settings, self._clock.now_ms())
        if self._idle == (image.offset, situation):
            return
        # Planning for tens of thousands of partitions on the event loop would delay the quorum's heartbeats.
        command = await asyncio.to_thread(next_step, image, situation)
        if command is None:
            self._idle = (image.offset, situation)
        elif self._times is times and times.situation(self._image, settings, self._clock.now_ms()) == situation:
            await self._propose(command)

    async def _propose(self, command: BalanceReplicas) -> None:
        for (is_start, reason), count in Counter((bool(move.replicas), move.reason) for move in command.moves).items():
            log.info("automatic balancing %s %d moves: %s", "starts" if is_start else "cancels", count, reason)
        try:
            await self._proposer.propose(command, PROPOSAL_TIMEOUT_MS)
        except (NotLeader, UnknownOutcome, TooManyInFlight) as error:
            log.info("a step of automatic balancing failed and will be retried: %r", error)


def _has_automatic_moves(image: MetadataImage) -> bool:
    return any(state.is_automatic_move for topic in image.topics.values() for state in topic.partitions)
