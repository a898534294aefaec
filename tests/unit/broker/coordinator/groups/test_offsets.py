"""Committed offsets in one shard: commit validation, fetching, deletion and expiry."""

from contextlib import suppress
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from broker.coordinator.effects import Caller
from broker.coordinator.groups.group import GroupConfig
from broker.coordinator.open_transactions import Producer
from cluster.errors import ErrorCode, KafkaError
from cluster.wire.codec import decode_versioned, split_versioned
from cluster.wire.messages.groups import JoinGroupRequest, JoinGroupRequestProtocol
from cluster.wire.messages.internal_records import OffsetCommitKey, OffsetCommitValue
from cluster.wire.messages.offsets import OffsetFetchRequestGroup
from tests.unit.broker.api.rig import topic_id
from tests.unit.broker.coordinator.groups.offsets_rig import (
    DAY_MS,
    PRODUCER,
    WALL_MS,
    OffsetsRig,
    RecordingWaiter,
    facts,
    image_of,
)

COMMITTED = ErrorCode.NONE


def refused(rig: OffsetsRig, group_id: str, **fields: Any) -> ErrorCode:
    records = len(rig.records)
    with pytest.raises(KafkaError) as caught:
        rig.commit(group_id, 1, **fields)
    assert len(rig.records) == records, "what is refused leaves nothing behind"
    return caught.value.code


def test_committed_offsets_are_fetched_and_others_are_minus_one() -> None:
    rig = OffsetsRig()
    assert rig.commit("readers", 7, partition=1, metadata="here") is COMMITTED
    assert rig.fetch("readers", 0, 1, 2) == [(-1, ""), (7, "here"), (-1, "")]
    assert rig.fetch("nobody", 1) == [(-1, "")]


def test_offset_records_use_kafkas_format() -> None:
    """Consoles and lag exporters read the topic: key version 1, value version 3. The topic's id follows."""
    rig = OffsetsRig()
    rig.commit("readers", 7, partition=1, metadata="here", leader_epoch=4)
    ((key, value),) = rig.records
    assert key[:2] == b"\0\1"
    assert decode_versioned(OffsetCommitKey, key) == OffsetCommitKey(group="readers", topic="orders", partition=1)
    assert value is not None
    assert value[:2] == b"\0\3"
    assert split_versioned(OffsetCommitValue, value) == (
        OffsetCommitValue(offset=7, leader_epoch=4, metadata="here", commit_timestamp=WALL_MS),
        topic_id("orders"),
    )


def test_an_explicit_commit_timestamp_is_kept_and_minus_one_means_now() -> None:
    """Only OffsetCommit version 1 has this field."""
    rig = OffsetsRig()
    rig.commit("readers", 1, version=1, commit_timestamp=WALL_MS - 5)
    rig.commit("readers", 1, version=1)
    times = [split_versioned(OffsetCommitValue, value)[0].commit_timestamp for _, value in rig.records]
    assert times == [WALL_MS - 5, WALL_MS]


@pytest.mark.parametrize("fields", [{}, {"member_id": "somebody"}, {"group_instance_id": "i", "member_id": ""}])
def test_a_commit_without_a_generation_is_accepted_for_an_empty_group(fields: dict[str, Any]) -> None:
    rig = OffsetsRig()
    assert rig.commit("readers", 1, **fields) is COMMITTED


def test_the_error_for_a_generation_of_an_unknown_group_depends_on_the_version() -> None:
    """Old clients rejoin after ILLEGAL_GENERATION. From version 9 the error says that the group is missing."""
    rig = OffsetsRig()
    assert refused(rig, "readers", generation_id_or_member_epoch=3, version=8) is ErrorCode.ILLEGAL_GENERATION
    assert refused(rig, "readers", generation_id_or_member_epoch=3, version=9) is ErrorCode.GROUP_ID_NOT_FOUND
    rig.commit("readers", 1)
    assert refused(rig, "readers", generation_id_or_member_epoch=3) is ErrorCode.UNKNOWN_MEMBER_ID


def test_topics_and_partitions_must_exist() -> None:
    rig = OffsetsRig()
    assert rig.commit("readers", 1, topic="nope") is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    assert rig.commit("readers", 1, partition=3) is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    assert rig.commit("readers", 1, partition=-1) is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    assert rig.records == []
    assert rig.shard.group_count == 0


def test_metadata_has_a_limit_in_units_of_utf_16() -> None:
    rig = OffsetsRig(config=GroupConfig(offset_metadata_bytes_max=10))
    assert rig.commit("readers", 1, metadata="é" * 10) is COMMITTED
    assert rig.commit("readers", 2, metadata="é" * 11) is ErrorCode.OFFSET_METADATA_TOO_LARGE
    assert rig.commit("readers", 3, metadata="\N{GRINNING FACE}" * 6) is ErrorCode.OFFSET_METADATA_TOO_LARGE
    assert rig.fetch("readers", 0) == [(1, "é" * 10)]


def test_metadata_too_large_for_a_record_is_rejected_regardless_of_config() -> None:
    rig = OffsetsRig(config=GroupConfig(offset_metadata_bytes_max=100_000))
    assert rig.commit("readers", 1, metadata="x" * 32_767) is COMMITTED
    assert rig.commit("readers", 1, metadata="x" * 32_768) is ErrorCode.OFFSET_METADATA_TOO_LARGE


def test_a_commit_that_does_not_fit_in_one_batch_is_rejected() -> None:
    rig = OffsetsRig(config=GroupConfig(batch_bytes_max=200))
    assert refused(rig, "readers", metadata="x" * 200) is ErrorCode.INVALID_COMMIT_OFFSET_SIZE
    assert rig.fetch("readers", 0) == [(-1, "")]


def test_the_numbers_of_offsets_and_groups_are_limited() -> None:
    """A full shard still accepts updates to existing offsets."""
    rig = OffsetsRig(config=GroupConfig(offsets_max=2, groups_max=2))
    rig.commit("readers", 1)
    rig.commit("readers", 1, partition=1)
    assert refused(rig, "readers", partition=2) is ErrorCode.POLICY_VIOLATION
    assert rig.commit("readers", 2, partition=1) is COMMITTED
    rig.delete_offset("readers")
    rig.commit("others", 1)
    assert refused(rig, "more") is ErrorCode.POLICY_VIOLATION


def test_deleted_offsets_and_groups_leave_tombstones() -> None:
    rig = OffsetsRig()
    rig.commit("readers", 1)
    rig.commit("readers", 2, partition=1)
    assert rig.delete_offset("readers", partition=2) is COMMITTED
    assert rig.delete_offset("readers", partition=9) is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    assert len(rig.records) == 2
    assert rig.delete_offset("readers") is COMMITTED
    assert rig.records[-1] == (rig.records[0].key, None)
    rig.delete_group("readers")
    assert rig.shard.group_count == rig.shard.offset_count == 0
    with pytest.raises(KafkaError) as caught:
        rig.delete_group("readers")
    assert caught.value.code is ErrorCode.GROUP_ID_NOT_FOUND


def test_a_group_outlives_its_last_offset_until_the_next_sweep() -> None:
    rig = OffsetsRig(config=GroupConfig(offsets_retention_check_interval_ms=1000))
    rig.commit("readers", 1)
    rig.delete_offset("readers")
    for shard in (rig.shard, rig.replayed()):
        listed = shard.list_groups(RecordingWaiter(), (), ()).replies[0].response
        assert [(group.group_id, group.group_state) for group in listed] == [("readers", "Empty")]
    assert rig.delete_offset("readers") is COMMITTED
    rig.pass_time(1000)
    assert rig.shard.group_count == rig.replayed().group_count == 0


def test_offsets_expire_after_their_retention_and_their_group_with_them() -> None:
    """KIP-211: in a group without members, retention starts at the commit time."""
    rig = OffsetsRig(config=GroupConfig(offsets_retention_ms=7 * DAY_MS, offsets_retention_check_interval_ms=DAY_MS))
    rig.commit("readers", 1)
    rig.pass_time(DAY_MS)
    rig.commit("readers", 2, partition=1)
    rig.pass_time(6 * DAY_MS)
    assert rig.fetch("readers", 0, 1) == [(-1, ""), (2, "")]
    rig.pass_time(DAY_MS)
    assert rig.shard.group_count == 0
    assert facts(rig.replayed()) == facts(rig.shard)


def test_an_old_client_can_set_its_own_offset_retention() -> None:
    """OffsetCommit 2-4: retention_time_ms, kept in version 1 of the record."""
    rig = OffsetsRig(config=GroupConfig(offsets_retention_check_interval_ms=1000))
    rig.commit("readers", 1, version=3, retention_time_ms=2500)
    assert (rig.records[0].value or b"")[:2] == b"\0\1"
    rig.pass_time(2000)
    assert rig.fetch("readers", 0) == [(1, "")]
    rig.pass_time(1000)
    assert rig.fetch("readers", 0) == [(-1, "")]


def test_offsets_are_deleted_with_their_topic() -> None:
    rig = OffsetsRig()
    rig.commit("readers", 1)
    rig.commit("readers", 2, topic="returns")
    rig.commit("others", 3)
    rig.context.image = image_of(returns=1)
    rig.carry_out(*rig.shard.on_image(rig.now, ["orders"]))
    assert rig.fetch("readers", 0) == [(-1, "")]
    assert rig.fetch("readers", 0, topic="returns") == [(2, "")]
    assert rig.fetch("others", 0) == [(-1, "")]
    assert facts(rig.replayed()) == facts(rig.shard)


def test_a_topic_deleted_while_no_coordinator_was_active_is_detected_on_load() -> None:
    rig = OffsetsRig()
    rig.commit("readers", 1)
    rig.commit("readers", 2, topic="returns")
    later = rig.replayed()
    later._context.image = image_of(orders=3)
    tombstones = [record for effects in later.on_loaded(rig.now) for record in effects.records]
    assert tombstones == [(rig.records[1].key, None)]


def test_a_transactional_offset_is_visible_after_the_commit():
    rig = OffsetsRig()
    rig.replay_open("readers", 99)
    assert rig.fetch("readers", 0) == [(-1, "")]
    rig.shard.end_transaction(PRODUCER, committed=True)
    assert rig.fetch("readers", 0) == [(99, "")]
    assert rig.shard.group_count == 1


def test_an_offset_of_an_aborted_transaction_is_never_seen():
    rig = OffsetsRig()
    rig.commit("readers", 5)
    rig.replay_open("readers", 99)
    rig.shard.end_transaction(PRODUCER, committed=False)
    assert rig.fetch("readers", 0) == [(5, "")]


def test_a_later_commit_outlives_the_end_of_a_transaction():
    rig = OffsetsRig()
    rig.replay_open("readers", 99)
    rig.commit("readers", 5)
    rig.shard.end_transaction(PRODUCER, committed=True)
    assert rig.fetch("readers", 0) == [(5, "")]


@pytest.mark.parametrize("first_ends_first", [True, False])
@pytest.mark.parametrize("second_commits", [True, False])
def test_of_two_open_transactions_the_later_committed_offset_wins(first_ends_first, second_commits):
    """With a pool of producers, the next transaction can send its offset before the previous marker has arrived."""
    rig, second = OffsetsRig(), Producer(8, 0)
    rig.commit_in_transaction("readers", 10)
    rig.commit_in_transaction("readers", 20, producer=second)
    if first_ends_first:
        rig.end_transaction(committed=True)
        assert rig.fetch("readers", 0) == [(10, "")]
        assert rig.fetch_stable("readers", 0) == [ErrorCode.UNSTABLE_OFFSET_COMMIT]
    rig.end_transaction(committed=second_commits, producer=second)
    if not first_ends_first:
        rig.end_transaction(committed=True)
    assert rig.fetch_stable("readers", 0) == [20 if second_commits else 10]


def test_pending_transactional_offsets_are_deleted_with_their_group():
    rig = OffsetsRig()
    rig.commit("readers", 5, partition=1)
    rig.replay_open("readers", 99)
    rig.delete_group("readers")
    rig.shard.end_transaction(PRODUCER, committed=True)
    assert rig.shard.group_count == rig.shard.offset_count == 0


def test_offsets_in_an_open_transaction_are_unstable():
    """KIP-447: a consumer that takes over a partition waits for the previous owner's transaction."""
    rig = OffsetsRig()
    rig.commit("readers", 5)
    rig.commit("readers", 6, partition=1)
    assert rig.commit_in_transaction("readers", 99) is COMMITTED
    assert rig.fetch("readers", 0, 1) == [(5, ""), (6, "")]
    assert rig.fetch_stable("readers", 0, 1) == [ErrorCode.UNSTABLE_OFFSET_COMMIT, 6]
    rig.end_transaction(committed=True)
    assert rig.fetch_stable("readers", 0, 1) == [99, 6]


def test_a_transactional_commit_without_a_member_id_is_accepted_for_any_group():
    """TxnOffsetCommit versions 0-2 have no member id."""
    rig = OffsetsRig()
    member_id = member_of(rig, "readers")
    assert refused(rig, "readers") is ErrorCode.UNKNOWN_MEMBER_ID
    assert rig.commit_in_transaction("readers", 1, version=2) is COMMITTED
    assert rig.commit_in_transaction("readers", 1, member_id=member_id, generation_id=1) is COMMITTED


@pytest.mark.parametrize(
    ("group_id", "generation_id", "known_member", "code"),
    [
        ("readers", 2, True, ErrorCode.ILLEGAL_GENERATION),
        ("readers", -1, True, ErrorCode.ILLEGAL_GENERATION),
        ("readers", 1, False, ErrorCode.UNKNOWN_MEMBER_ID),
        ("nobody", 1, True, ErrorCode.ILLEGAL_GENERATION),
    ],
)
def test_a_transactional_commit_from_a_stale_member_is_rejected(group_id, generation_id, known_member, code):
    """KIP-447: this fences a consumer that kept running after a rebalance."""
    rig = OffsetsRig()
    member_id = member_of(rig, "readers")
    with pytest.raises(KafkaError) as caught:
        rig.commit_in_transaction(
            group_id, 1, member_id=member_id if known_member else "stranger", generation_id=generation_id
        )
    assert caught.value.code is code
    assert rig.fetch_stable(group_id, 0) == [-1]


def test_offsets_and_groups_outlive_their_retention_while_a_transaction_is_open():
    rig = OffsetsRig(config=GroupConfig(offsets_retention_ms=DAY_MS, offsets_retention_check_interval_ms=DAY_MS))
    rig.commit("readers", 5)
    rig.commit_in_transaction("readers", 6)
    rig.commit_in_transaction("newcomers", 7)
    rig.pass_time(2 * DAY_MS)
    assert rig.fetch("readers", 0) == [(5, "")]
    assert rig.shard.group_count == 2
    rig.end_transaction(committed=False)
    rig.pass_time(DAY_MS)
    assert rig.shard.group_count == rig.shard.offset_count == 0


def test_an_offset_that_is_deleted_is_not_committed_by_an_older_transaction():
    rig = OffsetsRig()
    rig.commit_in_transaction("readers", 5)
    assert rig.delete_offset("readers") is COMMITTED
    assert rig.records[-1].value is None
    rig.end_transaction(committed=True)
    assert rig.fetch("readers", 0) == [(-1, "")]


def test_pending_transactional_offsets_count_toward_the_limit():
    rig = OffsetsRig(config=GroupConfig(offsets_max=2))
    rig.commit("readers", 1)
    rig.commit_in_transaction("readers", 1, partition=1)
    with pytest.raises(KafkaError) as caught:
        rig.commit_in_transaction("readers", 1, partition=2)
    assert caught.value.code is ErrorCode.POLICY_VIOLATION


def member_of(rig: OffsetsRig, group_id: str) -> str:
    """Join a member, which then waits for its assignment, and return its id."""
    request = JoinGroupRequest(
        group_id=group_id,
        session_timeout_ms=10_000,
        rebalance_timeout_ms=10_000,
        protocol_type="consumer",
        protocols=[JoinGroupRequestProtocol(name="range")],
    )
    rig.carry_out(rig.shard.classic.join_group(rig.now, Caller("client", "/10.0.0.1", 3), request, RecordingWaiter()))
    rig.pass_time(3000)
    (member,) = rig.carry_out(rig.shard.classic.describe_group(group_id, RecordingWaiter())).members
    return member.member_id


def test_an_offsets_only_group_accepts_members_and_keeps_its_offsets() -> None:
    rig = OffsetsRig()
    rig.commit("readers", 5)
    kept = RecordingWaiter()
    protocols = [JoinGroupRequestProtocol(name="range", metadata=b"")]
    request = JoinGroupRequest(
        group_id="readers", session_timeout_ms=10_000, member_id="", protocol_type="consumer", protocols=protocols
    )
    rig.carry_out(rig.shard.classic.join_group(rig.now, Caller("c", "/h", 3), request, kept))
    listed = rig.carry_out(rig.shard.list_groups(RecordingWaiter(), (), ()))
    assert [(group.group_id, group.protocol_type) for group in listed] == [("readers", "consumer")]
    assert rig.fetch("readers", 0) == [(5, "")]
    assert refused(rig, "readers") is ErrorCode.UNKNOWN_MEMBER_ID


def test_a_rejected_join_creates_no_group() -> None:
    rig = OffsetsRig()
    request = JoinGroupRequest(group_id="readers", session_timeout_ms=10_000, member_id="who", protocol_type="consumer")
    with pytest.raises(KafkaError):
        rig.shard.classic.join_group(rig.now, Caller("c", "/h", 5), request, RecordingWaiter())
    assert rig.shard.group_count == 0


def test_groups_are_listed_by_state_and_type() -> None:
    rig = OffsetsRig()
    rig.commit("readers", 5)

    def listed(states: set[str], kinds: set[str]) -> list[str]:
        groups = rig.carry_out(rig.shard.list_groups(RecordingWaiter(), states, kinds))
        return [group.group_id for group in groups]

    assert listed(set(), set()) == listed({"empty", "stable"}, set()) == listed(set(), {"classic"}) == ["readers"]
    assert listed({"stable"}, set()) == listed(set(), {"consumer"}) == listed({"empty"}, {"share"}) == []


def test_a_null_topic_list_fetches_all_offsets_of_a_group() -> None:
    rig = OffsetsRig()
    rig.commit("readers", 5)
    rig.commit("readers", 6, topic="returns")
    response = rig.carry_out(
        rig.shard.offsets.fetch_offsets(OffsetFetchRequestGroup(group_id="readers", topics=None), RecordingWaiter())
    )
    assert [(topic.name, topic.partitions[0].committed_offset) for topic in response.topics] == [
        ("orders", 5),
        ("returns", 6),
    ]


GROUPS = st.sampled_from(["a", "b", "c"])
PLACES = st.sampled_from([("orders", 0), ("orders", 1), ("returns", 0)])
PRODUCERS = st.sampled_from([Producer(7, 0), Producer(8, 3)])
STEPS = st.lists(
    st.one_of(
        st.tuples(st.just("in transaction"), GROUPS, PLACES, st.integers(0, 2**62), PRODUCERS),
        st.tuples(st.just("end"), PRODUCERS, st.booleans()),
        st.tuples(st.just("commit"), GROUPS, PLACES, st.integers(0, 2**62)),
        st.tuples(st.just("delete"), GROUPS, PLACES),
        st.tuples(st.just("delete group"), GROUPS),
        st.tuples(st.just("time"), st.integers(1, 5 * DAY_MS)),
        st.tuples(st.just("topic goes"), st.sampled_from(["orders", "returns"])),
    ),
    max_size=30,
)


@settings(max_examples=60, deadline=None)
@given(STEPS)
def test_a_replay_of_the_records_is_the_live_state_after_every_event(steps: list[tuple[object, ...]]) -> None:
    rig = OffsetsRig(config=GroupConfig(offsets_retention_ms=7 * DAY_MS, offsets_retention_check_interval_ms=DAY_MS))
    for step in steps:
        # Deleting a missing offset or group raises an error.
        with suppress(KafkaError):
            match step:
                case ("commit", str(group), (str(topic), int(partition)), int(offset)):
                    rig.commit(group, offset, topic=topic, partition=partition)
                case ("in transaction", str(group), (str(topic), int(partition)), int(offset), Producer() as producer):
                    rig.commit_in_transaction(group, offset, topic=topic, partition=partition, producer=producer)
                case ("end", Producer() as producer, bool(committed)):
                    rig.end_transaction(committed=committed, producer=producer)
                case ("delete", str(group), (str(topic), int(partition))):
                    rig.delete_offset(group, topic, partition)
                case ("delete group", str(group)):
                    rig.delete_group(group)
                case ("time", int(by_ms)):
                    rig.pass_time(by_ms)
                case ("topic goes", str(topic)):
                    rig.carry_out(*rig.shard.on_image(rig.now, [topic]))
        assert facts(rig.replayed()) == facts(rig.shard)


def evicting_rig(**limits: int) -> OffsetsRig:
    """The groups g0 to g3 commit on successive days, two offsets each."""
    rig = OffsetsRig(config=GroupConfig(offsets_retention_check_interval_ms=DAY_MS, **limits))
    for number in range(4):
        for partition in (0, 1):
            rig.commit(f"g{number}", 5, partition=partition)
        rig.pass_time(DAY_MS)
    return rig


def groups_with_offsets(rig: OffsetsRig) -> list[int]:
    return [number for number in range(4) if rig.fetch(f"g{number}", 0, 1) == [(5, ""), (5, "")]]


def test_offsets_do_not_expire_by_default() -> None:
    rig = evicting_rig()
    rig.pass_time(400 * DAY_MS)
    assert groups_with_offsets(rig) == [0, 1, 2, 3]


@pytest.mark.parametrize("limit", [{"empty_groups_max": 2}, {"empty_group_offsets_max": 4}])
def test_of_too_many_empty_groups_the_longest_idle_go_but_not_before_a_week(limit: dict[str, int]) -> None:
    rig = evicting_rig(**limit)
    rig.commit("g0", 5)
    rig.pass_time(3 * DAY_MS)
    assert groups_with_offsets(rig) == [0, 1, 2, 3]
    rig.pass_time(DAY_MS)
    assert groups_with_offsets(rig) == [0, 2, 3]
    rig.pass_time(400 * DAY_MS)
    assert (groups_with_offsets(rig), rig.shard.group_count) == ([0, 3], 2)
    assert facts(rig.replayed()) == facts(rig.shard)


def test_a_retention_that_is_set_replaces_the_limit_on_empty_groups() -> None:
    rig = evicting_rig(empty_groups_max=1, offsets_retention_ms=30 * DAY_MS)
    rig.pass_time(25 * DAY_MS)
    assert groups_with_offsets(rig) == [0, 1, 2, 3]
