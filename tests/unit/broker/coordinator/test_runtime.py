"""The coordinator runtime: loading, writing, waiting for the high watermark, and failures."""

from dataclasses import replace
from pathlib import Path

import pytest

from broker.coordinator import runtime
from broker.coordinator.groups.group import GroupConfig
from broker.coordinator.groups.offsets import CommittedOffset, OffsetRef, commit_record
from broker.requests.responses import ClientSoftware, RequestContext
from cluster.errors import ErrorCode
from cluster.records.batch import iterate_batches
from cluster.records.record import ControlType, EndTxnMarker, NewRecord, build_batch, build_end_txn_marker
from cluster.wire.messages.groups import (
    DescribeGroupsRequest,
    HeartbeatRequest,
    JoinGroupRequest,
    JoinGroupRequestProtocol,
    ListGroupsRequest,
    SyncGroupRequest,
)
from tests.unit.broker.api.rig import WALL_MS, cluster_image, partition_image, topic_id, turn
from tests.unit.broker.coordinator.runtime_rig import (
    COMMIT_TIMEOUT_MS,
    OFFSETS,
    Rig,
    code_of,
    commit_of,
    fetch_of,
    offset_of,
)
from tests.unit.broker.network.wire_rig import on_loop

NONE = ErrorCode.NONE
LOADING = ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
NOT_AVAILABLE = ErrorCode.COORDINATOR_NOT_AVAILABLE
NOT_COORDINATOR = ErrorCode.NOT_COORDINATOR
HEARTBEAT = HeartbeatRequest(group_id="readers", generation_id=1, member_id="nobody")


def batches(rig: Rig) -> int:
    log = rig.partition.log
    return len(list(iterate_batches(log.read(log.log_start_offset, 1 << 20).data)))


def join_of(session_timeout_ms: int = 10_000) -> JoinGroupRequest:
    return JoinGroupRequest(
        group_id="readers",
        session_timeout_ms=session_timeout_ms,
        rebalance_timeout_ms=10_000,
        member_id="",
        protocol_type="consumer",
        protocols=[JoinGroupRequestProtocol(name="range", metadata=b"")],
    )


def stable_group(rig: Rig) -> None:
    """Create a stable group with one member."""
    joined = rig.ask(join_of(), 3)
    sync = SyncGroupRequest(group_id="readers", generation_id=joined.generation_id, member_id=joined.member_id)
    assert rig.ask(sync, 3).error_code == NONE
    assert state(rig) == "Stable"


def state(rig: Rig) -> str:
    described = rig.ask(DescribeGroupsRequest(groups=["readers"]), 5).groups[0]
    assert described.error_code == NONE
    group_state: str = described.group_state
    return group_state


@on_loop
async def test_a_response_is_sent_when_its_records_are_committed(tmp_path: Path) -> None:
    rig = await Rig(tmp_path).start()
    waiting = rig.ask_later(commit_of(5), 7)
    assert waiting.responses == []
    rig.committed()
    assert code_of(waiting.response) is NONE
    assert offset_of(rig.ask(fetch_of(), 7)) == 5


@on_loop
async def test_stable_offsets_are_returned_after_the_isr_confirms_the_leadership(tmp_path: Path) -> None:
    """An isolated coordinator may have a successor, and transactional consumers resume from the returned offsets."""
    rig = await Rig(tmp_path).start()
    rig.ask_later(commit_of(5), 8)
    rig.committed()
    request = fetch_of()
    request.require_stable = True
    first = rig.ask_later(request, 7)
    rig.partition.role.on_followed(2, lambda: 1)
    assert first.responses == []
    rig.partition.role.on_echo(2, 1)
    rig.partition.role.on_followed(3, lambda: 0)
    assert offset_of(first.response) == 5
    second = rig.ask_later(request, 7)
    rig.lead(leader=2, epoch=6)
    assert second.response.error_code == ErrorCode.NOT_COORDINATOR


@on_loop
async def test_reads_wait_until_earlier_writes_are_committed(tmp_path: Path) -> None:
    """Clients must not see state that a failover could undo."""
    rig = await Rig(tmp_path).start()
    rig.ask_later(commit_of(5), 7)
    reading = rig.ask_later(fetch_of(), 7)
    assert reading.responses == []
    rig.committed()
    assert offset_of(reading.response) == 5


@on_loop
async def test_a_coordinator_without_followers_responds_immediately(tmp_path: Path) -> None:
    rig = await Rig(tmp_path, replicas=(1,)).start()
    assert code_of(rig.ask(commit_of(5), 7)) is NONE
    assert offset_of(rig.ask(fetch_of(), 7)) == 5


@on_loop
async def test_one_event_is_one_batch(tmp_path: Path) -> None:
    rig = await Rig(tmp_path, replicas=(1,)).start()
    rig.ask(commit_of(5), 7)
    rig.ask(commit_of(6), 7)
    assert batches(rig) == 2


@on_loop
async def test_while_loading_requests_get_load_in_progress_and_heartbeats_succeed(tmp_path: Path) -> None:
    rig = Rig(tmp_path)
    rig.show(rig.controller.image)
    assert code_of(rig.ask(commit_of(5), 7)) is LOADING
    assert rig.ask(fetch_of(), 7).error_code == LOADING
    assert rig.ask(ListGroupsRequest(), 4).error_code == LOADING
    assert rig.ask(HEARTBEAT, 3).error_code == NONE
    await rig.loaded()
    assert rig.ask(HEARTBEAT, 3).error_code == ErrorCode.UNKNOWN_MEMBER_ID


@on_loop
async def test_serving_starts_when_the_loaded_records_are_committed(tmp_path: Path) -> None:
    rig = await Rig(tmp_path).start()
    rig.ask_later(commit_of(5), 7)
    rig.lead(epoch=6)
    await rig.loaded()
    assert rig.ask(fetch_of(), 7).error_code == LOADING
    rig.committed()
    assert offset_of(rig.ask(fetch_of(), 7)) == 5


@on_loop
async def test_pending_requests_fail_when_leadership_is_lost(tmp_path: Path) -> None:
    rig = await Rig(tmp_path).start()
    waiting = rig.ask_later(commit_of(5), 7)
    rig.lead(leader=2, epoch=6)
    assert code_of(waiting.response) is NOT_COORDINATOR
    assert code_of(rig.ask(commit_of(5), 7)) is NOT_COORDINATOR
    assert rig.ask(HEARTBEAT, 3).error_code == NOT_COORDINATOR


@on_loop
async def test_a_new_leader_epoch_reloads_the_shard(tmp_path: Path) -> None:
    """Members stay in the group. A pending join is rejected and retried."""
    rig = await Rig(tmp_path, replicas=(1,)).start()
    stable_group(rig)
    second = rig.ask_later(join_of(), 3)
    rig.lead(epoch=6)
    assert second.response.error_code == NOT_COORDINATOR
    await rig.loaded()
    rig.committed()
    assert state(rig) == "Stable"


@on_loop
async def test_waiting_for_the_high_watermark_times_out(tmp_path: Path) -> None:
    rig = await Rig(tmp_path).start()
    waiting = rig.ask_later(commit_of(5), 7)
    await rig.pass_time(COMMIT_TIMEOUT_MS + 1000)
    assert code_of(waiting.response) is NOT_AVAILABLE
    rig.committed()
    assert offset_of(rig.ask(fetch_of(), 7)) == 5, "it was written all the same"


@on_loop
async def test_only_pending_responses_count_toward_the_limit(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A response frees its slot when it is committed, times out, or fails because leadership was lost."""
    monkeypatch.setattr(runtime, "_REPLIES_MAX", 3)
    rig = await Rig(tmp_path).start()
    for epoch in range(6, 30, 2):
        kept = [rig.ask_later(commit_of(5), 7) for _ in range(3)]
        assert code_of(rig.ask(commit_of(5), 7)) is NOT_AVAILABLE, "there is no room for a fourth"
        match epoch % 3:
            case 0:
                rig.committed()
                assert {code_of(each.response) for each in kept} == {NONE}
            case 1:
                await rig.pass_time(COMMIT_TIMEOUT_MS + 1000)
                assert {code_of(each.response) for each in kept} == {NOT_AVAILABLE}
            case _:
                rig.lead(leader=2, epoch=epoch)
                assert {code_of(each.response) for each in kept} == {NOT_COORDINATOR}
                rig.lead(epoch=epoch + 1)
                await rig.loaded()
        rig.committed()


@on_loop
async def test_writes_are_rejected_while_the_log_is_unwritable(tmp_path: Path) -> None:
    """Committed offsets can still be read and groups described, which operators need during an outage."""
    rig = await Rig(tmp_path, replicas=(1,)).start()
    rig.ask(commit_of(5), 7)
    rig.replicas.refusal = ErrorCode.NOT_ENOUGH_REPLICAS
    assert code_of(rig.ask(commit_of(6), 7)) is NOT_AVAILABLE
    assert offset_of(rig.ask(fetch_of(), 7)) == 5
    assert state(rig) == "Empty"
    assert [group.group_id for group in rig.ask(ListGroupsRequest(), 4).groups] == ["readers"]
    rig.replicas.refusal = None
    assert offset_of(rig.ask(fetch_of(), 7)) == 5


@on_loop
async def test_a_new_coordinator_that_cannot_write_serves_committed_offsets(tmp_path: Path) -> None:
    """It serves no offsets until it knows that they are committed, because a client that gets none resets its
    position.
    """
    rig = await Rig(tmp_path).start()
    rig.ask_later(commit_of(5), 7)
    rig.replicas.refusal = ErrorCode.NOT_ENOUGH_REPLICAS
    rig.lead(epoch=6)
    await rig.loaded()
    assert rig.ask(fetch_of(), 7).error_code == LOADING
    rig.committed()
    assert offset_of(rig.ask(fetch_of(), 7)) == 5
    assert code_of(rig.ask(commit_of(6), 7)) is NOT_AVAILABLE


@on_loop
async def test_sessions_do_not_expire_while_the_log_is_unwritable(tmp_path: Path) -> None:
    rig = await Rig(tmp_path, replicas=(1,)).start()
    stable_group(rig)
    rig.replicas.refusal = ErrorCode.KAFKA_STORAGE_ERROR
    await rig.pass_time(60_000)
    rig.replicas.refusal = None
    await rig.pass_time(5000)
    assert state(rig) == "Stable"
    await rig.pass_time(6000)
    assert state(rig) == "Empty"


@on_loop
async def test_sessions_do_not_expire_while_heartbeats_are_refused_for_an_isolation(tmp_path: Path) -> None:
    rig = await Rig(tmp_path, replicas=(1,)).start()
    stable_group(rig)
    rig.partition.leading().set_isolated(on=True)
    assert rig.ask(HEARTBEAT, 3).error_code == NOT_COORDINATOR
    await rig.pass_time(60_000)
    rig.partition.leading().set_isolated(on=False)
    await rig.pass_time(5000)
    assert state(rig) == "Stable"
    await rig.pass_time(6000)
    assert state(rig) == "Empty"


@on_loop
async def test_sessions_stand_still_while_an_assignment_is_not_replicated(tmp_path: Path) -> None:
    """A member cannot heartbeat while it waits, and its assignment must still be valid when it arrives."""
    config = GroupConfig(initial_rebalance_delay_ms=0, session_timeout_ms_min=COMMIT_TIMEOUT_MS - 1000)
    rig = await Rig(tmp_path, config=config).start()
    joining = rig.ask_later(join_of(COMMIT_TIMEOUT_MS - 1000), 3)
    rig.committed()
    joined = joining.response
    sync = SyncGroupRequest(group_id="readers", generation_id=joined.generation_id, member_id=joined.member_id)
    waiting = rig.ask_later(sync, 3)
    await rig.pass_time(COMMIT_TIMEOUT_MS - 500)
    rig.committed()
    assert waiting.response.error_code == NONE
    await rig.pass_time(COMMIT_TIMEOUT_MS - 2000)
    assert state(rig) == "Stable"
    await rig.pass_time(2000)
    rig.committed()
    assert state(rig) == "Empty"


@on_loop
async def test_sessions_expire_while_replication_is_slow_but_progressing(tmp_path: Path) -> None:
    """In this situation some response is always pending."""
    rig = await Rig(tmp_path).start()
    joining = rig.ask_later(join_of(), 3)
    rig.committed()
    joined = joining.response
    rig.ask_later(SyncGroupRequest(group_id="readers", generation_id=1, member_id=joined.member_id), 3)
    for offset in range(60):
        rig.ask_later(commit_of(offset, group_id="others"), 7)
        await rig.pass_time(200)
        rig.committed(behind=1)
    rig.committed()
    assert state(rig) == "Empty"


@on_loop
async def test_an_event_loop_stall_expires_no_session(tmp_path: Path) -> None:
    rig = await Rig(tmp_path, replicas=(1,)).start()
    stable_group(rig)
    rig.clock.advance(60_000)
    assert state(rig) == "Stable"
    await rig.pass_time(11_000)
    assert state(rig) == "Empty"


@on_loop
async def test_a_coordinator_without_members_seldom_wakes(tmp_path: Path, monkeypatch) -> None:
    rig = await Rig(tmp_path, replicas=(1,)).start()
    await rig.pass_time(1000)
    delays_ms, call_later_ms = [], rig.clock.call_later_ms
    monkeypatch.setattr(rig.clock, "call_later_ms", lambda ms, call: delays_ms.append(ms) or call_later_ms(ms, call))
    await rig.pass_time(20_000)
    assert min(delays_ms) == 5000


@on_loop
async def test_offsets_of_a_deleted_topic_are_removed_once_the_log_is_writable(tmp_path: Path) -> None:
    rig = await Rig(tmp_path, replicas=(1,)).start()
    rig.ask(commit_of(5), 7)
    rig.replicas.refusal = ErrorCode.NOT_ENOUGH_REPLICAS
    del rig.topics["orders"]
    rig.show(cluster_image(rig.topics))
    assert batches(rig) == 1
    rig.replicas.refusal = None
    await rig.pass_time(1000)
    assert batches(rig) == 2
    assert offset_of(rig.ask(fetch_of(), 7)) == -1


@on_loop
async def test_a_topic_that_is_created_again_before_the_shard_serves_has_no_offsets(tmp_path: Path) -> None:
    """Full disks move the leadership and refuse writes, and deleting a topic is a way to free them."""
    rig = await Rig(tmp_path, replicas=(1,)).start()
    rig.ask(commit_of(5), 7)
    rig.replicas.refusal = ErrorCode.KAFKA_STORAGE_ERROR
    rig.lead(epoch=6)
    await rig.loaded()
    rig.show(cluster_image({OFFSETS: rig.topics[OFFSETS]}))
    rig.show(cluster_image(rig.topics))
    rig.replicas.refusal = None
    await rig.pass_time(1000)
    assert offset_of(rig.ask(fetch_of(), 7)) == -1


@on_loop
async def test_a_deletion_in_the_image_that_brings_the_leadership_removes_no_offset(tmp_path, monkeypatch) -> None:
    """An offset without a topic id, as releases before 0.10.0 stored it, may be one of the new topic."""
    monkeypatch.setattr("broker.coordinator.groups.offset_requests.OffsetRequests._id_to_store", lambda *_: None)
    rig = await Rig(tmp_path, replicas=(1,)).start()
    rig.ask(commit_of(5), 7)
    rig.topics[OFFSETS] = [replace(rig.topics[OFFSETS][0], leader_epoch=7)]
    image, new_id = cluster_image(rig.topics), topic_id("other orders")
    topics = {each.topic_id: each for each in (image.topic(OFFSETS), replace(image.topic("orders"), topic_id=new_id))}
    rig.show(replace(image, topics=topics, topic_ids={**image.topic_ids, "orders": new_id}))
    await rig.loaded()
    await rig.pass_time(1000)
    assert offset_of(rig.ask(fetch_of(), 7)) == 5


@on_loop
async def test_a_failed_write_is_undone_by_reloading(tmp_path: Path) -> None:
    """After the failure the shard is ahead of its log, and the log is authoritative."""
    rig = await Rig(tmp_path, replicas=(1,)).start()
    rig.ask(commit_of(5), 7)
    assert code_of(rig.ask(commit_of(6, metadata="x" * 3000), 7)) is NOT_AVAILABLE
    assert rig.ask(fetch_of(), 7).error_code == LOADING
    await rig.pass_time(200)
    await rig.loaded()
    rig.committed()
    assert offset_of(rig.ask(fetch_of(), 7)) == 5


@on_loop
async def test_a_commit_too_large_for_a_batch_is_rejected_before_it_is_applied(tmp_path: Path) -> None:
    rig = await Rig(tmp_path, replicas=(1,), config=GroupConfig(batch_bytes_max=2000)).start()
    assert code_of(rig.ask(commit_of(6, metadata="x" * 3000), 7)) is ErrorCode.INVALID_COMMIT_OFFSET_SIZE
    assert offset_of(rig.ask(fetch_of(), 7)) == -1


@on_loop
async def test_a_log_of_many_slices_is_loaded_whole(tmp_path: Path) -> None:
    rig = await Rig(tmp_path, replicas=(1,)).start()
    for offset in range(300):
        rig.ask(commit_of(offset, group_id=f"group-{offset % 7}", metadata="x" * 500), 7)
    rig.lead(epoch=6)
    await rig.loaded()
    rig.committed()
    found = [offset_of(rig.ask(fetch_of(f"group-{number}"), 7)) for number in range(7)]
    assert found == [294, 295, 296, 297, 298, 299, 293]


@on_loop
async def test_a_small_partition_is_loaded_before_a_large_one(tmp_path, caplog):
    rig = Rig(tmp_path, replicas=(1,))
    rig.topics[OFFSETS] = [partition_image(replicas=(1,))] * 2
    rig.controller.image = cluster_image(rig.topics)
    small = rig.replicas.add(OFFSETS, 1, rig.partition.log.config, min_isr=1)
    for partition, count in ((rig.partition, 9), (small, 1)):
        for _ in range(count):
            key, _ = commit_record(OffsetRef("readers", "orders", 0), CommittedOffset(1, -1, "", WALL_MS))
            rig.replicas.append_as_coordinator(partition, build_batch([NewRecord(key, None, WALL_MS)]), WALL_MS)
        partition.on_image(partition_image(replicas=(1,), epoch=6), 0)
    caplog.set_level("INFO", runtime.log.name)
    rig.groups.on_image(rig.controller.image)
    await rig.loaded()
    assert [line.partition(":")[0] for line in caplog.messages] == [f"{OFFSETS}-1", f"{OFFSETS}-0"]


@pytest.mark.parametrize(
    ("control_type", "expected"), [(ControlType.ABORT, 5), (ControlType.COMMIT, 99)], ids=["aborted", "committed"]
)
@on_loop
async def test_loaded_transactional_offsets_follow_their_markers(tmp_path, control_type, expected):
    """The log may have been written by Apache Kafka or by a later release."""
    rig = await Rig(tmp_path, replicas=(1,)).start()
    rig.ask(commit_of(5), 7)
    write(rig, offset_in_transaction(99))
    write(rig, end_of_transaction(control_type))
    rig.lead(epoch=6)
    await rig.loaded()
    rig.committed()
    assert offset_of(rig.ask(fetch_of(), 7)) == expected


@pytest.mark.parametrize(("name", "offset"), [("librdkafka", -1000), ("apache-kafka-java", -1), ("", -1)])
@on_loop
async def test_only_librdkafka_gets_another_unstable_offset_than_on_kafka(tmp_path, name, offset):
    rig = await Rig(tmp_path, replicas=(1,)).start()
    rig.ask(commit_of(5), 7)
    write(rig, offset_in_transaction(99))
    rig.lead(epoch=6)
    await rig.loaded()
    request, context = fetch_of(), RequestContext(7, "test", "PLAINTEXT", "here", software=ClientSoftware())
    request.require_stable = True
    context.software.identify(name)
    (partition,) = rig.table[request.api.key].handle(request, context).topics[0].partitions
    assert (partition.error_code, partition.committed_offset) == (ErrorCode.UNSTABLE_OFFSET_COMMIT, offset)


@on_loop
async def test_a_marker_appended_by_another_writer_is_applied(tmp_path):
    """The marker comes from the transaction coordinator, which may be on another broker."""
    rig = await Rig(tmp_path).start()
    rig.ask_later(commit_of(5), 7)
    write(rig, offset_in_transaction(99))
    rig.committed()
    assert offset_of(rig.ask(fetch_of(), 7)) == 5
    write(rig, end_of_transaction(ControlType.COMMIT))
    reading = rig.ask_later(fetch_of(), 7)
    assert reading.responses == []
    rig.committed()
    assert offset_of(reading.response) == 99


@pytest.mark.parametrize("turns", range(5))
@on_loop
async def test_a_marker_appended_during_loading_is_applied(tmp_path, turns):
    """This holds at every step of loading."""
    rig = await Rig(tmp_path, replicas=(1,)).start()
    write(rig, offset_in_transaction(98))
    rig.lead(epoch=6)
    write(rig, end_of_transaction(ControlType.COMMIT))
    for _ in range(turns):
        await turn()
    write(rig, offset_in_transaction(99))
    write(rig, end_of_transaction(ControlType.COMMIT))
    await rig.loaded()
    rig.committed()
    assert offset_of(rig.ask(fetch_of(), 7)) == 99


def write(rig, batch):
    """Append to the log directly, bypassing the group coordinator."""
    rig.replicas.append_as_coordinator(rig.partition, batch, rig.clock.wall_ms())


def offset_in_transaction(offset):
    key, value = commit_record(OffsetRef("readers", "orders", 0), CommittedOffset(offset, -1, "", 0))
    return build_batch([NewRecord(key, value, WALL_MS)], producer_id=7, producer_epoch=0, transactional=True)


def end_of_transaction(control_type):
    return build_end_txn_marker(EndTxnMarker(control_type, 1), producer_id=7, producer_epoch=0, timestamp=WALL_MS)
