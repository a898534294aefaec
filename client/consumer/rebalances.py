"""Moves partitions to and from a consumer: its subscription, its rebalance callbacks, and leaving the group.

Before a partition is given up, the program gets time for its records in flight, and their offsets are committed. A poll
starts the callbacks and waits for them, so no record is returned while partitions are changing owner.

Source: KIP-429 (cooperative rebalances), KIP-848.
"""

import asyncio
import re
from collections.abc import Callable, Collection
from dataclasses import replace
from typing import Any, Final, assert_never

from client.config import ConsumerConfig
from client.consumer.commits import Commits
from client.consumer.open_records import OpenRecords
from client.consumer.progress import Progress
from client.consumer.subscription import ListenerMethod, RebalanceListener, SubscriptionPattern, Topics, maybe_await
from client.group.classic import ClassicMembership
from client.group.membership import Assigned, Callback, Lost, Membership, MembershipSettings, Revoked
from client.group.reconciled import ConsumerProtocolMembership
from client.group.session import GroupSession
from client.network.client import Cluster
from client.network.missing_topics import MissingTopics
from client.network.retry import Deadline
from cluster.ids import TopicPartition, format_uuid

#: After the end of `run`, the program has so long to close the consumer or to read again, before the member leaves.
_AFTER_RUN_MS: Final = 3000
_BUSY_CHECK_MS: Final = 10
#: The partitions of a killed worker resume after this time, and one more heartbeat of another member.
_WORKER_SESSION_MS: Final = 9000


class Rebalances:
    """`wake_poll` is called when a callback is pending, and `wake_fetches` when the assignment has changed."""

    def __init__(
        self,
        cluster: Cluster,
        config: ConsumerConfig,
        progress: Progress,
        commits: Commits,
        open_records: OpenRecords,
        *,
        wake_poll: Callable[[], None],
        wake_fetches: Callable[[], None],
    ) -> None:
        self._cluster = cluster
        self._config = config
        self._progress = progress
        self._commits = commits
        self._open_records = open_records
        self._wake_poll = wake_poll
        self._wake_fetches = wake_fetches
        self.missing_topics = MissingTopics(cluster)
        self.listener = RebalanceListener()
        #: The task that is inside a method of the listener.
        self.listening_task: asyncio.Task[Any] | None = None
        #: If not, a cancelled poll cancels its rebalance callback, which the next poll then runs again.
        self.finishes_callbacks = True
        #: The rebalance callback whose outcome no call has reported yet. It may outlast the poll that has started it.
        self._callback: asyncio.Task[None] | None = None
        #: Held by the call that runs or awaits the callbacks.
        self._callback_lock = asyncio.Lock()

    @property
    def session(self) -> GroupSession | None:
        """None without a subscription."""
        return self._commits.session

    def subscribe(self, topics: Topics, listener: RebalanceListener | None) -> None:
        self.listener = listener or RebalanceListener()
        if (session := self.session) is None:
            session = GroupSession(
                self._cluster,
                self._commits.require_coordinator(),
                self._create_membership(),
                rebalance_timeout_ms=self._config.max_poll_interval_ms,
                exclude_internal=self._config.exclude_internal_topics,
                notify=self._wake_poll,
                missing_topics=self.missing_topics,
            )
            self._commits.on_subscribed(session)
        if isinstance(topics, SubscriptionPattern):
            session.subscribe_regex(topics.pattern)
        elif isinstance(topics, re.Pattern):
            session.subscribe_pattern(topics)
        else:
            session.subscribe(topics)

    async def unsubscribe(self, deadline: Deadline, *, after_handlers: bool) -> None:
        """With `after_handlers`, the time until `deadline` begins again when the handlers of `run` have ended."""
        try:
            if self.session is not None:
                # The session stays until then, because the last commits need the member's identity.
                await self._leave_group(self.session, deadline, after_handlers=after_handlers)
        finally:
            self._commits.session = None
            self.missing_topics.watch(())
            self.set_assignment(())

    async def close(self, deadline: Deadline, *, after_handlers: bool) -> None:
        """See `unsubscribe`."""
        self.missing_topics.watch(())
        if self.session is not None:
            await self._leave_group(self.session, deadline, after_handlers=after_handlers)
        else:
            if self._commits.is_automatic:
                deadline = await self._wait_for_last_records(deadline, after_handlers=after_handlers)
                await self._commits.commit_automatically(deadline)
            self._open_records.on_given_up(self._progress.assignment)
        await self._commits.wait(deadline)

    def prefer_consumer_protocol(self) -> None:
        """Try KIP-848 first, unless a setting has chosen the protocol, or the member has begun to join.

        Its rebalances stop only the partitions that move. `range` keeps topics co-partitioned, as it does by default in
        the classic protocol.
        """
        if (session := self.session) is not None and not (self._config.names_protocol or session.has_begun):
            assignor = self._config.group_remote_assignor or "range"
            settings = replace(self._settings(), remote_assignor=assignor, own_session_timeout_ms=_WORKER_SESSION_MS)
            session.try_first(self._consumer_protocol_membership(settings))

    @property
    def next_callback(self) -> Callback | None:
        return None if self.session is None else self.session.membership.next_callback()

    def on_run_ended(self) -> None:
        """A member that nothing polls would keep its partitions, and block rebalances, for max.poll.interval.ms."""
        if self.session is not None:
            self.session.on_run_ended(_AFTER_RUN_MS)

    def set_assignment(self, partitions: Collection[TopicPartition]) -> None:
        self._progress.assign(partitions, from_committed=self._commits.coordinator is not None)
        self._progress.on_topics(self._cluster.metadata.topics)
        self._wake_fetches()

    async def run_callbacks(self, may_start: Callable[[Callback], bool]) -> None:
        """Run the pending callbacks, each if `may_start` agrees. Raises a listener's or the membership's error."""
        if (session := self.session) is None:
            return
        async with self._callback_lock:
            await self._await_callback()
            while self.session is session and (callback := session.membership.next_callback()) and may_start(callback):
                task = asyncio.create_task(self._run_callback(session, callback), name="rebalance callback")
                self._callback = self._cluster.background.own(task)
                await self._await_callback()
        if session.membership.error is not None:
            raise session.membership.error

    def _create_membership(self) -> Membership:
        if self._config.group_protocol == "consumer":
            return self._consumer_protocol_membership(self._settings())
        return ClassicMembership(self._settings())

    def _consumer_protocol_membership(self, settings: MembershipSettings) -> Membership:
        return ConsumerProtocolMembership(settings, format_uuid(self._cluster.rng.uuid()))

    def _settings(self) -> MembershipSettings:
        config = self._config
        return MembershipSettings(
            group_id=config.group_id,
            group_instance_id=config.group_instance_id or None,
            session_timeout_ms=config.session_timeout_ms,
            heartbeat_interval_ms=config.heartbeat_interval_ms,
            max_poll_interval_ms=config.max_poll_interval_ms,
            assignors=config.partition_assignment_strategy,
            remote_assignor=config.group_remote_assignor or None,
            rack=config.client_rack,
            retry_backoff_ms=config.retry_backoff_ms,
        )

    async def _await_callback(self) -> None:
        """Raise the exception of the last callback. A first cancellation waits for its end, and later ones do not."""
        if (task := self._callback) is None:
            return
        try:
            await asyncio.wait([task])
        except asyncio.CancelledError:
            if not self.finishes_callbacks:
                task.cancel()
            await asyncio.wait([task])
            raise
        self._callback = None
        if not (task.cancelled() and task.cancelling()):
            task.result()

    async def _run_callback(self, session: GroupSession, callback: Callback) -> None:
        """The change takes effect also if the listener raises. A callback that is cancelled stays pending."""
        partitions, is_cancelled = sorted(callback.partitions), False
        try:
            match callback:
                case Assigned():
                    self.set_assignment({*self._progress.assignment, *partitions})
                    await self._call_listener(self.listener.on_partitions_assigned, partitions)
                case Revoked():
                    # A holder has waited before it has let this callback start.
                    if self._progress.holder is None:
                        await self._wait_for_records(callback.partitions)
                    await self._commits.commit_automatically()
                    await self._call_revoked(partitions)
                case Lost():
                    self._progress.stop_work(partitions)
                    if not session.has_left_after_run:
                        self._warn_of_lost_membership()
                    await self._call_listener(self.listener.on_partitions_lost, partitions)
                case _:
                    assert_never(callback)
        except asyncio.CancelledError:
            is_cancelled = (task := asyncio.current_task()) is not None and task.cancelling() > 0
            raise
        finally:
            if not is_cancelled:
                session.on_callback_done(callback)
            if self.session is session:
                self.set_assignment(session.membership.owned)

    def _warn_of_lost_membership(self) -> None:
        self._cluster.problems.warn(
            "partitions lost",
            f"the consumer has lost its membership of group {self._config.group_id}, and other members may read its "
            "uncommitted records again -> ask for records more often than max.poll.interval.ms (lower "
            "max.poll.records if a poll returns too many), and check the connection to the coordinator",
        )

    async def _call_revoked(self, partitions: list[TopicPartition], deadline: Deadline | None = None) -> None:
        """Call the listener, and commit the records that it stores or acknowledges."""
        finished = self._progress.acknowledged if self._progress.is_explicit else self._progress.stored_offsets
        before = finished()
        await self._call_listener(self.listener.on_partitions_revoked, partitions)
        if finished() != before:
            await self._commits.commit_automatically(deadline)
        self._open_records.on_given_up(frozenset(partitions))

    async def _call_listener(self, method: ListenerMethod, partitions: list[TopicPartition]) -> None:
        self.listening_task = asyncio.current_task()
        try:
            await maybe_await(method(partitions))
        finally:
            self.listening_task = None

    async def _leave_group(self, session: GroupSession, deadline: Deadline, *, after_handlers: bool) -> None:
        """Auto-commit, call the listener, wait for the commits in the background, and leave the group."""
        try:
            async with self._callback_lock:
                if self._callback is not None:
                    await asyncio.wait([self._callback], timeout=deadline.remaining_ms() / 1000)
                    self._callback.cancel()
                    await self._await_callback()
                if not isinstance(session.membership.next_callback(), Lost):
                    deadline = await self._wait_for_last_records(deadline, after_handlers=after_handlers)
                owned = session.membership.owned
                await session.stop()
                if not session.has_left_after_run:
                    await self._commits.commit_automatically(deadline)
                if owned and isinstance(session.membership.next_callback(), Lost):
                    await self._call_listener(self.listener.on_partitions_lost, sorted(owned))
                elif owned:
                    await self._call_revoked(sorted(owned), deadline)
            await self._commits.wait(deadline)
        finally:
            await session.stop()
            await session.leave(deadline)

    async def _wait_for_last_records(self, deadline: Deadline, *, after_handlers: bool) -> Deadline:
        """Return the deadline for committing and leaving."""
        if after_handlers and self._progress.holder is not None:
            await self._wait_for_records(self._progress.assignment)
            return self._cluster.deadline(deadline.timeout_ms)
        await self._wait_for_records(self._progress.assignment, deadline)
        return deadline

    async def _wait_for_records(self, partitions: Collection[TopicPartition], deadline: Deadline | None = None) -> None:
        """Wait for the acknowledgements of records in flight. Leave half of the time until `deadline` for a commit."""
        self._progress.stop_work(partitions)
        if not self._progress.is_explicit:
            return
        # The group must not remove this member meanwhile. A handler that closes its consumer waits for itself.
        config, holder = self._config, self._progress.holder
        if holder is None or holder.is_caller_a_handler:
            wait_ms = min(config.acknowledgement_wait_ms, config.max_poll_interval_ms // 2)
        else:
            wait_ms = config.handler_wait_ms
        end = self._cluster.deadline(wait_ms if deadline is None else min(wait_ms, deadline.remaining_ms() // 2))
        while self._progress.has_records_in_flight(partitions) and end.remaining_ms():
            await self._cluster.clock.sleep_ms(_BUSY_CHECK_MS)
