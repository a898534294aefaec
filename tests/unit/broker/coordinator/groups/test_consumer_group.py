"""A consumer group of KIP-848 as its members see it, event by event."""

import gc
from dataclasses import replace

import pytest

from broker.coordinator.effects import Caller, Record
from broker.coordinator.groups.group import CommitAttempt
from broker.coordinator.groups.offsets import OffsetRef
from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.records import ResourceType
from cluster.security.acls import Acl, AclOperation, AclResourceType, PatternType, Permission
from cluster.wire.codec import decode_versioned, encode_versioned
from cluster.wire.messages.internal_records import (
    ConsumerGroupCurrentMemberAssignmentKey,
    ConsumerGroupCurrentMemberAssignmentValue,
)
from tests.unit.broker.coordinator.groups.consumer_rig import (
    GROUP,
    REBALANCE_MS,
    SESSION_MS,
    Client,
    Rig,
    assigned,
    converge,
    holding,
    topic_id,
)
from tests.unit.cluster.wire.group_keys import decode_group_key

ALL = holding(a=[0, 1, 2, 3, 4, 5])


def one_member() -> Rig:
    rig = Rig({"a": 6, "b": 3})
    rig.join("m1", "a")
    return rig


def test_the_first_member_is_assigned_all_partitions_immediately() -> None:
    rig = Rig({"a": 6})
    response = rig.join("m1", "a")
    assert (response.error_code, response.member_id, response.heartbeat_interval_ms) == (0, "m1", 5000)
    assert response.member_epoch == 2
    assert assigned(response) == ALL
    assert rig.group().state == "Stable"


def test_a_group_is_freed_without_the_garbage_collector():
    group = one_member().group()
    gc.collect()
    assert gc.get_referrers(group) == []


def test_an_unchanged_heartbeat_gets_no_assignment() -> None:
    rig = one_member()
    response = rig.beat("m1", 2)
    assert (response.error_code, response.member_epoch, response.assignment) == (0, 2, None)
    assert not rig.log[len(rig.log) :]


def test_a_full_heartbeat_gets_the_whole_assignment() -> None:
    rig = one_member()
    response = rig.beat("m1", 2, topics=["a"], owned=ALL, rebalance_timeout_ms=REBALANCE_MS)
    assert assigned(response) == ALL


def test_partitions_are_revoked_before_they_are_reassigned() -> None:
    rig = one_member()
    newcomer = rig.join("m2", "a")
    assert (newcomer.member_epoch, assigned(newcomer)) == (3, {})
    assert assigned(rig.beat("m1", 2, owned=ALL)) == holding(a=[0, 1, 2])
    waiting = rig.beat("m2", 3)
    assert (waiting.member_epoch, waiting.assignment) == (3, None)
    assert rig.beat("m1", 2, owned=ALL).member_epoch == 2, "it still owns them"
    acknowledged = rig.beat("m1", 2, owned=holding(a=[0, 1, 2]))
    assert (acknowledged.member_epoch, acknowledged.assignment) == (3, None)
    assert assigned(rig.beat("m2", 3)) == holding(a=[3, 4, 5])
    assert rig.group().state == "Stable"


def test_the_group_state_follows_the_rebalance() -> None:
    rig = one_member()
    rig.join("m2", "a")
    assert rig.group().state == "Reconciling"
    rig.beat("m2", -1)
    assert rig.group().state == "Assigning"
    rig.beat("m1", 2)
    assert rig.group().state == "Stable"
    rig.beat("m1", -1)
    assert rig.group().state == "Empty"


def test_a_member_that_does_not_give_up_partitions_is_fenced_after_its_rebalance_timeout() -> None:
    rig = one_member()
    rig.join("m2", "a")
    rig.beat("m1", 2)
    for _ in range(6):
        rig.pass_ms(REBALANCE_MS // 6 - 1)
        rig.beat("m1", 2, owned=ALL)
        rig.beat("m2", 3)
    assert len(rig.describe().members) == 2
    rig.pass_ms(10)
    assert [member.member_id for member in rig.describe().members] == ["m2"]
    assert assigned(rig.beat("m2", 3)) == ALL
    assert rig.beat("m1", 2).error_code == ErrorCode.UNKNOWN_MEMBER_ID
    assert any("did not revoke" in happening.text for happening in rig.consumer_group().history)


def test_a_member_that_keeps_its_partitions_is_fenced_by_the_next_coordinator_too() -> None:
    """The rebalance timeout restarts with each coordinator. Other members then get the partitions."""
    rig = one_member()
    other = rig.join("m2", "a").member_epoch
    rig.beat("m1", 2, owned=ALL)
    rig.pass_ms(REBALANCE_MS - 1)
    rig.beat("m2", other, owned={})
    rig.fail_over()
    rig.pass_ms(REBALANCE_MS - 1)
    assert rig.beat("m1", 2, owned=ALL).error_code == ErrorCode.NONE
    rig.beat("m2", other, owned={})
    rig.pass_ms(1)
    assert rig.beat("m1", 2, owned=ALL).error_code == ErrorCode.UNKNOWN_MEMBER_ID
    assert assigned(rig.beat("m2", other, owned={})) == ALL


def test_a_silent_member_is_removed_after_its_session_timeout() -> None:
    rig = one_member()
    rig.pass_ms(SESSION_MS - 1)
    assert not rig.group().is_empty
    rig.pass_ms(1)
    assert rig.group().is_empty


def test_per_group_timeouts_are_clamped_to_the_brokers_bounds() -> None:
    """KIP-848: consumer-protocol members cannot choose their own session timeout."""
    rig = Rig({"a": 6})
    own = {"consumer.session.timeout.ms": "50000", "consumer.heartbeat.interval.ms": "99999"}
    rig.context.image = replace(rig.context.image, configs={(ResourceType.GROUP, GROUP): own})
    assert rig.join("m1", "a").heartbeat_interval_ms == 15_000
    rig.pass_ms(49_999)
    assert not rig.group().is_empty
    rig.pass_ms(1)
    assert rig.group().is_empty


def test_session_timeouts_restart_after_a_failover() -> None:
    rig = one_member()
    rig.pass_ms(SESSION_MS - 1)
    rig.fail_over()
    rig.pass_ms(SESSION_MS - 1)
    assert rig.beat("m1", 2).error_code == 0


def test_a_lost_response_is_repeated() -> None:
    """The previous epoch is accepted if the member owns only partitions that are still assigned to it."""
    rig = one_member()
    rig.join("m2", "a")
    rig.beat("m1", 2, owned=ALL)
    assert rig.beat("m1", 2, owned=holding(a=[0, 1, 2])).member_epoch == 3
    repeated = rig.beat("m1", 2, owned=holding(a=[0, 1, 2]))
    assert (repeated.error_code, repeated.member_epoch) == (0, 3)
    assert rig.beat("m1", 2, owned=ALL).error_code == ErrorCode.FENCED_MEMBER_EPOCH
    assert rig.beat("m1", 2).error_code == ErrorCode.FENCED_MEMBER_EPOCH


def test_partitions_assigned_within_an_epoch_are_resent_until_the_member_owns_them() -> None:
    """The first response with these partitions goes to a delayed request on a connection that the member has closed."""
    rig = one_member()
    epoch = rig.join("m2", "a").member_epoch
    rig.beat("m1", 2, owned=ALL)
    rig.beat("m1", 2, owned=holding(a=[0, 1, 2]))
    unheard = rig.beat("m2", epoch)
    assert unheard.member_epoch == epoch
    assert unheard.assignment.topic_partitions
    assert rig.beat("m2", epoch).assignment == unheard.assignment
    assert rig.beat("m2", epoch).assignment == unheard.assignment
    rig.beat("m2", epoch, owned=holding(a=unheard.assignment.topic_partitions[0].partitions))
    assert rig.beat("m2", epoch).assignment is None


def test_a_lost_response_that_revokes_more_partitions_is_tolerated() -> None:
    """The member has completed a revocation, and meanwhile another member has joined."""
    rig = Rig({"a": 6})
    first = Client(rig, "m1", "a")
    converge(first)
    rig.join("m2", "a")
    first.beat()
    first.apply_heartbeat()
    rig.join("m3", "a")
    epoch, owned, reported = first.epoch, first.owned, first.assigned_by_coordinator
    assert first.beat() is ErrorCode.NONE
    assert first.epoch == epoch + 1
    assert len(first.assigned_by_coordinator[topic_id("a")]) == 2
    first.epoch, first.owned, first.assigned_by_coordinator = epoch, owned, reported
    assert first.beat(full=True) is ErrorCode.NONE
    assert first.epoch == epoch + 1


@pytest.mark.parametrize("epoch", [1, 3])
def test_other_epochs_are_fenced(epoch: int) -> None:
    response = one_member().beat("m1", epoch)
    assert response.error_code == ErrorCode.FENCED_MEMBER_EPOCH
    assert response.error_message is not None


def test_a_member_may_join_again_under_its_id() -> None:
    rig = one_member()
    response = rig.join("m1", "a")
    assert (response.member_epoch, assigned(response)) == (2, ALL)


def test_unknown_groups_and_members_are_rejected() -> None:
    rig = Rig({"a": 1})
    assert rig.beat("m1", 4).error_code == ErrorCode.GROUP_ID_NOT_FOUND
    assert rig.beat("m1", -1).error_code == ErrorCode.GROUP_ID_NOT_FOUND
    assert rig.shard.group_count == 0
    rig.join("m1", "a")
    assert rig.beat("m2", 4).error_code == ErrorCode.UNKNOWN_MEMBER_ID
    assert rig.beat("m2", -1).error_code == ErrorCode.UNKNOWN_MEMBER_ID


def test_a_full_group_rejects_new_members() -> None:
    rig = Rig({"a": 6}, {"size_max": 1})
    rig.join("m1", "a")
    assert rig.join("m2", "a").error_code == ErrorCode.GROUP_MAX_SIZE_REACHED
    assert rig.join("m1", "a").error_code == 0


def test_a_subscription_change_causes_a_new_assignment() -> None:
    rig = one_member()
    response = rig.beat("m1", 2, topics=["b"], owned=ALL)
    assert assigned(response) == {}, "what it must give up comes first"
    response = rig.beat("m1", response.member_epoch, owned={})
    assert (response.member_epoch, assigned(response)) == (3, holding(b=[0, 1, 2]))


def test_the_assignor_that_most_members_request_is_used() -> None:
    rig = Rig({"a": 4, "b": 2})
    rig.join("m1", "a", "b")
    assert rig.describe().assignor_name == "uniform"
    rig.join("m2", "a", "b", assignor="range")
    assert rig.describe().assignor_name == "range"


class TestTopics:
    def test_partitions_that_are_added_are_assigned(self) -> None:
        rig = one_member()
        rig.set_topics({"a": 7, "b": 3})
        response = rig.beat("m1", 2)
        assert (response.member_epoch, assigned(response)) == (3, holding(a=[0, 1, 2, 3, 4, 5, 6]))

    def test_topics_that_are_created_are_assigned(self) -> None:
        rig = Rig({})
        assert assigned(rig.join("m1", "a")) == {}
        rig.set_topics({"a": 1})
        assert assigned(rig.beat("m1", 2)) == holding(a=[0])

    def test_deleted_topics_are_revoked(self) -> None:
        rig = Rig({"a": 1, "b": 1})
        rig.join("m1", "a", "b")
        rig.set_topics({"b": 1})
        assert assigned(rig.beat("m1", 2, owned=holding(b=[0]))) == holding(b=[0])

    def test_changes_to_unsubscribed_topics_cause_no_rebalance(self) -> None:
        rig = one_member()
        rig.set_topics({"a": 6, "b": 5, "c": 1})
        response = rig.beat("m1", 2)
        assert (response.member_epoch, response.assignment) == (2, None)

    def test_topic_changes_during_a_failover_cause_a_new_assignment(self) -> None:
        rig = one_member()
        rig.set_topics({"a": 7})
        rig.fail_over()
        assert rig.beat("m1", 2).member_epoch == 3


class TestPatterns:
    def test_a_pattern_matches_whole_names_and_follows_topics(self) -> None:
        rig = Rig({"log-1": 1, "log-2": 1, "catalog-1": 1})
        response = rig.join("m1", pattern="log-.*")
        assert set(assigned(response) or ()) == {topic_id("log-1"), topic_id("log-2")}
        rig.set_topics({"log-1": 1, "log-2": 1, "catalog-1": 1, "log-3": 1})
        assert topic_id("log-3") in (assigned(rig.beat("m1", response.member_epoch)) or {})

    def test_topic_names_and_a_pattern_are_combined(self) -> None:
        rig = Rig({"a": 1, "b": 1})
        response = rig.beat("m1", 0, topics=["b"], pattern="a", owned={}, rebalance_timeout_ms=1)
        assert assigned(response) == holding(a=[0], b=[0])

    @pytest.mark.parametrize("pattern", ["a(", "a(?=b)", "((a{1,100}){1,100}){1,100}", "a" * 9000])
    def test_an_invalid_or_too_expensive_pattern_is_rejected(self, pattern: str) -> None:
        rig = Rig({"a": 1})
        assert rig.join("m1", pattern=pattern).error_code == ErrorCode.INVALID_REGULAR_EXPRESSION
        assert not rig.log
        assert rig.shard.group_count == 0

    def test_a_pattern_too_expensive_for_the_number_of_topics_is_rejected(self) -> None:
        rig = Rig({f"topic-{number}" + "x" * 200: 1 for number in range(700)})
        heavy = ".*a.{100}.*b.{100}.*"
        assert rig.join("m1", pattern=heavy).error_code == ErrorCode.INVALID_REGULAR_EXPRESSION
        assert rig.join("m1", pattern="topic.*").error_code == 0

    def test_a_patterns_matches_are_dropped_when_its_last_member_leaves(self) -> None:
        rig = Rig({"a": 1})
        rig.join("m1", pattern="a.*")
        assert rig.group().is_subscribed("a")
        rig.beat("m1", -1)
        assert not rig.group().is_subscribed("a")
        assert not rig.consumer_group(rig.replayed()).rebalance.state.patterns

    def test_a_pattern_matches_only_topics_that_the_member_may_describe(self) -> None:
        """ACL changes take effect at the next heartbeat."""
        topics = {"log-1": 1, "log-2": 1, "log-3": 1}
        rig = Rig(topics)
        known = {"log-1"}
        rig.context.may_describe_topic = lambda caller, topic: topic in known
        joined = rig.join("m1", pattern="log-.*")
        assert assigned(joined) == {topic_id("log-1"): (0,)}
        known.add("log-2")
        right = Acl(
            resource_type=AclResourceType.TOPIC,
            resource_name="log-2",
            pattern_type=PatternType.LITERAL,
            principal="User:alice",
            host="*",
            operation=AclOperation.DESCRIBE,
            permission=Permission.ALLOW,
        )
        rig.context.image = replace(rig.context.image, acls=frozenset((right,)))
        reported = rig.beat("m1", joined.member_epoch)
        assert set(assigned(reported) or ()) == {topic_id("log-1"), topic_id("log-2")}
        # If the last heartbeat went to a previous coordinator, there is no principal whose ACLs could be checked.
        rig.join("m2", pattern="log-.*")
        rig.fail_over()
        rig.set_topics({**topics, "log-4": 1})
        known.add("log-4")
        rig.beat("m2", -1)
        assert not rig.group().is_subscribed("log-4")
        rig.beat("m1", rig.describe().members[0].member_epoch)
        assert rig.group().is_subscribed("log-4")
        assert not rig.group().is_subscribed("log-3")


class TestStaticMembers:
    def test_a_member_that_left_temporarily_gets_its_assignment_back(self) -> None:
        rig = Rig({"a": 6})
        rig.join("m1", "a", instance_id="i")
        away = rig.beat("m1", -2, instance_id="i")
        assert (away.error_code, away.member_epoch) == (0, -2)
        assert rig.describe().members[0].member_epoch == -2
        back = rig.join("m2", "a", instance_id="i")
        assert (back.member_epoch, assigned(back)) == (2, ALL)
        assert [member.member_id for member in rig.describe().members] == ["m2"]
        assert rig.group().state == "Stable"

    def test_partitions_of_an_absent_member_are_not_reassigned(self) -> None:
        rig = Rig({"a": 2})
        static, other = Client(rig, "m1", "a", instance_id="i"), Client(rig, "m2", "a")
        converge(static, other)
        rig.beat("m1", -2, instance_id="i")
        converge(other)
        assert other.owned == holding(a=[1])

    def test_a_member_that_does_not_return_within_its_session_is_removed(self) -> None:
        rig = Rig({"a": 2})
        rig.join("m1", "a", instance_id="i")
        rig.beat("m1", -2, instance_id="i")
        rig.pass_ms(SESSION_MS)
        assert rig.group().is_empty

    def test_an_instance_id_in_use_is_rejected(self) -> None:
        rig = Rig({"a": 2})
        rig.join("m1", "a", instance_id="i")
        assert rig.join("m2", "a", instance_id="i").error_code == ErrorCode.UNRELEASED_INSTANCE_ID

    def test_one_that_joins_again_is_not_kept_out_by_itself(self) -> None:
        """After a lost response or fencing, a member keeps its member id (KIP-1082) and its partitions."""
        rig = Rig({"a": 6})
        rig.join("m1", "a", instance_id="i")
        rig.pass_ms(SESSION_MS - 1)
        again = rig.join("m1", "a", instance_id="i")
        assert (again.error_code, again.member_epoch, assigned(again)) == (0, 2, ALL)
        rig.pass_ms(SESSION_MS - 1)
        assert [member.member_id for member in rig.describe().members] == ["m1"]

    def test_using_another_members_instance_id_is_fenced(self) -> None:
        rig = Rig({"a": 2})
        rig.join("m1", "a", instance_id="i")
        assert rig.beat("m2", 2, instance_id="i").error_code == ErrorCode.FENCED_INSTANCE_ID
        assert rig.beat("m2", -1, instance_id="i").error_code == ErrorCode.FENCED_INSTANCE_ID
        assert rig.beat("m1", 2, instance_id="unheard of").error_code == ErrorCode.UNKNOWN_MEMBER_ID

    def test_a_permanent_leave_removes_all_member_state(self) -> None:
        rig = Rig({"a": 2})
        rig.join("m1", "a", instance_id="i")
        assert rig.beat("m1", -1, instance_id="i").error_code == 0
        assert rig.group().is_empty
        assert not rig.consumer_group().rebalance.state.ownerships


class TestOffsets:
    CALLER = Caller("client", "/127.0.0.1", 9)

    def test_a_member_commits_with_an_epoch_at_which_it_had_the_partitions(self) -> None:
        group = one_member().group()
        group.check_commit(CommitAttempt(self.CALLER, "m1", None, 2, [OffsetRef(GROUP, "a", 0)]))
        for member_id, epoch, code in (
            ("m1", 1, ErrorCode.STALE_MEMBER_EPOCH),
            ("m1", 3, ErrorCode.STALE_MEMBER_EPOCH),
            ("m1", -1, ErrorCode.STALE_MEMBER_EPOCH),
            ("m2", 2, ErrorCode.UNKNOWN_MEMBER_ID),
            ("", -1, ErrorCode.UNKNOWN_MEMBER_ID),
        ):
            with pytest.raises(KafkaError) as caught:
                group.check_commit(CommitAttempt(self.CALLER, member_id, None, epoch, [OffsetRef(GROUP, "a", 0)]))
            assert caught.value.code is code

    @pytest.mark.parametrize("moved", [False, True])
    def test_a_commit_concurrent_with_a_rebalance_is_accepted(self, moved: bool) -> None:
        """KIP-1251: the member does not know yet that its epoch was bumped. It keeps a-0 and has given up a-1."""
        rig = Rig({"a": 2})
        first = rig.join("m1", "a").member_epoch
        rig.join("m2", "a")
        rig.beat("m1", first, owned=holding(a=[0, 1]))
        kept, given_up = OffsetRef(GROUP, "a", 0), OffsetRef(GROUP, "a", 1)
        if moved:
            rig.fail_over()
        group = rig.group()
        # While a partition is being revoked, the member still reads it and commits its offset.
        group.check_commit(CommitAttempt(self.CALLER, "m1", None, first, [kept, given_up]))
        second = rig.beat("m1", first, owned=holding(a=[0])).member_epoch
        assert second > first
        if moved:
            rig.fail_over()
        group = rig.group()
        group.check_commit(CommitAttempt(self.CALLER, "m1", None, first, [kept]))
        with pytest.raises(KafkaError) as caught:
            group.check_commit(CommitAttempt(self.CALLER, "m1", None, first, [given_up]))
        assert caught.value.code is ErrorCode.STALE_MEMBER_EPOCH

    def test_a_partition_assigned_again_rejects_commits_from_its_earlier_assignment(self) -> None:
        """A stale commit must not overwrite the progress that another member made meanwhile."""
        rig = Rig({"a": 2})
        first = rig.join("m1", "a").member_epoch
        other = rig.join("m2", "a").member_epoch
        second = rig.beat("m1", rig.beat("m1", first, owned=holding(a=[0, 1])).member_epoch, owned=holding(a=[0]))
        other = rig.beat("m2", other, owned={}).member_epoch
        rig.beat("m2", -1)
        back = rig.beat("m1", second.member_epoch, owned=holding(a=[0]))
        assert back.assignment is not None
        with pytest.raises(KafkaError):
            rig.group().check_commit(
                CommitAttempt(self.CALLER, "m1", None, second.member_epoch, [OffsetRef(GROUP, "a", 1)])
            )
        rig.group().check_commit(CommitAttempt(self.CALLER, "m1", None, back.member_epoch, [OffsetRef(GROUP, "a", 1)]))

    def test_assignments_without_epochs_default_to_the_member_epoch(self) -> None:
        """Older records have no assignment epochs. A commit with the current member epoch is still accepted."""
        rig = one_member()
        for position, (key, value) in enumerate(rig.log):
            parsed = decode_group_key(key)
            if isinstance(parsed, ConsumerGroupCurrentMemberAssignmentKey) and value is not None:
                old = decode_versioned(ConsumerGroupCurrentMemberAssignmentValue, value)
                for row in old.assigned_partitions:
                    row.assignment_epochs = []
                rig.log[position] = Record(key, encode_versioned(old, 0))
        rig.fail_over()
        rig.group().check_commit(CommitAttempt(self.CALLER, "m1", None, 2, [OffsetRef(GROUP, "a", 0)]))
        with pytest.raises(KafkaError):
            rig.group().check_commit(CommitAttempt(self.CALLER, "m1", None, 1, [OffsetRef(GROUP, "a", 0)]))

    def test_a_version_without_epochs_cannot_commit(self) -> None:
        with pytest.raises(KafkaError) as caught:
            one_member().group().check_commit(CommitAttempt(Caller("client", "/127.0.0.1", 8), "m1", None, 2, ()))
        assert caught.value.code is ErrorCode.UNSUPPORTED_VERSION

    def test_any_client_may_commit_for_an_empty_group(self) -> None:
        rig = one_member()
        rig.beat("m1", -1)
        rig.group().check_commit(CommitAttempt(self.CALLER, "", None, -1, ()))

    def test_members_read_offsets_with_their_epoch_and_tools_without(self) -> None:
        group = one_member().group()
        group.check_fetch(None, -1)
        group.check_fetch("m1", 2)
        with pytest.raises(KafkaError) as caught:
            group.check_fetch("m1", 1)
        assert caught.value.code is ErrorCode.STALE_MEMBER_EPOCH
        with pytest.raises(KafkaError) as caught:
            group.check_fetch("m2", 1)
        assert caught.value.code is ErrorCode.UNKNOWN_MEMBER_ID

    def test_offsets_of_subscribed_topics_do_not_expire(self) -> None:
        group = one_member().group()
        assert group.retention_start_ms("a", 5) is None
        assert group.retention_start_ms("b", 5) == 5


class TestLargeGroups:
    def test_members_that_come_one_by_one_do_not_cause_an_assignment_each(self) -> None:
        """KIP-1263: at most one assignment is computed per interval."""
        rig = Rig({"a": 2000}, interval_ms=1000)
        first = rig.join("m0", "a")
        for number in range(1, 20):
            assert assigned(rig.join(f"m{number}", "a")) == {}
        assert rig.describe().assignment_epoch == first.member_epoch
        rig.pass_ms(1000)
        rig.beat("m1", 2)
        assert rig.describe().assignment_epoch == rig.describe().group_epoch

    def test_a_subscription_too_large_for_the_log_is_refused(self) -> None:
        rig = Rig({"a": 1}, batch_bytes_max=10_000)
        response = rig.join("m1", *(f"{number:0200d}" for number in range(20)))
        assert response.error_code == ErrorCode.INVALID_REQUEST
        assert not rig.log

    @pytest.mark.long
    def test_members_that_expire_together_are_removed_in_batches_that_fit_the_log(self):
        rig = Rig({"a": 1}, batch_bytes_max=10_000)
        for number in range(200):
            rig.join(f"m{number}", "a")
        rig.fail_over()
        rig.pass_ms(SESSION_MS)
        assert rig.group().is_empty

    def test_an_assignment_too_large_for_the_log_is_not_made(self) -> None:
        rig = Rig({"a": 100, "b": 3000}, batch_bytes_max=10_000)
        rig.join("m1", "a")
        rig.pass_ms(1000)
        rig.beat("m1", 2, topics=["a", "b"])
        assert rig.group().state == "Assigning"
        assert any("too large" in line for line in rig.consumer_group().explain())


def test_explain_reports_why_a_group_is_waiting() -> None:
    rig = one_member()
    rig.join("m2", "a")
    rig.beat("m1", 2, owned=ALL)
    words = rig.consumer_group().explain()
    assert "member m1 must revoke a-3, a-4, a-5" in words
    assert "member m2 waits for a-3 of m1, a-4 of m1, a-5 of m1" in words
    assert words[-1] == "members m1 and m2 joined"


def test_a_deleted_group_leaves_nothing_in_the_log() -> None:
    rig = Rig({"a": 1})
    rig.join("m1", "a", pattern="a.*")
    rig.beat("m1", -1)
    last = dict(rig.log) | {record.key: record.value for record in rig.group().tombstones()}
    assert set(last.values()) == {None}


def test_classic_describe_does_not_find_a_consumer_group() -> None:
    with pytest.raises(KafkaError) as caught:
        one_member().group().describe()
    assert caught.value.code is ErrorCode.GROUP_ID_NOT_FOUND
