"""Updates the ISR of every partition that this broker leads, and times out waiting produce requests.

This is the I/O shell around `Leadership.decide_isr`: it reads the clock, sends proposals to the controller and applies
the responses. One command is in flight at a time, with the changes of many partitions.
"""

import asyncio
import logging
from collections.abc import Callable

from broker.metadata.commands import Commands
from broker.peer_state.table import PeerTable
from broker.replication.isr import Streamless
from broker.replication.leadership import Leadership
from broker.replication.manager import ReplicaManager
from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.commands import AlterPartitions, PartitionAlteration
from cluster.metadata.image import MetadataImage
from cluster.seams import Clock

log = logging.getLogger(__name__)

TICK_MS = 50
#: A pass over thousands of partitions takes several ticks. After a pass, sleep this many times its duration.
SLEEP_FACTOR = 9
#: Maximum number of partitions per command.
CHANGES_MAX = 1000
#: Effectively infinite, so that each ISR change is sent in only one command. A second command for the same change could
#: be rejected while the delayed first one still succeeds, and the leader would then ignore an ISR member.
SUBMIT_TIMEOUT_MS = 24 * 3600 * 1000
#: How many changes of one command are logged individually. Logging thousands would stall the broker.
CHANGES_LOGGED_MAX = 100
#: The backoff after the controller was unreachable.
RETRY_MS = 200
#: A sleep that ends this late means that the process was stalled. The followers then get this long to be heard.
STALL_MS = 500


class IsrUpdater:
    def __init__(
        self,
        *,
        broker_id: int,
        replicas: ReplicaManager,
        controller: Commands,
        clock: Clock,
        peers: PeerTable,
        has_stream: Callable[[int], bool],
    ) -> None:
        self._peers = peers
        self._has_stream = has_stream
        self._broker_id = broker_id
        self._replicas = replicas
        self._controller = controller
        self._clock = clock
        self._has_work = asyncio.Event()

    def resume(self) -> None:
        """Call this before a leadership becomes the only active one."""
        self._replicas.active_leaderships.tick(self._clock.now_ms())
        self._has_work.set()

    async def run(self) -> None:
        start_ms = self._clock.now_ms()
        while True:
            start_ms = await self._sleep_after_work(start_ms)
            proposals = self._decide()
            if proposals:
                await self._propose(proposals)
                # More changes may be pending than fit in one command.
                start_ms = self._clock.now_ms()

    async def run_timers(self) -> None:
        """Time out waiting produce requests, and detect disconnected followers."""
        start_ms = self._clock.now_ms()
        while True:
            start_ms = await self._sleep_after_work(start_ms)
            self._replicas.active_leaderships.tick(start_ms)

    async def _sleep_after_work(self, start_ms: int) -> int:
        """Sleep in proportion to the work that began at `start_ms`, and return the time afterwards.

        While all leaderships are idle, the sleep does not end.
        """
        elapsed_ms = self._clock.now_ms() - start_ms
        if not self._replicas.active_leaderships.leaderships:
            self._has_work.clear()
            await self._has_work.wait()
            start_ms, elapsed_ms = self._clock.now_ms(), 0
        sleep_ms = max(TICK_MS, SLEEP_FACTOR * elapsed_ms)
        await self._clock.sleep_ms(sleep_ms)
        if self._clock.now_ms() - start_ms - elapsed_ms - sleep_ms >= STALL_MS:
            await self._clock.sleep_ms(STALL_MS)
        return self._clock.now_ms()

    def _decide(self) -> list[tuple[Leadership, PartitionAlteration]]:
        now_ms = self._clock.now_ms()
        image = self._replicas.image
        epochs = {broker.broker_id: broker.broker_epoch for broker in image.brokers.values()}
        without_stream = (
            each for each, broker in image.brokers.items() if broker.active and not self._has_stream(each)
        )
        proposals, streamless = [], Streamless(frozenset(without_stream), self._peers.alive_since_ms())
        faster = self._peers.faster_brokers()
        # Idle partitions need no ISR change.
        for leadership in tuple(self._replicas.active_leaderships.leaderships):
            proposal = leadership.decide_isr(
                now_ms, lambda broker, epoch: _joinable(image, broker, epoch), epochs, streamless, faster
            )
            if proposal is not None:
                proposals.append((leadership, proposal))
                if len(proposals) == CHANGES_MAX:
                    break
        return proposals

    async def _propose(self, proposals: list[tuple[Leadership, PartitionAlteration]]) -> None:
        """Send the proposals once. Any that get no response stay pending and are proposed again."""
        command = AlterPartitions(
            broker_id=self._broker_id,
            broker_epoch=self._replicas.broker_epoch,
            partitions=tuple(proposal for _, proposal in proposals),
        )
        try:
            result = await self._controller.submit(command, SUBMIT_TIMEOUT_MS)
        except KafkaError as error:
            log.warning("%d ISR changes are still pending: %s", len(proposals), error)
            await self._clock.sleep_ms(RETRY_MS)
            return
        handed_over = 0
        for (leadership, proposal), response in zip(proposals, result.partitions, strict=True):
            leadership.on_isr_response(proposal, response)
            handed_over += proposal.is_unreachable and response.error_code is ErrorCode.NEW_LEADER_ELECTED
        if handed_over:
            log.warning(
                "handed over the leadership of %d partitions, because their followers cannot reach broker %d",
                handed_over,
                self._broker_id,
            )
        for (leadership, proposal), response in zip(proposals[:CHANGES_LOGGED_MAX], result.partitions, strict=False):
            isr = [member.broker_id for member in proposal.isr]
            log.info("%s: ISR %s proposed, %s", leadership.log.partition, isr, response.error_code.name)
        if len(proposals) > CHANGES_LOGGED_MAX:
            log.info("the controller responded to %d more ISR changes", len(proposals) - CHANGES_LOGGED_MAX)


def _joinable(image: MetadataImage, broker_id: int, broker_epoch: int) -> bool:
    broker = image.brokers.get(broker_id)
    return broker is not None and broker.active and broker.broker_epoch == broker_epoch
