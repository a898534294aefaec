"""A membership at work: its requests sent, its timers kept, its topics known.

Owns the task that talks to the coordinator on a connection of its own, because joining may take minutes. Decides
nothing: `classic` and `reconciled` do. Callbacks are handed to whoever polls.
"""

import asyncio
import re
from collections.abc import Callable, Collection, Mapping
from typing import Any, Final

from client.errors import ClientError, as_absence
from client.group.assignors import ASSIGNORS
from client.group.coordinator import Coordinator
from client.group.membership import COORDINATOR_GONE, Callback, GroupRequest, LeaderTask, Membership
from client.network.client import Channel, Cluster
from client.network.retry import Deadline
from cluster.errors import ErrorCode, KafkaError
from cluster.wire.messages.groups import JoinGroupRequest, SyncGroupRequest
from cluster.wire.schema import Request, Response

#: A coordinator gets this much longer than the members that it waits for.
_ANSWER_TRAVELS_MS: Final = 5000


class GroupSession:
    """Of one consumer, for as long as it lives. `notify` is called when a callback is due or the membership failed."""

    def __init__(
        self,
        cluster: Cluster,
        coordinator: Coordinator,
        membership: Membership,
        *,
        rebalance_timeout_ms: int,
        exclude_internal: bool,
        notify: Callable[[], None],
    ) -> None:
        self._cluster = cluster
        self._clock = cluster.clock
        self._coordinator = coordinator
        self.membership = membership
        self._rebalance_timeout_ms = rebalance_timeout_ms
        self._exclude_internal = exclude_internal
        self._notify = notify
        self._topics: frozenset[str] = frozenset()
        self._pattern: re.Pattern[str] | None = None
        self._wake = asyncio.Event()
        self._tasks: list[asyncio.Task[None]] = []
        self._looking = False
        self._naming_not_before_ms = 0
        #: A programmer error in a task of ours: for whoever polls.
        self.crash: BaseException | None = None
        self._closed = False
        cluster.subscribe(self._on_metadata)

    # What the user does.

    def subscribe(self, topics: Collection[str]) -> None:
        """Want these topics from now on."""
        self._pattern = None
        self._want(frozenset(topics))
        self._start()

    def subscribe_pattern(self, pattern: re.Pattern[str]) -> None:
        """Want every topic whose whole name matches, also those that come to be."""
        self._pattern = pattern
        self._start()
        if len(self._tasks) < 2:
            self._spawn(self._watch_topics(), "consumer topics")

    def subscribe_regex(self, regex: str) -> None:
        """Want every topic that the coordinator finds to match."""
        self._pattern = None
        self._topics = frozenset()
        self.membership.subscribe((), regex)
        self._start()
        self.wake()

    def begin_poll(self) -> None:
        self.membership.on_poll_begin(self._clock.now_ms())
        if self.membership.wake_ms(self._clock.now_ms()) is None or not self.membership.is_settled:
            self.wake()

    def end_poll(self) -> None:
        self.membership.on_poll_end(self._clock.now_ms())

    def on_told(self, callback: Callback) -> None:
        """The user heard `callback`."""
        self.membership.on_callback_done(callback)
        self._track()
        self.wake()

    def on_commit_refused(self, code: ErrorCode) -> None:
        self.membership.on_commit_refused(code, self._clock.now_ms())
        self.wake()
        self._notify()

    def wake(self) -> None:
        self._wake.set()

    async def stop(self) -> None:
        """End the talking, without a word to the coordinator. Idempotent."""
        self._closed = True
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        self._tasks.clear()

    async def leave(self, deadline: Deadline) -> None:
        """Tell the coordinator that this member goes, if it can be told in time. After `stop`."""
        request: Request[Any] | None = self.membership.leave()
        if request is None or self._coordinator.node_id is None:
            return
        try:
            # The connection for membership may be waiting for an answer still.
            connection = await self._coordinator.connection(deadline)
            await connection.call(request, timeout_ms=deadline.cap(self._cluster.config.request_timeout_ms))
        except KafkaError:
            # Then the session ends by itself.
            pass

    # The talking.

    def _start(self) -> None:
        if not self._tasks:
            self._cluster.keep_fresh()
            self._spawn(self._run(), "consumer group")

    def _spawn(self, work: Any, name: str) -> None:
        task = asyncio.get_running_loop().create_task(work, name=name)
        task.add_done_callback(self._on_done)
        self._tasks.append(task)

    def _on_done(self, task: "asyncio.Task[None]") -> None:
        if not task.cancelled() and task.exception() is not None:
            self.crash = task.exception()
            self._notify()

    async def _run(self) -> None:
        membership = self.membership
        while True:
            self._wake.clear()
            if membership.unnamed_topics:
                await self._name_topics()
            task = membership.leader_task
            if task is not None:
                await self._divide(task)
            now_ms = self._clock.now_ms()
            request = membership.next_request(now_ms)
            if membership.next_callback() is not None or membership.error is not None:
                self._notify()
            if request is not None:
                await self._send(request)
                continue
            wake_ms = membership.wake_ms(now_ms)
            try:
                async with asyncio.timeout(None if wake_ms is None else max(0, wake_ms - now_ms) / 1000):
                    await self._wake.wait()
            except TimeoutError:
                pass

    async def _send(self, request: GroupRequest) -> None:
        question: Request[Any] = request
        config = self._cluster.config
        timeout_ms = config.request_timeout_ms
        if isinstance(request, JoinGroupRequest | SyncGroupRequest):
            timeout_ms = max(timeout_ms, self._rebalance_timeout_ms + _ANSWER_TRAVELS_MS)
        answer: Response | KafkaError
        try:
            connection = await self._coordinator.connection(
                self._cluster.deadline(config.request_timeout_ms), Channel.GROUP
            )
            answer = await connection.call(question, timeout_ms=timeout_ms)
        except KafkaError as error:
            answer = error = as_absence(error)
            # Whatever kept the coordinator from being found is told by the search for it, until it is over.
            if error.code not in COORDINATOR_GONE and error.code.retriable:
                answer = ClientError(ErrorCode.COORDINATOR_NOT_AVAILABLE, error.message)
        if self.membership.on_answer(answer, self._clock.now_ms()):
            self._coordinator.forget()
        self._track()
        if self.membership.next_callback() is not None or self.membership.error is not None:
            self._notify()

    async def _divide(self, task: LeaderTask) -> None:
        """This member leads: it needs to know the partitions of everybody's topics, and as they are now."""
        self._track(task.topics)
        try:
            await self._cluster.refresh(self._cluster.deadline(self._cluster.config.request_timeout_ms))
        except KafkaError:
            # What is known decides; when there is more, the group rebalances.
            self._cluster.request_refresh()
        counts = self._counts()
        assignments = ASSIGNORS[task.assignor].assign(task.members, counts)
        self.membership.on_divided(assignments, counts, self._clock.now_ms())
        self._track()

    async def _name_topics(self) -> None:
        """Topics of the assignment that the coordinator found by a pattern, or that are new."""
        now_ms = self._clock.now_ms()
        if now_ms < self._naming_not_before_ms:
            return
        # One that was deleted meanwhile has no name, however often brokers are asked.
        pause_ms = self._cluster.config.retry_backoff_max_ms
        self._naming_not_before_ms = now_ms + pause_ms
        self._clock.call_later_ms(pause_ms + 1, self.wake)
        deadline = self._cluster.deadline(self._cluster.config.request_timeout_ms)
        try:
            await self._cluster.find_topics(self.membership.unnamed_topics, deadline)
        except KafkaError:
            self._cluster.request_refresh()

    # Topics.

    async def _watch_topics(self) -> None:
        """Look what matches the pattern, again and again."""
        backoff = self._cluster.backoff()
        while True:
            if self._pattern is None:
                return
            try:
                response = await self._cluster.describe_topics(None, self._cluster.deadline())
            except KafkaError:
                await self._clock.sleep_ms(backoff.next_ms())
                continue
            backoff.reset()
            pattern = self._pattern
            if pattern is not None:
                self._want(
                    frozenset(
                        topic.name
                        for topic in response.topics
                        if topic.name
                        and topic.error_code == ErrorCode.NONE
                        and not (topic.is_internal and self._exclude_internal)
                        and pattern.fullmatch(topic.name)
                    )
                )
            await self._clock.sleep_ms(self._cluster.config.metadata_max_age_ms)

    def _want(self, topics: frozenset[str]) -> None:
        self._topics = topics
        self.membership.subscribe(topics)
        self._track()
        if topics - self._cluster.metadata.topics.keys():
            self._cluster.request_refresh()
        self.wake()

    def _track(self, more: Collection[str] = ()) -> None:
        """Keep metadata of everything that this member reads, wants, or has divided among members."""
        owned = {partition.topic for partition in self.membership.owned}
        callback = self.membership.next_callback()
        coming = {partition.topic for partition in callback.partitions} if callback is not None else set()
        self._cluster.track({*self._topics, *owned, *coming, *self.membership.group_topics, *more})

    def _on_metadata(self) -> None:
        if self._closed or not self._tasks:
            return
        self.membership.on_metadata(self._counts(), self._cluster.metadata.names, self._clock.now_ms())
        self.wake()
        if self._topics - self._cluster.metadata.topics.keys() and not self._looking:
            # A topic that is wanted may be about to be made.
            self._looking = True
            self._clock.call_later_ms(self._cluster.config.retry_backoff_max_ms, self._look_again)

    def _look_again(self) -> None:
        self._looking = False
        if not self._closed:
            self._cluster.request_refresh()

    def _counts(self) -> Mapping[str, int]:
        return {name: len(topic.partitions) for name, topic in self._cluster.metadata.topics.items()}
