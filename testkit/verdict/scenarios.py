"""The scenarios. Each injects one fault into a trial, and `outcome.finish` then lets the program recover."""

import asyncio
import signal
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from typing import Final, NamedTuple

from client import Producer
from testkit.local import faults as node_faults
from testkit.proxy.rules import Fault
from testkit.verdict.judge import Undecided
from testkit.verdict.members import GroupAdmin
from testkit.verdict.trial import Profile, Trial, send
from tools.test_support.topics import checked
from tools.test_support.waiting import wait_until

#: The share of the input in one step. It is not round, so that it leaves a program's batches partly filled.
_PART: Final = 0.37
#: So many records fill no usual batch.
_FEW: Final = 4
#: The time that a program gets to act on a response.
_REACTION_S: Final = 0.3
_PATIENCE_S: Final = 2.0
#: In this time a program begins to work on new records.
_LEAD_S: Final = 0.08
_SINK_CRASHES: Final = 4
_HEARTBEATS: Final = ("Heartbeat", "ConsumerGroupHeartbeat", "StreamsGroupHeartbeat")


async def _feed_until_fired(trial: Trial, has_fired: Callable[[], object], missing: str, share: float = _PART) -> None:
    """Feed input until the fault fires. A program with large batches needs all of it, or even SIGTERM."""
    profile = trial.profile
    for part in (share, 1):
        await trial.feed(part)
        await trial.until(
            lambda: has_fired() or trial.has_fetched_all, profile.pause_s + 5 * _PATIENCE_S, restarts=True
        )
        await trial.until(
            lambda: has_fired() or trial.idle_s > profile.pause_s + profile.linger_s + _PATIENCE_S, trial.timeout_s
        )
        if has_fired():
            return
    if profile.needs_stop:
        trial.signal(signal.SIGTERM)
    if not await trial.until(has_fired, trial.timeout_s / 2):
        trial.unfired = f"the program sent no {missing}"


def _on_writes(trial: Trial, action: str, **fields: object) -> list[Fault]:
    return [trial.add_fault(action, "Produce", topic=topic, **fields) for topic in sorted(trial.profile.outputs)]


def _fired(faults: list[Fault]) -> bool:
    return any(each.fired for each in faults)


async def _with_work_in_hand(trial: Trial, *, is_buffered: bool = False) -> None:
    """Let the program fetch records, and hold its writes. Return at the first, or while a few records are buffered."""
    held = _on_writes(trial, "hold")
    await trial.feed(_FEW / len(trial.stage.records) if is_buffered else _PART)

    def has_work() -> bool:
        return _fired(held) or trial.has_fetched_all

    if is_buffered:
        # Some clients fetch again only after their work, so a fetch need not show.
        await trial.until(has_work, _PATIENCE_S)
    elif not await trial.until(has_work, trial.timeout_s / 2, restarts=True):
        trial.unfired = "the program took no records"
    await trial.until(lambda: _fired(held), _PATIENCE_S if held and not is_buffered else _LEAD_S)


async def _crash(trial: Trial) -> None:
    await asyncio.sleep(_REACTION_S)
    await trial.kill()


async def _writes_held(trial: Trial) -> None:
    await trial.start()
    held = _on_writes(trial, "hold")
    await _feed_until_fired(trial, lambda: _fired(held), "write")
    # The first commit may cover only records that the program filters out.
    await trial.until(lambda: trial.has_offered(_PART / 2), trial.stage.plan.hold_ms / 1000)
    await _crash(trial)


async def _one_write_held(trial: Trial) -> None:
    await trial.start()
    held = _on_writes(trial, "hold", count=1)
    await _feed_until_fired(trial, lambda: _fired(held), "write")
    # A few records at a time, so that their outputs reach other brokers and overtake the held write.
    for _ in range(_FEW):
        await trial.feed(_PART / _FEW)
        await asyncio.sleep(_LEAD_S)
    if await trial.until(lambda: trial.traffic.commits, trial.profile.pause_s + _REACTION_S):
        await _crash(trial)


async def _writes_refused(trial: Trial) -> None:
    await trial.start()
    # Libraries do not retry this error, and it is no reason to skip a record.
    refused = _on_writes(trial, "refuse", error="TOPIC_AUTHORIZATION_FAILED")
    await _feed_until_fired(trial, lambda: _fired(refused), "write")
    await trial.until(lambda: trial.traffic.commits, _PATIENCE_S)


async def _ack_lost(trial: Trial) -> None:
    await trial.start()
    lost = _on_writes(trial, "lose-response", count=1)
    await _feed_until_fired(trial, lambda: _fired(lost) or trial.traffic.acks == 0, "write")
    if trial.traffic.acks == 0 and not _fired(lost):
        trial.unfired = "with acks=0 there is no response to lose"


async def _commits_held(trial: Trial) -> None:
    await trial.start()
    api = "OffsetCommit" if "OffsetCommit" in trial.profile.apis else "TxnOffsetCommit"
    held = trial.add_fault("hold", api)
    await _feed_until_fired(trial, lambda: held.fired, api)
    await _crash(trial)


async def _crash_at_commit(trial: Trial) -> None:
    # Held writes expose an early commit for certain. With a database, a crash has to hit work in progress.
    is_sink = bool(trial.stage.plan.check) and not trial.profile.needs_stop
    is_periodic = is_sink and trial.profile.pause_s > _PATIENCE_S
    if is_periodic:
        shares = [2 * _PART]
    elif is_sink:
        shares = [_PART / 2] * _SINK_CRASHES
    else:
        shares = [_PART]
    for share in shares:
        await trial.start()
        if is_periodic:
            await _await_periodic_commit(trial)
        trial.kills_at_commit = True
        await _feed_until_fired(trial, lambda: not trial.kills_at_commit, "commit", share)
        trial.kills_at_commit = False
        await trial.kill()
        if not trial.unfed:
            break


async def _await_periodic_commit(trial: Trial) -> None:
    """Measure the time between two commits, and return shortly before the third."""

    async def next_commit() -> float:
        commits = trial.traffic.commits
        await trial.feed(0)
        await trial.until(lambda: trial.traffic.commits > commits, 2 * trial.profile.pause_s + _PATIENCE_S)
        return time.monotonic()

    first = await next_commit()
    second = await next_commit()
    await asyncio.sleep(second - first - _LEAD_S)


async def _transaction_held(trial: Trial) -> None:
    await trial.start()
    held = trial.add_fault("hold", "EndTxn")
    await _feed_until_fired(trial, lambda: held.fired, "EndTxn")
    await _crash(trial)


async def _transaction_ack_lost(trial: Trial) -> None:
    await trial.start()
    lost = trial.add_fault("lose-response", "EndTxn", count=1)
    await _feed_until_fired(trial, lambda: lost.fired, "EndTxn")


async def _sigterm(trial: Trial) -> None:
    for is_buffered in (True, False):
        await trial.start()
        await _with_work_in_hand(trial, is_buffered=is_buffered)
        await trial.start()
        trial.signal(signal.SIGTERM)
        if await trial.until(lambda: not trial.is_running, _PATIENCE_S):
            await trial.kill()
        trial.clear_faults()
        await trial.await_exit()


async def _rebalance(trial: Trial) -> None:
    await trial.start()
    # The program learns of the rebalance from this heartbeat, when it has work in hand.
    heartbeats = [trial.add_fault("hold", api) for api in _HEARTBEATS]
    await trial.until(lambda: _fired(heartbeats), 2 * _PATIENCE_S)
    async with _second_member(trial) as visit:
        await _with_work_in_hand(trial, is_buffered=True)
        trial.clear_faults(*heartbeats)
        if trial.profile.outputs and await trial.until(lambda: trial.traffic.commits and visit.done(), _PATIENCE_S):
            await _crash(trial)
        trial.clear_faults()
        if await _has_rebalanced(trial, visit):
            return
    # The program may have exited for lack of input.
    await trial.stop()
    await trial.start()
    async with _second_member(trial) as visit:
        if not await _has_rebalanced(trial, visit):
            trial.unfired = "the program took no part in a rebalance"


@asynccontextmanager
async def _second_member(trial: Trial) -> AsyncIterator[asyncio.Task[bool]]:
    if (join := trial.traffic.current_start.join) is None:
        raise Undecided("the program reads its input without joining its group -> pass --skip rebalance")
    # A JoinGroup blocks its connection, so the member has connections of its own.
    async with GroupAdmin(trial.stage.target.config()) as admin:
        visit = asyncio.create_task(admin.visit(join))
        trial.traffic.lines.append("-- a second member joins")
        try:
            yield visit
        finally:
            visit.cancel()
            await asyncio.gather(visit, return_exceptions=True)


async def _has_rebalanced(trial: Trial, visit: asyncio.Task[bool]) -> bool:
    deadline = time.monotonic() + trial.timeout_s / 2
    while not await trial.until(visit.done, _REACTION_S) and trial.is_running and time.monotonic() < deadline:
        await trial.feed(0)
    return visit.done() and visit.result()


async def _evicted(trial: Trial) -> None:
    await trial.start()
    await _with_work_in_hand(trial)
    await trial.start()
    join = trial.traffic.current_start.join
    if not await trial.stage.admin.evict_all(trial.traffic.groups):
        trial.unfired = "the group had no member"
    trial.traffic.lines.append("-- evicted from the group")
    trial.clear_faults()
    await trial.until(lambda: trial.traffic.current_start.join is not join, 5 * _PATIENCE_S)


async def _backlog(trial: Trial) -> None:
    await trial.feed(_PART)


async def _aborted_input(trial: Trial) -> None:
    await trial.start()
    async with Producer(trial.stage.target.config(transactional_id="blumfeld-input")) as producer:
        await producer.begin()
        await send(producer, trial.next_records(_PART))
        await producer.abort()


async def _leader_killed(trial: Trial) -> None:
    await trial.start()
    stage = trial.stage
    await _with_work_in_hand(trial)
    topic, partition = trial.traffic.last_hit or min(trial.ends)

    async def leader() -> int:
        return checked((await stage.admin.describe_topics([topic]))[topic]).partitions[partition].leader_id

    async def obstacle() -> str | None:
        return f"{topic}/{partition} has no new leader" if await leader() in (node.node_id, -1) else None

    node = stage.cluster.local.node(await leader())
    # The leader takes the held writes, but no follower copies them.
    node_faults.cut_off(node)
    try:
        await asyncio.sleep(_REACTION_S)
        trial.clear_faults()
        await asyncio.sleep(_REACTION_S)
        await asyncio.to_thread(node_faults.kill, node)
    finally:
        node_faults.rejoin(node)
    trial.traffic.lines.append(f"-- the leader of {topic}/{partition} is cut off and killed")
    if trial.traffic.acks != -1:
        trial.retry_reason = "the leader may have acknowledged no write while it was cut off -> set acks=all"
    # A topic with one replica has to wait for the same leader.
    with suppress(TimeoutError):
        await wait_until(obstacle, stage.plan.timeout_ms // 4)
    await asyncio.to_thread(stage.cluster.start, node.node_id)


class Scenario(NamedTuple):
    """A fault to inject, with what it needs of the program and the likely cause of each failure."""

    inject: Callable[[Trial], Awaitable[None]]
    what: str
    #: A key of `used_features`, if the scenario needs one.
    needs: str
    #: The likely habit behind each failure, with its cure.
    if_lost: str
    if_doubled: str = (
        "output and offsets are not one transaction -> send the offsets to the transaction, or store by id"
    )


def used_features(profile: Profile, nodes: int) -> dict[str, bool]:
    return {
        "": True,
        "output topics": bool(profile.outputs),
        "writes outside transactions": bool(profile.outputs) and "EndTxn" not in profile.apis,
        "committed offsets": not profile.apis.isdisjoint(("OffsetCommit", "TxnOffsetCommit")),
        "transactions": "EndTxn" in profile.apis,
        "a group": not profile.apis.isdisjoint(("JoinGroup", *_HEARTBEATS)),
        "three nodes": nodes >= 3,
    }


LATEST: Final = "without a committed offset, the consumer starts at the end -> set auto.offset.reset=earliest"
_EARLY_COMMIT: Final = (
    "offsets are committed before the work is done -> turn off automatic commits, and commit only once buffers, "
    "workers and flush() have finished"
)
_IGNORED_ERROR: Final = (
    "a failed write is ignored -> check each delivery's result, and retry or exit without committing"
)
_NO_REWIND: Final = "the consumer goes on after a failed commit or an abort -> seek to the committed offsets, or exit"

SCENARIOS: Final = {
    "writes-held": Scenario(_writes_held, "writes get no response, then kill -9", "output topics", _EARLY_COMMIT),
    "one-write-held": Scenario(
        _one_write_held,
        "one write gets no response while others do, then kill -9",
        "writes outside transactions",
        "an offset is committed before earlier records are done -> commit only up to the first unfinished record",
    ),
    "writes-refused": Scenario(
        _writes_refused, "writes fail for a moment", "output topics", f"{_IGNORED_ERROR}; seek back after an abort"
    ),
    "ack-lost": Scenario(
        _ack_lost,
        "a write is stored, and its response lost",
        "output topics",
        _IGNORED_ERROR,
        "a retry is stored again -> set enable.idempotence=true, and leave retries to the library",
    ),
    "commits-held": Scenario(
        _commits_held, "offset commits get no response, then kill -9", "committed offsets", _EARLY_COMMIT
    ),
    "crash-at-commit": Scenario(_crash_at_commit, "kill -9 as a commit arrives", "committed offsets", _EARLY_COMMIT),
    "transaction-held": Scenario(
        _transaction_held,
        "EndTxn gets no response, then kill -9",
        "transactions",
        "offsets are committed outside the transaction -> send them to the transaction, and turn off automatic commits",
    ),
    "transaction-ack-lost": Scenario(
        _transaction_ack_lost,
        "a transaction commits, and the response is lost",
        "transactions",
        _NO_REWIND,
        "a commit with an unknown outcome is taken as failed -> retry the commit, not the work",
    ),
    "sigterm": Scenario(
        _sigterm,
        "SIGTERM while writes are slow",
        "",
        "closing the consumer commits unfinished work -> empty all buffers and flush() before the last commit",
    ),
    "rebalance": Scenario(
        _rebalance,
        "a second member joins and leaves while writes are slow",
        "a group",
        "unfinished work is committed or dropped at a revocation -> finish it and flush() before the commit",
    ),
    "evicted": Scenario(_evicted, "the member's session ends during its work", "a group", _NO_REWIND),
    "backlog": Scenario(_backlog, "input is there before the first start", "", LATEST),
    "aborted-input": Scenario(
        _aborted_input,
        "input is aborted, then written again",
        "",
        "offsets are taken to have no gaps -> commit the last record's offset plus one",
        "aborted records are processed -> set isolation.level=read_committed",
    ),
    "leader-killed": Scenario(
        _leader_killed,
        "a leader is killed before its followers have its last writes",
        "three nodes",
        "a write counts as done before it is replicated -> set acks=all, and check each delivery's result",
    ),
}
