"""Collect the brokers' reports on the logs of leaderless partitions, and attach them to elections.

The state machine cannot ask a broker, so it leaves a partition with several candidates leaderless. The active
controller proposes its election once all of them have reported, if a client requests it, the topic allows it, or the
last known leader is back after a crash. `controller/elections.py` checks the reports and chooses.
"""

import logging
from collections.abc import Iterable
from dataclasses import replace
from typing import Final

from cluster.ids import TopicIdPartition, TopicPartition
from cluster.metadata.commands import ElectionType, ElectLeaders
from cluster.metadata.features import LOG_REPORTS_MIN_LEVEL
from cluster.metadata.image import MetadataImage
from cluster.metadata.log_ends import BrokerLogs, LogReport
from cluster.metadata.messages import Heartbeat
from cluster.metadata.records import NO_LEADER
from cluster.seams import Clock, NotLeader, UnknownOutcome
from cluster.wakeup import Wakeup
from controller.decision import UNCLEAN_ELECTION, LeaderEligibility, unclean_election_allowed
from controller.elections import choose_leader, eligibility_of, returned_last_leader
from controller.proposals import Proposer, TooManyInFlight

log = logging.getLogger(__name__)

#: Keeps a command below its size limit.
REPORTS_PER_COMMAND_MAX: Final = 4000
AUTOMATIC_ELECTIONS_MAX: Final = 500
#: How long a client's election waits for reports. It is shorter than one attempt of a broker to submit a command.
WAIT_MS_MAX: Final = 1000
PAUSE_MS: Final = 20
PROPOSAL_TIMEOUT_MS: Final = 2000
_UNCLEAN_ALLOWED: Final = f"no in-sync replica is alive, and {UNCLEAN_ELECTION} is true"
_ALL_CRASHED: Final = "the last known leader is back after a crash of all eligible replicas"
_WAITING: Final = (
    "%s/%d stays without a leader, because records below offset %d may be committed, and no live replica has them all: "
    "start or repair the other replicas, or accept a possible loss with `blumfeld topic elect --unclean`"
)


class UncleanElections:
    """Has no reports unless this controller is active. `allowed_by_default` is the node's static setting."""

    def __init__(self, clock: Clock, proposer: Proposer, *, allowed_by_default: bool) -> None:
        self._clock = clock
        self._proposer = proposer
        self._allowed_by_default = allowed_by_default
        self._image: MetadataImage | None = None
        #: Partition -> (broker id, broker epoch) -> report.
        self._reports: dict[TopicIdPartition, dict[tuple[int, int], LogReport]] = {}
        #: The partitions whose wait for a more complete log has been logged.
        self._waiting: set[TopicIdPartition] = set()
        self._wakeup = Wakeup()

    def activate(self, image: MetadataImage) -> None:
        self._image = image

    def deactivate(self) -> None:
        self._image = None
        self._reports.clear()
        self._waiting.clear()

    def on_image(self, image: MetadataImage) -> None:
        if self._image is not None:
            self._image = image
        if self._reports:
            self._wakeup.set()

    def on_heartbeat(self, heartbeat: Heartbeat) -> None:
        for report in heartbeat.logs:
            reports = self._reports.setdefault(TopicIdPartition(report.topic_id, report.partition), {})
            reports[heartbeat.broker_id, heartbeat.broker_epoch] = report
            self._wakeup.set()

    async def with_logs(self, command: ElectLeaders) -> ElectLeaders:
        """Return a client's election with the reports that it needs, after a short wait for missing ones."""
        deadline_ms = self._clock.now_ms() + WAIT_MS_MAX
        while (image := self._image) is not None and image.supports(LOG_REPORTS_MIN_LEVEL):
            keys = _leaderless(image, command)
            if self._clock.now_ms() >= deadline_ms or all(self._is_reported(image, key) for key in keys):
                return replace(command, logs=self._logs(image, keys))
            await self._clock.sleep_ms(5 * PAUSE_MS)
        return command

    async def run(self) -> None:
        """Elect the leaders that need no operator, until the task is cancelled."""
        while True:
            await self._wakeup.wait()
            if self._image is not None:
                self._drop_outdated(self._image)
                await self._elect_where_due(self._image)
            await self._clock.sleep_ms(PAUSE_MS)

    async def _elect_where_due(self, image: MetadataImage) -> None:
        ineligible_reason = eligibility_of(image)
        due: dict[str, list[TopicIdPartition]] = {}
        for key in self._reports:
            reason = self._reason_to_elect(image, key, ineligible_reason)
            if reason is not None:
                due.setdefault(reason, []).append(key)
        if due:
            # The resulting image starts the next round.
            reason, keys = next(iter(due.items()))
            await self._elect(image, keys[:AUTOMATIC_ELECTIONS_MAX], reason)

    def _reason_to_elect(
        self, image: MetadataImage, key: TopicIdPartition, ineligible_reason: LeaderEligibility
    ) -> str | None:
        topic = image.topics[key.topic_id]
        partition = topic.partitions[key.partition]
        last_leader = returned_last_leader(partition, ineligible_reason)
        accepts_loss = unclean_election_allowed(image, topic.name, self._allowed_by_default)
        candidates = _candidates(image, key) if accepts_loss or last_leader is not None else []
        if not candidates or not self._is_reported(image, key):
            return None
        ends = {sender[0]: self._reports[key][sender].end for sender in candidates}
        if choose_leader(partition, ends, last_leader, accepts_loss=accepts_loss) is None:
            if key not in self._waiting:
                self._waiting.add(key)
                log.warning(_WAITING, topic.name, key.partition, max(end.high_watermark for end in ends.values()))
            return None
        return _UNCLEAN_ALLOWED if last_leader is None else _ALL_CRASHED

    async def _elect(self, image: MetadataImage, keys: list[TopicIdPartition], reason: str) -> None:
        log.warning("electing leaders for %d partitions: %s", len(keys), reason)
        command = ElectLeaders(
            election=ElectionType.UNCLEAN,
            partitions=tuple(TopicPartition(image.topics[key.topic_id].name, key.partition) for key in keys),
            reason=reason,
            logs=self._logs(image, keys),
            only_where_allowed=True,
        )
        try:
            await self._proposer.propose(command, PROPOSAL_TIMEOUT_MS)
        except (NotLeader, UnknownOutcome, TooManyInFlight) as error:
            log.info("the election failed and will be retried: %r", error)
            self._wakeup.set()

    def _drop_outdated(self, image: MetadataImage) -> None:
        live = {(broker.broker_id, broker.broker_epoch) for broker in image.brokers.values()}
        for key, reports in tuple(self._reports.items()):
            state = image.partition(key.topic_id, key.partition)
            for sender, report in tuple(reports.items()):
                if state is None or sender not in live or report.leader_epoch < state.leader_epoch:
                    del reports[sender]
            if not reports:
                del self._reports[key]
                self._waiting.discard(key)

    def _is_reported(self, image: MetadataImage, key: TopicIdPartition) -> bool:
        reports = self._reports.get(key, {})
        leader_epoch = image.topics[key.topic_id].partitions[key.partition].leader_epoch
        return all(each in reports and reports[each].leader_epoch == leader_epoch for each in _candidates(image, key))

    def _logs(self, image: MetadataImage, keys: Iterable[TopicIdPartition]) -> tuple[BrokerLogs, ...]:
        by_sender: dict[tuple[int, int], list[LogReport]] = {}
        total = 0
        for key in keys:
            if total < REPORTS_PER_COMMAND_MAX and self._is_reported(image, key):
                for sender in _candidates(image, key):
                    by_sender.setdefault(sender, []).append(self._reports[key][sender])
                    total += 1
        return tuple(
            BrokerLogs(broker_id=broker_id, broker_epoch=broker_epoch, reports=tuple(reports))
            for (broker_id, broker_epoch), reports in by_sender.items()
        )


def _candidates(image: MetadataImage, key: TopicIdPartition) -> list[tuple[int, int]]:
    """Return the id and epoch of each broker that could be elected."""
    brokers = map(image.brokers.get, image.topics[key.topic_id].partitions[key.partition].replicas)
    return [(broker.broker_id, broker.broker_epoch) for broker in brokers if broker is not None and broker.active]


def _leaderless(image: MetadataImage, command: ElectLeaders) -> list[TopicIdPartition]:
    wanted = frozenset(command.partitions)
    return [
        TopicIdPartition(topic.topic_id, number)
        for topic, number, partition in image.partitions()
        if partition.leader == NO_LEADER and (command.all_partitions or (topic.name, number) in wanted)
    ]
