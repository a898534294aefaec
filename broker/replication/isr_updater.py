"""Keeps the ISR of every partition led here in step with the facts, and answers produce requests that wait too long.

The shell around `Partition.decide_isr`: it looks at the clock, asks the controller, and brings the answer back. One
command is under way at a time and holds the changes of many partitions.
"""

import logging

from broker.metadata.commands import Commands
from broker.replication.manager import ReplicaManager
from broker.replication.partition import Partition
from cluster.errors import KafkaError
from cluster.metadata.commands import AlterPartitions, PartitionAlteration
from cluster.metadata.image import MetadataImage
from cluster.seams import Clock

log = logging.getLogger(__name__)

TICK_MS = 50
#: Looking after thousands of partitions takes as long as several ticks. It rests so many times as long as it took.
REST = 9
#: Partitions in one command.
CHANGES_MAX = 1000
#: As good as for ever: a change keeps its one command until it is answered. A second command for the same change could
#: be refused while the first, delayed, is still carried out: the leader would count without a member that there is.
SUBMIT_TIMEOUT_MS = 24 * 3600 * 1000
#: Changes of one proposal with a line of their own in the log; thousands would keep this broker from its work.
CHANGES_TOLD = 100
#: Pause after the controller could not be asked.
RETRY_MS = 200


class IsrKeeper:
    def __init__(self, *, broker_id: int, replicas: ReplicaManager, controller: Commands, clock: Clock) -> None:
        self._broker_id = broker_id
        self._replicas = replicas
        self._controller = controller
        self._clock = clock

    async def run(self) -> None:
        began_ms = self._clock.now_ms()
        while True:
            began_ms = await self._rest_since(began_ms)
            proposals = self._decide()
            if proposals:
                await self._propose(proposals)
                # There may be more than one command holds.
                began_ms = self._clock.now_ms()

    async def watch_time(self) -> None:
        """Answer produce requests whose time is up, and notice followers that are gone."""
        began_ms = self._clock.now_ms()
        while True:
            began_ms = await self._rest_since(began_ms)
            self._replicas.attention.tick(began_ms)

    async def _rest_since(self, began_ms: int) -> int:
        """Rest after the work that began then; returns when the next begins."""
        took_ms = self._clock.now_ms() - began_ms
        await self._clock.sleep_ms(max(TICK_MS, REST * took_ms))
        return self._clock.now_ms()

    def _decide(self) -> list[tuple[Partition, PartitionAlteration]]:
        now_ms = self._clock.now_ms()
        image = self._replicas.image
        epochs = {broker.broker_id: broker.broker_epoch for broker in image.brokers.values()}
        proposals = []
        # A replica that nobody has to look at has the ISR that it should have.
        for partition in tuple(self._replicas.attention.partitions):
            proposal = partition.decide_isr(now_ms, lambda broker, epoch: _joinable(image, broker, epoch), epochs)
            if proposal is not None:
                proposals.append((partition, proposal))
                if len(proposals) == CHANGES_MAX:
                    break
        return proposals

    async def _propose(self, proposals: list[tuple[Partition, PartitionAlteration]]) -> None:
        """Ask once. What stays without an answer is asked again: until then every ISR that might be true counts."""
        command = AlterPartitions(
            broker_id=self._broker_id,
            broker_epoch=self._replicas.broker_epoch,
            partitions=tuple(proposal for _, proposal in proposals),
        )
        try:
            result = await self._controller.submit(command, SUBMIT_TIMEOUT_MS)
        except KafkaError as error:
            log.warning("%d changes of the ISR are not decided yet: %s", len(proposals), error)
            await self._clock.sleep_ms(RETRY_MS)
            return
        for (partition, proposal), answer in zip(proposals, result.partitions, strict=True):
            partition.on_isr_answer(proposal, answer)
        for (partition, proposal), answer in zip(proposals[:CHANGES_TOLD], result.partitions, strict=False):
            isr = [member.broker_id for member in proposal.isr]
            log.info("%s-%d: ISR %s proposed, %s", partition.topic, partition.partition, isr, answer.error_code.name)
        if len(proposals) > CHANGES_TOLD:
            log.info("%d more changes of the ISR are decided", len(proposals) - CHANGES_TOLD)


def _joinable(image: MetadataImage, broker_id: int, broker_epoch: int) -> bool:
    broker = image.brokers.get(broker_id)
    return broker is not None and broker.active and broker.broker_epoch == broker_epoch
