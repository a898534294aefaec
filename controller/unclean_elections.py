"""Collect the brokers' reports on the logs of leaderless partitions, and attach them to elections.

The state machine cannot ask a broker, so it leaves a partition with several candidates leaderless. The active
controller proposes its election once all of them have reported, if a client requests it, the topic allows it, or no
absent replica can have more records. `controller/elections.py` checks the reports and chooses.

A report counts only for the leader epoch and the broker epoch in which it was made. A replica that was added after all
records had been deleted has no leader epoch. It wins over the logs that end below its start, so that deleted records do
not come back.
"""

import logging
from collections.abc import Callable, Iterable
from dataclasses import replace
from typing import Final

from cluster.ids import TopicIdPartition, TopicPartition
from cluster.metadata.commands import ElectionType, ElectLeaders
from cluster.metadata.image import MetadataImage
from cluster.metadata.log_ends import BrokerLogs, LogReport
from cluster.metadata.lost_disks import waits_for_nothing
from cluster.metadata.messages import Heartbeat
from cluster.metadata.records import NO_LEADER
from cluster.metadata.releases import V0_3, V0_7, V0_10
from cluster.seams import Clock, NotLeader, UnknownOutcome
from cluster.tasks.wakeup import Wakeup
from cluster.timeouts import START_MS
from controller.crash_elections import awaited_replicas
from controller.decision import UNCLEAN_ELECTION, unclean_election_allowed
from controller.proposals import Proposer, TooManyInFlight

log = logging.getLogger(__name__)

#: Keeps a command below its size limit.
REPORTS_PER_COMMAND_MAX: Final = 3000
AUTOMATIC_ELECTIONS_MAX: Final = 500
#: How long a client's election waits for reports. It is shorter than one attempt of a broker to submit a command.
WAIT_MS_MAX: Final = 1000
#: How long an automatic unclean election waits for missing replicas. Nodes that restart together return within it.
MISSING_REPLICAS_WAIT_MS: Final = 3000
PAUSE_MS: Final = 20
PROPOSAL_TIMEOUT_MS: Final = 2000
_UNCLEAN_ALLOWED: Final = f"no in-sync replica is alive, and {UNCLEAN_ELECTION} is true"
_ALL_CRASHED: Final = "the replicas are back after a crash"
_ALL_LOST: Final = "records are lost, because the in-sync replicas had their directories on no volume"
_WAITING: Final = (
    "%d partitions, such as %s/%d, stay without a leader, because brokers %s may have acknowledged records that no "
    "live replica has"
)
_ADVICE: Final = ": start these brokers, or accept a possible loss with `blumfeld topic elect TOPIC --unclean`"


class UncleanElections:
    """Has no reports unless this controller is active. `allowed_by_default` reads the controllers' files."""

    def __init__(self, clock: Clock, proposer: Proposer, *, allowed_by_default: Callable[[], bool]) -> None:
        self._clock = clock
        self._proposer = proposer
        self._allowed_by_default = allowed_by_default
        self._image: MetadataImage | None = None
        #: Partition -> (broker id, broker epoch) -> report.
        self._reports: dict[TopicIdPartition, dict[tuple[int, int], LogReport]] = {}
        #: The sets of brokers that partitions wait for, each with the time at which that wait is due for a warning.
        #: None after the warning.
        self._awaited: dict[tuple[int, ...], int | None] = {}
        #: Since when each leaderless partition has had a candidate that could be elected uncleanly.
        self._electable_since_ms: dict[TopicIdPartition, int] = {}
        #: When the first wait for missing replicas ends, if there is one.
        self._wait_ends_ms: int | None = None
        self._wakeup = Wakeup()

    def activate(self, image: MetadataImage) -> None:
        self._image = image

    def deactivate(self) -> None:
        self._image = None
        self._reports.clear()
        self._awaited.clear()
        self._electable_since_ms.clear()
        self._wait_ends_ms = None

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
        while (image := self._image) is not None and image.supports(V0_3.level):
            keys = _leaderless(image, command)
            if self._clock.now_ms() >= deadline_ms or all(self._is_reported(image, key) for key in keys):
                return replace(command, logs=self._logs(image, keys))
            await self._clock.sleep_ms(5 * PAUSE_MS)
        return command

    async def run(self) -> None:
        """Elect the leaders that need no operator, until the task is cancelled."""
        while True:
            if self._wait_ends_ms is None:
                await self._wakeup.wait()
            else:
                await self._wakeup.wait_at_most(self._clock, max(0, self._wait_ends_ms - self._clock.now_ms()))
            if self._image is not None:
                self._drop_outdated(self._image)
                await self._elect_where_due(self._image)
            await self._clock.sleep_ms(PAUSE_MS)

    async def _elect_where_due(self, image: MetadataImage) -> None:
        due: dict[str, list[TopicIdPartition]] = {}
        waiting: dict[tuple[int, ...], list[TopicIdPartition]] = {}
        now_ms = self._clock.now_ms()
        earlier_since_ms, self._electable_since_ms = self._electable_since_ms, {}
        wait_ends_ms = []
        for key, reports in self._reports.items():
            topic, candidates = image.topics[key.topic_id], _candidates(image, key)
            has_active_candidate = any(image.brokers[broker_id].active for broker_id, _ in candidates)
            if has_active_candidate:
                self._electable_since_ms[key] = earlier_since_ms.get(key, now_ms)
            if not candidates or not self._is_reported(image, key):
                continue
            partition = topic.partitions[key.partition]
            awaited = awaited_replicas(partition, {sender[0]: reports[sender] for sender in candidates})
            if partition.last_eligible and not awaited:
                due.setdefault(_ALL_CRASHED, []).append(key)
            elif not has_active_candidate:
                # The whole cluster may be stopping, which must not cause an unclean election.
                continue
            elif image.supports(V0_10.level) and waits_for_nothing(image, partition):
                due.setdefault(_ALL_LOST, []).append(key)
            elif unclean_election_allowed(image, topic.name, self._allowed_by_default()):
                ends_ms = self._electable_since_ms[key] + MISSING_REPLICAS_WAIT_MS
                if len(candidates) < len(partition.replicas) and now_ms < ends_ms:
                    wait_ends_ms.append(ends_ms)
                else:
                    due.setdefault(_UNCLEAN_ALLOWED, []).append(key)
            elif partition.last_eligible:
                waiting.setdefault(tuple(sorted(awaited)), []).append(key)
        self._log_waits(image, waiting, now_ms)
        wait_ends_ms += [warning_ms for warning_ms in self._awaited.values() if warning_ms is not None]
        self._wait_ends_ms = min(wait_ends_ms, default=None)
        if due:
            # The resulting image starts the next round.
            reason, keys = next(iter(due.items()))
            await self._elect(image, keys[:AUTOMATIC_ELECTIONS_MAX], reason)

    def _log_waits(
        self, image: MetadataImage, waiting: dict[tuple[int, ...], list[TopicIdPartition]], now_ms: int
    ) -> None:
        """Advise an unclean election only once the brokers have had time to start."""
        earlier, self._awaited = self._awaited, {}
        for awaited, keys in waiting.items():
            facts = len(keys), image.topics[keys[0].topic_id].name, keys[0].partition, list(awaited)
            if awaited not in earlier:
                log.info(_WAITING, *facts)
            warning_ms = earlier.get(awaited, now_ms + START_MS)
            if warning_ms is not None and warning_ms <= now_ms:
                log.warning(_WAITING + _ADVICE, *facts)
                warning_ms = None
            self._awaited[awaited] = warning_ms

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
    return [
        (broker.broker_id, broker.broker_epoch)
        for broker in brokers
        if broker is not None and not broker.fenced and (broker.active or image.supports(V0_7.level))
    ]


def _leaderless(image: MetadataImage, command: ElectLeaders) -> list[TopicIdPartition]:
    wanted = frozenset(command.partitions)
    return [
        TopicIdPartition(topic.topic_id, number)
        for topic, number, partition in image.partitions()
        if partition.leader == NO_LEADER and (command.all_partitions or (topic.name, number) in wanted)
    ]
