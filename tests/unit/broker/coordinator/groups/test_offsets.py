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
from cluster.wire.codec import decode_versioned
from cluster.wire.messages.groups import JoinGroupRequest, JoinGroupRequestProtocol
from cluster.wire.messages.internal_records import OffsetCommitKey, OffsetCommitValue
from cluster.wire.messages.offsets import OffsetFetchRequestGroup
from tests.unit.broker.coordinator.groups.offsets_rig import DAY_MS, PRODUCER, WALL_MS, Bench, Kept, facts, image_of

COMMITTED = ErrorCode.NONE


def refused(bench: Bench, group_id: str, **fields: Any) -> ErrorCode:
    records = len(bench.records)
    with pytest.raises(KafkaError) as caught:
        bench.commit(group_id, 1, **fields)
    assert len(bench.records) == records, "what is refused leaves nothing behind"
    return caught.value.code


def test_committed_offsets_are_fetched_and_others_are_minus_one() -> None:
    bench = Bench()
    assert bench.commit("readers", 7, partition=1, metadata="here") is COMMITTED
    assert bench.fetch("readers", 0, 1, 2) == [(-1, ""), (7, "here"), (-1, "")]
    assert bench.fetch("nobody", 1) == [(-1, "")]


def test_offset_records_use_kafkas_format() -> None:
    """Consoles and lag exporters read the topic: key version 1, value version 3."""
    bench = Bench()
    bench.commit("readers", 7, partition=1, metadata="here", leader_epoch=4)
    ((key, value),) = bench.records
    assert key[:2] == b"\0\1"
    assert decode_versioned(OffsetCommitKey, key) == OffsetCommitKey(group="readers", topic="orders", partition=1)
    assert value is not None
    assert value[:2] == b"\0\3"
    assert decode_versioned(OffsetCommitValue, value) == OffsetCommitValue(
        offset=7, leader_epoch=4, metadata="here", commit_timestamp=WALL_MS
    )


def test_an_explicit_commit_timestamp_is_kept_and_minus_one_means_now() -> None:
    """Only OffsetCommit version 1 has this field."""
    bench = Bench()
    bench.commit("readers", 1, version=1, commit_timestamp=WALL_MS - 5)
    bench.commit("readers", 1, version=1)
    times = [decode_versioned(OffsetCommitValue, value or b"").commit_timestamp for _, value in bench.records]
    assert times == [WALL_MS - 5, WALL_MS]


@pytest.mark.parametrize("fields", [{}, {"member_id": "somebody"}, {"group_instance_id": "i", "member_id": ""}])
def test_a_commit_without_a_generation_is_accepted_for_an_empty_group(fields: dict[str, Any]) -> None:
    bench = Bench()
    assert bench.commit("readers", 1, **fields) is COMMITTED


def test_the_error_for_a_generation_of_an_unknown_group_depends_on_the_version() -> None:
    """Old clients rejoin after ILLEGAL_GENERATION. From version 9 the error says that the group is missing."""
    bench = Bench()
    assert refused(bench, "readers", generation_id_or_member_epoch=3, version=8) is ErrorCode.ILLEGAL_GENERATION
    assert refused(bench, "readers", generation_id_or_member_epoch=3, version=9) is ErrorCode.GROUP_ID_NOT_FOUND
    bench.commit("readers", 1)
    assert refused(bench, "readers", generation_id_or_member_epoch=3) is ErrorCode.UNKNOWN_MEMBER_ID


def test_topics_and_partitions_must_exist() -> None:
    bench = Bench()
    assert bench.commit("readers", 1, topic="nope") is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    assert bench.commit("readers", 1, partition=3) is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    assert bench.commit("readers", 1, partition=-1) is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    assert bench.records == []
    assert bench.shard.group_count == 0


def test_metadata_has_a_limit_in_units_of_utf_16() -> None:
    bench = Bench(config=GroupConfig(offset_metadata_bytes_max=10))
    assert bench.commit("readers", 1, metadata="é" * 10) is COMMITTED
    assert bench.commit("readers", 2, metadata="é" * 11) is ErrorCode.OFFSET_METADATA_TOO_LARGE
    assert bench.commit("readers", 3, metadata="\N{GRINNING FACE}" * 6) is ErrorCode.OFFSET_METADATA_TOO_LARGE
    assert bench.fetch("readers", 0) == [(1, "é" * 10)]


def test_metadata_too_large_for_a_record_is_rejected_regardless_of_config() -> None:
    bench = Bench(config=GroupConfig(offset_metadata_bytes_max=100_000))
    assert bench.commit("readers", 1, metadata="x" * 32_767) is COMMITTED
    assert bench.commit("readers", 1, metadata="x" * 32_768) is ErrorCode.OFFSET_METADATA_TOO_LARGE


def test_a_commit_that_does_not_fit_in_one_batch_is_rejected() -> None:
    bench = Bench(config=GroupConfig(batch_bytes_max=200))
    assert refused(bench, "readers", metadata="x" * 200) is ErrorCode.INVALID_COMMIT_OFFSET_SIZE
    assert bench.fetch("readers", 0) == [(-1, "")]


def test_the_numbers_of_offsets_and_groups_are_limited() -> None:
    """A full shard still accepts updates to existing offsets."""
    bench = Bench(config=GroupConfig(offsets_max=2, groups_max=2))
    bench.commit("readers", 1)
    bench.commit("readers", 1, partition=1)
    assert refused(bench, "readers", partition=2) is ErrorCode.POLICY_VIOLATION
    assert bench.commit("readers", 2, partition=1) is COMMITTED
    bench.delete_offset("readers")
    bench.commit("others", 1)
    assert refused(bench, "more") is ErrorCode.POLICY_VIOLATION


def test_deleted_offsets_and_groups_leave_tombstones() -> None:
    bench = Bench()
    bench.commit("readers", 1)
    bench.commit("readers", 2, partition=1)
    assert bench.delete_offset("readers", partition=2) is COMMITTED
    assert bench.delete_offset("readers", partition=9) is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    assert len(bench.records) == 2
    assert bench.delete_offset("readers") is COMMITTED
    assert bench.records[-1] == (bench.records[0].key, None)
    bench.delete_group("readers")
    assert bench.shard.group_count == bench.shard.offset_count == 0
    with pytest.raises(KafkaError) as caught:
        bench.delete_group("readers")
    assert caught.value.code is ErrorCode.GROUP_ID_NOT_FOUND


def test_a_group_outlives_its_last_offset_until_the_next_sweep() -> None:
    bench = Bench(config=GroupConfig(offsets_retention_check_interval_ms=1000))
    bench.commit("readers", 1)
    bench.delete_offset("readers")
    for shard in (bench.shard, bench.replayed()):
        listed = shard.list_groups(Kept(), (), ()).replies[0].response
        assert [(group.group_id, group.group_state) for group in listed] == [("readers", "Empty")]
    assert bench.delete_offset("readers") is COMMITTED
    bench.pass_time(1000)
    assert bench.shard.group_count == bench.replayed().group_count == 0


def test_offsets_expire_after_their_retention_and_their_group_with_them() -> None:
    """KIP-211: in a group without members, retention starts at the commit time."""
    bench = Bench(config=GroupConfig(offsets_retention_ms=7 * DAY_MS, offsets_retention_check_interval_ms=DAY_MS))
    bench.commit("readers", 1)
    bench.pass_time(DAY_MS)
    bench.commit("readers", 2, partition=1)
    bench.pass_time(6 * DAY_MS)
    assert bench.fetch("readers", 0, 1) == [(-1, ""), (2, "")]
    bench.pass_time(DAY_MS)
    assert bench.shard.group_count == 0
    assert facts(bench.replayed()) == facts(bench.shard)


def test_an_old_client_can_set_its_own_offset_retention() -> None:
    """OffsetCommit 2-4: retention_time_ms, kept in version 1 of the record."""
    bench = Bench(config=GroupConfig(offsets_retention_check_interval_ms=1000))
    bench.commit("readers", 1, version=3, retention_time_ms=2500)
    assert (bench.records[0].value or b"")[:2] == b"\0\1"
    bench.pass_time(2000)
    assert bench.fetch("readers", 0) == [(1, "")]
    bench.pass_time(1000)
    assert bench.fetch("readers", 0) == [(-1, "")]


def test_offsets_are_deleted_with_their_topic() -> None:
    bench = Bench()
    bench.commit("readers", 1)
    bench.commit("readers", 2, topic="returns")
    bench.commit("others", 3)
    bench.context.image = image_of(returns=1)
    bench.carry_out(*bench.shard.on_image(bench.now, ["orders"]))
    assert bench.fetch("readers", 0) == [(-1, "")]
    assert bench.fetch("readers", 0, topic="returns") == [(2, "")]
    assert bench.fetch("others", 0) == [(-1, "")]
    assert facts(bench.replayed()) == facts(bench.shard)


def test_a_topic_deleted_while_no_coordinator_was_active_is_detected_on_load() -> None:
    bench = Bench()
    bench.commit("readers", 1)
    bench.commit("readers", 2, topic="returns")
    later = bench.replayed()
    later._context.image = image_of(orders=3)
    tombstones = [record for effects in later.on_loaded(bench.now) for record in effects.records]
    assert tombstones == [(bench.records[1].key, None)]


def test_a_transactional_offset_is_visible_after_the_commit():
    bench = Bench()
    bench.replay_open("readers", 99)
    assert bench.fetch("readers", 0) == [(-1, "")]
    bench.shard.end_transaction(PRODUCER, committed=True)
    assert bench.fetch("readers", 0) == [(99, "")]
    assert bench.shard.group_count == 1


def test_an_offset_of_an_aborted_transaction_is_never_seen():
    bench = Bench()
    bench.commit("readers", 5)
    bench.replay_open("readers", 99)
    bench.shard.end_transaction(PRODUCER, committed=False)
    assert bench.fetch("readers", 0) == [(5, "")]


def test_a_later_commit_outlives_the_end_of_a_transaction():
    bench = Bench()
    bench.replay_open("readers", 99)
    bench.commit("readers", 5)
    bench.shard.end_transaction(PRODUCER, committed=True)
    assert bench.fetch("readers", 0) == [(5, "")]


def test_pending_transactional_offsets_are_deleted_with_their_group():
    bench = Bench()
    bench.commit("readers", 5, partition=1)
    bench.replay_open("readers", 99)
    bench.delete_group("readers")
    bench.shard.end_transaction(PRODUCER, committed=True)
    assert bench.shard.group_count == bench.shard.offset_count == 0


def test_what_an_open_transaction_may_change_is_not_stable():
    """KIP-447: a consumer that takes over a partition waits for the previous owner's transaction."""
    bench = Bench()
    bench.commit("readers", 5)
    bench.commit("readers", 6, partition=1)
    assert bench.commit_in_transaction("readers", 99) is COMMITTED
    assert bench.fetch("readers", 0, 1) == [(5, ""), (6, "")]
    assert bench.fetch_stable("readers", 0, 1) == [ErrorCode.UNSTABLE_OFFSET_COMMIT, 6]
    bench.end_transaction(committed=True)
    assert bench.fetch_stable("readers", 0, 1) == [99, 6]


def test_a_transactional_commit_without_a_member_id_is_accepted_for_any_group():
    """TxnOffsetCommit versions 0-2 have no member id."""
    bench = Bench()
    member_id = member_of(bench, "readers")
    assert refused(bench, "readers") is ErrorCode.UNKNOWN_MEMBER_ID
    assert bench.commit_in_transaction("readers", 1, version=2) is COMMITTED
    assert bench.commit_in_transaction("readers", 1, member_id=member_id, generation_id=1) is COMMITTED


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
    bench = Bench()
    member_id = member_of(bench, "readers")
    with pytest.raises(KafkaError) as caught:
        bench.commit_in_transaction(
            group_id, 1, member_id=member_id if known_member else "stranger", generation_id=generation_id
        )
    assert caught.value.code is code
    assert bench.fetch_stable(group_id, 0) == [-1]


def test_offsets_and_groups_outlive_their_retention_while_a_transaction_is_open():
    bench = Bench(config=GroupConfig(offsets_retention_ms=DAY_MS, offsets_retention_check_interval_ms=DAY_MS))
    bench.commit("readers", 5)
    bench.commit_in_transaction("readers", 6)
    bench.commit_in_transaction("newcomers", 7)
    bench.pass_time(2 * DAY_MS)
    assert bench.fetch("readers", 0) == [(5, "")]
    assert bench.shard.group_count == 2
    bench.end_transaction(committed=False)
    bench.pass_time(DAY_MS)
    assert bench.shard.group_count == bench.shard.offset_count == 0


def test_an_offset_that_is_deleted_is_not_committed_by_an_older_transaction():
    bench = Bench()
    bench.commit_in_transaction("readers", 5)
    assert bench.delete_offset("readers") is COMMITTED
    assert bench.records[-1].value is None
    bench.end_transaction(committed=True)
    assert bench.fetch("readers", 0) == [(-1, "")]


def test_pending_transactional_offsets_count_toward_the_limit():
    bench = Bench(config=GroupConfig(offsets_max=2))
    bench.commit("readers", 1)
    bench.commit_in_transaction("readers", 1, partition=1)
    with pytest.raises(KafkaError) as caught:
        bench.commit_in_transaction("readers", 1, partition=2)
    assert caught.value.code is ErrorCode.POLICY_VIOLATION


def member_of(bench: Bench, group_id: str) -> str:
    """Join a member, which then waits for its assignment, and return its id."""
    request = JoinGroupRequest(
        group_id=group_id,
        session_timeout_ms=10_000,
        rebalance_timeout_ms=10_000,
        protocol_type="consumer",
        protocols=[JoinGroupRequestProtocol(name="range")],
    )
    bench.carry_out(bench.shard.classic.join_group(bench.now, Caller("client", "/10.0.0.1", 3), request, Kept()))
    bench.pass_time(3000)
    (member,) = bench.carry_out(bench.shard.classic.describe_group(group_id, Kept())).members
    return member.member_id


def test_an_offsets_only_group_accepts_members_and_keeps_its_offsets() -> None:
    bench = Bench()
    bench.commit("readers", 5)
    kept = Kept()
    protocols = [JoinGroupRequestProtocol(name="range", metadata=b"")]
    request = JoinGroupRequest(
        group_id="readers", session_timeout_ms=10_000, member_id="", protocol_type="consumer", protocols=protocols
    )
    bench.carry_out(bench.shard.classic.join_group(bench.now, Caller("c", "/h", 3), request, kept))
    listed = bench.carry_out(bench.shard.list_groups(Kept(), (), ()))
    assert [(group.group_id, group.protocol_type) for group in listed] == [("readers", "consumer")]
    assert bench.fetch("readers", 0) == [(5, "")]
    assert refused(bench, "readers") is ErrorCode.UNKNOWN_MEMBER_ID


def test_a_rejected_join_creates_no_group() -> None:
    bench = Bench()
    request = JoinGroupRequest(group_id="readers", session_timeout_ms=10_000, member_id="who", protocol_type="consumer")
    with pytest.raises(KafkaError):
        bench.shard.classic.join_group(bench.now, Caller("c", "/h", 5), request, Kept())
    assert bench.shard.group_count == 0


def test_groups_are_listed_by_state_and_type() -> None:
    bench = Bench()
    bench.commit("readers", 5)

    def listed(states: set[str], kinds: set[str]) -> list[str]:
        groups = bench.carry_out(bench.shard.list_groups(Kept(), states, kinds))
        return [group.group_id for group in groups]

    assert listed(set(), set()) == listed({"empty", "stable"}, set()) == listed(set(), {"classic"}) == ["readers"]
    assert listed({"stable"}, set()) == listed(set(), {"consumer"}) == listed({"empty"}, {"share"}) == []


def test_a_null_topic_list_fetches_all_offsets_of_a_group() -> None:
    bench = Bench()
    bench.commit("readers", 5)
    bench.commit("readers", 6, topic="returns")
    response = bench.carry_out(
        bench.shard.offsets.fetch_offsets(OffsetFetchRequestGroup(group_id="readers", topics=None), Kept())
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
    bench = Bench(config=GroupConfig(offsets_retention_ms=7 * DAY_MS, offsets_retention_check_interval_ms=DAY_MS))
    for step in steps:
        # Deleting a missing offset or group raises an error.
        with suppress(KafkaError):
            match step:
                case ("commit", str(group), (str(topic), int(partition)), int(offset)):
                    bench.commit(group, offset, topic=topic, partition=partition)
                case ("in transaction", str(group), (str(topic), int(partition)), int(offset), Producer() as producer):
                    bench.commit_in_transaction(group, offset, topic=topic, partition=partition, producer=producer)
                case ("end", Producer() as producer, bool(committed)):
                    bench.end_transaction(committed=committed, producer=producer)
                case ("delete", str(group), (str(topic), int(partition))):
                    bench.delete_offset(group, topic, partition)
                case ("delete group", str(group)):
                    bench.delete_group(group)
                case ("time", int(by_ms)):
                    bench.pass_time(by_ms)
                case ("topic goes", str(topic)):
                    bench.carry_out(*bench.shard.on_image(bench.now, [topic]))
        assert facts(bench.replayed()) == facts(bench.shard)
