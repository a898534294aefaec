"""Follows a source in rounds: first its metadata, then for a few seconds its groups and records."""

import asyncio
from collections.abc import Awaitable, Callable, Iterable
from contextlib import suppress
from functools import partial
from typing import Final

from client.offsets import EARLIEST, LATEST
from client.wording import some_of
from cluster.errors import KafkaError
from cluster.ids import TopicPartition
from cluster.metadata.image import MetadataImage
from cluster.metadata.mirroring import is_read_only, source_of
from cluster.metadata.topic_names import REPLAY_LEDGER
from cluster.wire.messages.fetch import PartitionData
from tools.copying.calls import BackupAdmin
from tools.copying.errors import BackupError
from tools.copying.foreign_metadata import ForeignMetadata
from tools.copying.patterns import ALL_NAMES
from tools.copying.progress import work_through
from tools.mirror.access import AccessCopy
from tools.mirror.checkpoints import Checkpoint, read_checkpoints, write_checkpoints
from tools.mirror.errors import MirrorError, SourceError, at_source, describe_failure
from tools.mirror.group_configs import GroupConfigCopy
from tools.mirror.groups import GroupCopy
from tools.mirror.hidden import find_hidden
from tools.mirror.id_search import IdSearch
from tools.mirror.ledger import Item, Kind, Ledger
from tools.mirror.live_keys import uncompared_below
from tools.mirror.options import MirrorOptions
from tools.mirror.partition import Bounds, PartitionMirror
from tools.mirror.replays import MirroredReplays
from tools.mirror.schema_ids import SCHEMAS_TOPIC, SchemaIds, describe_clashes
from tools.mirror.switched import SwitchedTopics
from tools.mirror.topics import TopicCopies, TopicPlan, describe_renewal, is_selected, plan_topics
from tools.mirror.unmatched import unmatched_groups, unmatched_topics

_ROUND_MS: Final = 5000
_RETRY_DELAY_S: Final = 1.0
#: The wait after a fetch without records.
_LINGER_S: Final = 0.2
_FETCH_BYTES: Final = 4 * 2**20
#: The partitions of a source's broker are split among this many loops, so that one fetches while another writes.
_LOOPS_PER_BROKER: Final = 2
#: The most responses in memory.
_FETCHES_AT_ONCE: Final = 6
#: The most notes that are remembered in order not to repeat them.
_NOTES_MAX: Final = 10_000
_FAILURES_SHOWN: Final = 10


class Mirror:
    """One run. Call `prepare` first. All methods raise MirrorError, BackupError and KafkaError.

    `report` gets each note and each problem once, as a sentence.
    """

    def __init__(
        self, source: BackupAdmin, destination: BackupAdmin, options: MirrorOptions, report: Callable[[str], None]
    ) -> None:
        self.source = source
        self.destination = destination
        self.options = options
        self._report = report
        self._metadata = metadata = ForeignMetadata(source, self._needs_config)
        metadata.has_group_configs = True
        #: Whether the destination has the replay ledger as a mirrored topic.
        self._mirrors_replay_ledger = False
        self._ledger = ledger = Ledger(destination)
        self._topics = TopicCopies(
            destination, ledger, options, inherited=lambda name: metadata.inherited.get(name, {}), note=self.note
        )
        self._access = AccessCopy(destination, ledger, options, report=report, note=self.note)
        self._switched = SwitchedTopics(source, destination, ledger)
        self._schemas = SchemaIds(source, destination, self.note)
        self.id_search = IdSearch(destination, ledger)
        self.groups = GroupCopy(source, destination, ledger, options, self.note)
        self._group_configs = GroupConfigCopy(source, destination, ledger, options.groups, self.note)
        self._replays = MirroredReplays(source, destination, self.note)
        self._fetches = asyncio.Semaphore(_FETCHES_AT_ONCE)
        self._throttled_until_ms = 0.0
        self._notes: set[str] = set()
        self._reported_problems: set[str] = set()
        #: Why the last round could not copy the metadata, and why it could not copy groups or search for schema ids.
        self._metadata_failures: list[str] = []
        self._group_failures: list[str] = []
        #: Why the last round could not compare switched topics or schemas.
        self.check_failures: list[str] = []
        #: What the source hides from this user, and a switch must know. The source logs denials, so a run asks once.
        self.hidden: list[str] = []
        #: The patterns of topics that matched nothing at the start, as sentences.
        self.unmatched_topics: list[str] = []
        self.image = MetadataImage()
        self.plan = TopicPlan()
        self.partitions: dict[TopicPartition, PartitionMirror] = {}
        self.copied_bytes = 0

    @property
    def omitted(self) -> set[str]:
        """What cannot be copied."""
        return {"transactional ids", *self._metadata.omitted}

    @property
    def problems(self) -> list[str]:
        """What an operator has to cure."""
        problems = []
        if taken := self.plan.taken - {SCHEMAS_TOPIC}:
            problems.append(
                f"the destination has topics that are not mirrored from this source: {some_of(taken)} -> leave them "
                "out with --exclude-topic, or delete them at the destination"
            )
        if SCHEMAS_TOPIC in self.plan.taken:
            problems.append(
                f"the destination has a registry of its own -> use --exclude-topic {SCHEMAS_TOPIC}; the mirror "
                "compares the schema ids of both registries"
            )
        stopped = [each.problem for each in self.partitions.values() if each.problem]
        return [*problems, *dict.fromkeys(self.plan.problems.values()), *stopped]

    @property
    def failures(self) -> list[str]:
        """What has failed and is being retried."""
        errors = sorted(each.error for each in self.partitions.values() if each.error and not each.problem)
        return [*self._metadata_failures, *self.check_failures, *self._group_failures, *self.groups.refusals, *errors]

    @property
    def lag(self) -> int:
        """The number of offsets that remain to be copied, as far as known."""
        return sum(each.lag for each in self.partitions.values())

    def note(self, text: str) -> None:
        if text not in self._notes:
            if len(self._notes) == _NOTES_MAX:
                self._notes.clear()
            self._notes.add(text)
            self._report(text)

    async def prepare(self) -> None:
        """Check both clusters, without changing anything."""
        _, destination = await self.destination.export_metadata()
        self._metadata.keeps_tiering = await self.destination.has_store()
        self._mirrors_replay_ledger = is_read_only(destination.mirror_state(REPLAY_LEDGER))
        with at_source():
            _, self.image = await self._metadata.read()
            self.hidden = await find_hidden(
                self.source,
                self.options,
                self.note,
                acls=self.image.acls,
                may_describe_cluster=self._metadata.may_describe_cluster,
                has_registry=SCHEMAS_TOPIC in destination.topic_ids,
            )
        # Cluster ids can be equal in different clusters, but topic ids are random.
        if not self.image.topics.keys().isdisjoint(destination.topics):
            raise MirrorError("the source and the destination are the same cluster -> name the destination with -b")
        self.plan = plan = plan_topics(self.image, destination, self.options)
        if not (plan.missing or plan.has_copies or plan.taken or plan.problems):
            raise MirrorError("the source has no topic that matches the patterns and that this user may describe")
        await self._access.check(self.image)
        # A mirror that has begun goes on with the other topics, also after a restart.
        goes_on = plan.has_copies or bool(plan.problems and plan.missing)
        plan.problems |= await self._topics.prepare(self.image, plan)
        await self._check(plan, destination)
        if self.problems and not goes_on:
            raise MirrorError("\n".join(self.problems))
        copies = (name for name in destination.topic_ids if source_of(destination.mirror_state(name)))
        self.unmatched_topics = unmatched_topics(self.options, {*self.image.topic_ids, *copies})

    async def warn_of_unmatched(self) -> None:
        """Report the patterns that match nothing. They may match later, so only a switch refuses them."""
        sentences = list(self.unmatched_topics)
        if self.options.groups != ALL_NAMES:
            with suppress(KafkaError):
                groups = [each.group_id for each in await self.source.list_groups()]
                refusals, warnings = unmatched_groups(self.options, groups)
                sentences += refusals + warnings
        for sentence in sentences:
            self.note(sentence)

    def _needs_config(self, topic: str) -> bool:
        return self._mirrors_replay_ledger if topic == REPLAY_LEDGER else is_selected(self.options, topic)

    async def _check(self, plan: TopicPlan, destination: MetadataImage) -> None:
        """Add the problems that the metadata does not show. A failure must not keep records from being copied."""
        try:
            plan.problems |= await self._switched.find_problems(plan, destination)
            if not self.options.skip_schemas:
                names = {each.name for each in plan.missing} | {each.name for each, _ in plan.mirrored}
                plan.problems = await self._schemas.find_problems(self.image, destination, names) | plan.problems
            self.check_failures = []
        except KafkaError as error:
            self.check_failures = [f"switched topics or schemas cannot be compared: {describe_failure(error)}"]

    async def search_schema_ids(self) -> str:
        """Take one step of the search for the ids that samples miss. Return the problem that it has found, or ""."""
        located = [each for each in self.partitions.values() if each.is_located]
        clashes = await self.id_search.step(located, self._schemas.differing)
        return describe_clashes(clashes) if clashes else ""

    def refuse_problems(self) -> None:
        if problems := [*self.problems, *self.check_failures]:
            raise MirrorError("\n".join(problems))

    async def check_groups_of_switched_topics(self) -> None:
        """Name the groups that have read on at the source, and refuse those that a rehearsal may have moved."""
        ahead = await self.groups.compare_switched(self.plan.switched_ends)
        if problems := {
            key.topic: f"{key.topic} was switched with --force, and the group {name} is further there than at the "
            f"source -> after a rehearsal, {describe_renewal(key.topic)}"
            for key, name in ahead.items()
            if key in self._switched.forced
        }:
            self.plan.problems = problems | self.plan.problems
            self.refuse_problems()

    @property
    def is_switched(self) -> bool:
        return self.plan.is_switched

    async def follow(self) -> None:
        """Copy until every selected topic has been switched. Failures of either cluster are reported and retried."""
        while not self.is_switched:
            try:
                await self.refresh()
                await self.locate()
                await self.save_checkpoints()
                self._metadata_failures = []
            except KafkaError as error:
                self._metadata_failures = [describe_failure(error)]
                await self._notice_forced_switch()
            if self.plan.is_switched:
                break
            self._report_problems()
            if self._metadata_failures:
                # The topics may have been switched, so the groups are left alone.
                await self.copy_records()
            else:
                await self._copy_groups_and_records()
        self.refuse_problems()

    async def _notice_forced_switch(self) -> None:
        """Compare the destination with the last known metadata of the source, which may be gone."""
        with suppress(KafkaError):
            _, destination = await self.destination.export_metadata()
            plan = plan_topics(self.image, destination, self.options)
            if plan.is_switched:
                self.plan, self.check_failures = plan, []

    async def refresh(self) -> None:
        """Copy ACLs, quotas, topics and configs."""
        with at_source():
            _, image = await self._metadata.read()
            await self.source.cluster.refresh(self.source.cluster.deadline())
        if image.cluster_id != self.image.cluster_id:
            raise MirrorError(f"{self.options.servers} now belongs to another cluster, {image.cluster_id}")
        self.image = image
        # The ACLs protect the records, so they come first.
        await self._access.update(image, self._metadata.refused)
        plan, destination = await self._topics.update(image)
        await self._check(plan, destination)
        self.plan = plan
        partitions = {}
        for topic, copy in self.plan.mirrored:
            config = {**self._metadata.inherited.get(topic.name, {}), **image.topic_config(topic.name)}
            for number in range(len(topic.partitions)):
                key = TopicPartition(topic.name, number)
                each = self.partitions.get(key)
                if each is None or each.copy_id != copy.topic_id:
                    each = PartitionMirror(
                        self.source,
                        self.destination,
                        key,
                        source_id=topic.topic_id,
                        copy_id=copy.topic_id,
                        note=self.note,
                        record_gap=partial(self._record_offset, Item(Kind.GAP, copy.topic_id.hex(), (number,))),
                    )
                each.on_config(config)
                partitions[key] = each
        self.partitions = partitions

    async def locate(self) -> None:
        """Find the position of each partition that is new or has failed."""
        due = [each for each in self.partitions.values() if not each.is_located and not each.problem]
        for each in due:
            if self._leader_of(each) < 0:
                each.error = f"{each.name} has no leader at the source"
        due = [each for each in due if self._leader_of(each) >= 0]
        if not due:
            return
        checkpoints = await read_checkpoints(self.destination)
        copies = await read_bounds(self.destination, (each.key for each in due))
        sources = await read_bounds(self.source, (each.key for each in due))

        async def locate(each: PartitionMirror) -> None:
            copy, source = copies[each.key], sources[each.key]
            if isinstance(copy, KafkaError):
                each.error = describe_failure(copy)
            elif isinstance(source, KafkaError):
                each.error = describe_failure(SourceError(source))
            else:
                await _attempt(each, each.locate(copy, source, checkpoints.get(each.key)))

        await work_through(due, locate)

    async def save_checkpoints(self) -> None:
        known = {key: each.checkpoint for key, each in self.partitions.items() if each.is_located or each.problem}
        found = await read_checkpoints(self.destination) if self.plan.problems else {}
        for copy in (*self.plan.stopped, *(copy for _, copy in self.plan.mirrored)):
            if problem := self.plan.problems.get(copy.name):
                for key in (TopicPartition(copy.name, number) for number in range(len(copy.partitions))):
                    if key not in known or not known[key].problem:
                        last = known.get(key) or found.get(key) or Checkpoint(0, -1, 0, 0)
                        known[key] = last._replace(problem=problem)
        await write_checkpoints(self.destination, known)

    async def _record_offset(self, item: Item, offset: int) -> None:
        await self._ledger.adopt({item: str(offset)}, {})

    async def compare_keys(self) -> list[PartitionMirror]:
        """Compare the partitions that any run has copied across gaps. Return those that remain to be compared."""

        async def compare(each: PartitionMirror, offset: int) -> None:
            if await each.compare_keys(offset):
                await self._record_offset(Item(Kind.COMPARED, each.copy_id.hex(), (each.key.partition,)), offset)
                del due[each]

        written = await self._ledger.read()
        due = {
            each: offset
            for each in self.partitions.values()
            if (offset := uncompared_below(written, each.copy_id, each.key.partition))
        }
        for each, offset in list(due.items()):
            if each.is_located and each.position >= offset:
                await _attempt(each, compare(each, offset))
        return list(due)

    async def _copy_groups_and_records(self) -> None:
        """Records are copied for as long as the rest takes, which is long for many groups or keys."""
        async with asyncio.TaskGroup() as tasks:
            rest = tasks.create_task(self._copy_groups_and_check_records())
            while not rest.done():
                await self.copy_records()

    async def _copy_groups_and_check_records(self) -> None:
        await self.copy_groups()
        for what, copy in (("the configs of groups", self.copy_group_configs), ("the replays", self.copy_replays)):
            try:
                await copy()
            except KafkaError as error:
                self._group_failures.append(f"{what} are not copied: {describe_failure(error)}")
        # The next `refresh` reports a ledger that cannot be read.
        with suppress(KafkaError):
            await self.compare_keys()
        try:
            if problem := await self.search_schema_ids():
                self.note(f"the switch will be refused: {problem}")
        except KafkaError as error:
            self._group_failures.append(f"the records are not searched for schema ids: {describe_failure(error)}")

    async def copy_groups(self) -> None:
        try:
            await self.groups.follow(self.partitions, self.plan.switched_ends)
            self._group_failures = []
        except KafkaError as error:
            self._group_failures = [f"the offsets of groups are not copied: {describe_failure(error)}"]

    async def copy_group_configs(self) -> None:
        await self._group_configs.update(self.image.cluster_id)

    async def copy_replays(self) -> None:
        await self._replays.update(self.image, self.plan.mirrored)

    def _report_problems(self) -> None:
        failures = list(dict.fromkeys(self.failures))[:_FAILURES_SHOWN]
        problems = [*self.problems, *(f"retrying: {each}" for each in failures)]
        for problem in problems:
            if problem not in self._reported_problems:
                self._report(problem)
        self._reported_problems = set(problems)

    # Records.

    async def copy_records(self, *, until_current: bool = False) -> None:
        """Copy for one round. With `until_current`, the round ends once nothing is left."""
        by_leader: dict[int, list[PartitionMirror]] = {}
        for each in self.partitions.values():
            if each.is_located:
                by_leader.setdefault(self._leader_of(each), []).append(each)
        end_ms = self.source.cluster.clock.now_ms() + _ROUND_MS
        async with asyncio.TaskGroup() as tasks:
            for partitions in by_leader.values():
                # Those that were read longest ago come first, because a response may have no room for the last.
                partitions.sort(key=lambda each: each.checkpoint.read_ms)
                for loop in range(_LOOPS_PER_BROKER):
                    tasks.create_task(
                        self._copy_from_leader(partitions[loop::_LOOPS_PER_BROKER], end_ms, until_current)
                    )
        if not any(each.is_located for each in self.partitions.values()):
            await asyncio.sleep(_RETRY_DELAY_S)

    async def _copy_from_leader(self, partitions: list[PartitionMirror], end_ms: int, until_current: bool) -> None:
        clock, rate = self.source.cluster.clock, self.options.bytes_per_second
        while partitions and clock.now_ms() < end_ms:
            if self._throttled_until_ms > clock.now_ms():
                await asyncio.sleep((min(self._throttled_until_ms, end_ms) - clock.now_ms()) / 1000)
                continue
            async with self._fetches:
                sizes = await self._copy_once(partitions, min(_FETCH_BYTES, rate or _FETCH_BYTES))
            size_bytes = sum(sizes.values())
            self.copied_bytes += size_bytes
            if rate:
                self._throttled_until_ms = max(self._throttled_until_ms, clock.now_ms()) + 1000 * size_bytes / rate
            partitions = [each for each in partitions if each.is_located and (each.lag or not until_current)]
            partitions.sort(key=lambda each: bool(sizes.get(each.key)))
            if partitions and not size_bytes:
                await asyncio.sleep(_LINGER_S)

    async def _copy_once(self, partitions: list[PartitionMirror], max_bytes: int) -> dict[TopicPartition, int]:
        """Fetch from one broker, and return how many bytes each partition has got."""
        wanted = [(each.key, each.source_id, each.position, each.epoch) for each in partitions]
        try:
            fetched = await self.source.fetch_many(wanted, max_bytes)
        except KafkaError as error:
            for each in partitions:
                each.is_located, each.error = False, describe_failure(SourceError(error))
            return {}
        is_empty = not any(data.records for data in fetched.values())
        sizes = {}

        async def write(each: PartitionMirror, data: PartitionData) -> None:
            sizes[each.key] = await each.on_fetched(data, is_response_empty=is_empty)

        answered = [each for each in partitions if each.key in fetched]
        await work_through(answered, lambda each: _attempt(each, write(each, fetched[each.key])))
        return sizes

    def _leader_of(self, partition: PartitionMirror) -> int:
        topic = self.image.topics.get(partition.source_id)
        is_known = topic is not None and partition.key.partition < len(topic.partitions)
        return topic.partitions[partition.key.partition].leader if topic is not None and is_known else -1


async def read_bounds(admin: BackupAdmin, keys: Iterable[TopicPartition]) -> dict[TopicPartition, Bounds | KafkaError]:
    starts = await admin.list_offsets(dict.fromkeys(keys, EARLIEST))
    ends = await admin.list_offsets({key: LATEST for key in starts if not isinstance(starts[key], KafkaError)})
    bounds: dict[TopicPartition, Bounds | KafkaError] = {}
    for key, start in starts.items():
        if isinstance(start, KafkaError):
            bounds[key] = start
        else:
            end = ends[key]
            bounds[key] = end if isinstance(end, KafkaError) else Bounds(start.offset, end.offset)
    return bounds


async def _attempt(partition: PartitionMirror, step: Awaitable[None]) -> None:
    """Keep a failure with its partition, so that the others go on."""
    try:
        await step
    except KafkaError as error:
        partition.is_located, partition.error = False, describe_failure(error)
    except (MirrorError, BackupError) as error:
        partition.is_located, partition.problem = False, str(error)
