"""The controller state machine: it handles any input, is deterministic, and applies each command once."""

from dataclasses import replace

from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from cluster.errors import ErrorCode
from cluster.ids import Uuid
from cluster.metadata.commands import (
    AllocateProducerIds,
    Bootstrap,
    Command,
    CommandEnvelope,
    CreateTopics,
    FenceBroker,
    NewTopic,
    ReserveProducerIds,
    UnregisterBroker,
    UpdateFeature,
)
from cluster.metadata.image import MetadataImage
from cluster.metadata.releases import CURRENT
from cluster.metadata.results import AppliedCommand, CommandFailed, Done, ProducerIdBlock, TopicsCreated
from cluster.metadata.serde import codec
from controller.clients import CLIENTS_MAX, ClientTable
from controller.decision import Context
from controller.machine import ControllerMachine, decide
from controller.producer_ids import PRODUCER_ID_MAX
from tests.unit.cluster.metadata.values import values
from tests.unit.controller.world import Recorder, World, registration

CLIENT = Uuid(b"c" * 16)


def _envelope(world: World, command: Command, sequence: int, settled_below: int = 0) -> CommandEnvelope:
    return CommandEnvelope(
        stamp=world.stamp(), command=command, client=CLIENT, sequence=sequence, settled_below=settled_below
    )


def _topic(name: str) -> CreateTopics:
    return CreateTopics(topics=(NewTopic(name=name, replication_factor=1),))


def test_commands_are_rejected_before_bootstrap() -> None:
    machine = ControllerMachine(Recorder())
    response = machine.apply(
        1, 1, codec(CommandEnvelope).encode(CommandEnvelope(stamp=World().stamp(), command=registration(1)))
    )
    result = codec(AppliedCommand).decode(response).result
    assert isinstance(result, CommandFailed)
    assert result.error_code is ErrorCode.NOT_CONTROLLER


def test_a_repeated_command_is_applied_once_and_gets_the_same_result() -> None:
    world = World()
    world.start(1)
    envelope = _envelope(world, _topic("t"), 7)
    first = world.apply(envelope)
    before = world.image
    assert world.apply(envelope) == first
    assert world.image is before
    assert isinstance(first.result, TopicsCreated)
    assert first.result.topics[0].error_code is ErrorCode.NONE


def test_a_repeated_command_is_recognised_after_a_restart() -> None:
    world = World()
    world.start(1)
    envelope = _envelope(world, _topic("t"), 7)
    first = world.apply(envelope)
    world.machine.restore(world.machine.snapshot())
    assert world.apply(envelope) == first


def test_a_settled_command_that_arrives_late_is_not_applied() -> None:
    world = World()
    world.start(1)
    world.apply(_envelope(world, _topic("a"), 2, settled_below=2))
    result = world.apply(_envelope(world, _topic("late"), 1)).result
    assert isinstance(result, CommandFailed)
    assert result.error_code is ErrorCode.DUPLICATE_SEQUENCE_NUMBER
    assert "late" not in world.image.topic_ids


def test_commands_of_one_client_may_arrive_out_of_order() -> None:
    world = World()
    world.start(1)
    world.apply(_envelope(world, _topic("b"), 2))
    world.apply(_envelope(world, _topic("a"), 1))
    assert set(world.image.topic_ids) == {"a", "b"}


def test_a_result_includes_the_offset_at_which_it_is_visible() -> None:
    world = World()
    world.start(1)
    applied = world.apply(_envelope(world, _topic("t"), 1))
    assert applied.offset == world.index == world.image.offset
    refused = world.apply(_envelope(world, _topic("t"), 2))
    assert refused.offset == applied.offset


def test_the_client_table_evicts_the_least_recently_seen_client() -> None:
    table = ClientTable()
    first, second = Uuid((0).to_bytes(16, "big")), Uuid((1).to_bytes(16, "big"))
    for number in range(CLIENTS_MAX):
        client = Uuid(number.to_bytes(16, "big"))
        table.touch(client, 1, 0)
        table.store(client, 1, b"r")
    table.touch(first, 2, 0)
    table.touch(Uuid(b"x" * 16), 1, 0)
    assert table.find(first, 1) == b"r"
    assert table.find(second, 1) is None
    assert len(table.snapshot()) == CLIENTS_MAX


def test_the_results_kept_for_one_client_are_bounded() -> None:
    table = ClientTable()
    for sequence in range(1000):
        table.touch(CLIENT, sequence, 0)
        table.store(CLIENT, sequence, b"r")
    (client,) = table.snapshot()
    assert len(client.results) == 64
    assert table.is_settled(CLIENT, 900)


def test_two_machines_make_the_same_snapshot_of_the_same_commands() -> None:
    worlds = [World(), World()]
    for world in worlds:
        world.start(3, 1, 2, racks={1: "a", 2: "b"})
        world.create("u", (1, 2))
        world.apply(_envelope(world, _topic("t"), 1))
        world.fence(1)
    assert worlds[0].machine.snapshot() == worlds[1].machine.snapshot()
    restored = ControllerMachine(Recorder())
    restored.restore(worlds[0].machine.snapshot())
    assert restored.snapshot() == worlds[0].machine.snapshot()
    assert restored.image == worlds[0].image


def test_a_bad_snapshot_leaves_the_state_untouched() -> None:
    world = World()
    world.start(1)
    good = world.machine.snapshot()
    for bad in (b"\xff", good[:-3], b""):
        try:
            world.machine.restore(bad)
        except ValueError:
            assert world.machine.snapshot() == good
        else:
            raise AssertionError("a bad snapshot was taken")


@given(st.binary(max_size=100))
@settings(max_examples=100, deadline=None)
def test_unreadable_commands_are_answered_and_change_nothing(data: bytes) -> None:
    world = World()
    before = world.image
    response = codec(AppliedCommand).decode(world.machine.apply(9, 1, data))
    assert isinstance(response.result, CommandFailed)
    assert world.image is before


@given(st.data())
@settings(max_examples=300, deadline=None, suppress_health_check=list(HealthCheck))
def test_any_decodable_command_gets_a_result(data: st.DataObject) -> None:
    """A well-typed but arbitrary command never raises, and its changes preserve every invariant."""
    world = World()
    world.start(0, 1)
    world.create("t", (0, 1))
    envelope = data.draw(values(CommandEnvelope))
    envelope = replace(envelope, stamp=replace(envelope.stamp, rules=min(envelope.stamp.rules, CURRENT.rules)))
    world.apply(envelope)
    assert decide(Context(image=world.image, stamp=envelope.stamp, index=99), envelope.command).result is not None


def test_a_programming_error_fails_the_command_and_changes_nothing() -> None:
    """An image that no command could have produced stands in for any unforeseen state."""
    world = World()
    world.start(1)
    topic = world.create("t", (1,))
    broken = MetadataImage(
        cluster_id="c", brokers=world.image.brokers, topics={}, topic_ids={"t": topic.topic_id}, offset=5
    )
    decision = decide(Context(image=broken, stamp=world.stamp(), index=9), _topic("u"))
    assert isinstance(decision.result, TopicsCreated)
    fence = FenceBroker(broker_id=1, broker_epoch=world.epoch(1), reason="r")
    decision = decide(Context(image=broken, stamp=world.stamp(), index=9), fence)
    assert isinstance(decision.result, CommandFailed)
    assert decision.result.error_code is ErrorCode.UNKNOWN_SERVER_ERROR
    assert decision.records == ()


def test_producer_ids_come_in_blocks_that_never_overlap() -> None:
    world = World()
    world.start(1, 2)
    blocks = [world.do(AllocateProducerIds(broker_id=n, broker_epoch=world.epoch(n))) for n in (1, 2, 1)]
    assert blocks == [ProducerIdBlock(first_producer_id=first, count=1000) for first in (0, 1000, 2000)]


def test_producer_ids_can_be_reserved_only_until_a_broker_has_a_block() -> None:
    world = World()
    world.start(1)
    assert isinstance(world.run(ReserveProducerIds(next_producer_id=PRODUCER_ID_MAX)), CommandFailed)
    for _ in range(2):
        assert world.run(ReserveProducerIds(next_producer_id=5001)) == Done()
    assert world.do(AllocateProducerIds(broker_id=1, broker_epoch=world.epoch(1))).first_producer_id == 5001
    assert world.run(ReserveProducerIds(next_producer_id=9000)).error_code is ErrorCode.POLICY_VIOLATION


def test_allocation_fails_when_producer_ids_are_exhausted() -> None:
    world = World()
    world.start(1)
    image = MetadataImage(cluster_id="c", brokers=world.image.brokers, next_producer_id=PRODUCER_ID_MAX - 10)
    command = AllocateProducerIds(broker_id=1, broker_epoch=world.epoch(1))
    decision = decide(Context(image=image, stamp=world.stamp(), index=1), command)
    assert isinstance(decision.result, CommandFailed)


def test_a_feature_level_is_raised_only_to_a_known_level_and_never_lowered() -> None:
    world = World()
    world.start(1)
    assert world.run(UpdateFeature(name="blumfeld.version", level=1)) == Done()
    for name, level in (("blumfeld.version", 2), ("blumfeld.version", 0), ("metadata.version", 1)):
        assert isinstance(world.run(UpdateFeature(name=name, level=level)), CommandFailed)
    assert world.image.features == {
        "blumfeld.version": 1,
        "transaction.version": 2,
        "share.version": 1,
        "streams.version": 1,
        "kraft.version": 1,
    }


def test_the_transaction_version_can_be_upgraded_and_downgraded() -> None:
    """KIP-778: a downgrade must set the downgrade flag, and an upgrade must not set it."""
    world = World()
    world.start(1)
    assert world.image.transaction_version == 2

    def update(level: int, *, downgrade: bool = False, validate_only: bool = False) -> object:
        command = UpdateFeature(
            name="transaction.version", level=level, downgrade=downgrade, validate_only=validate_only
        )
        result = world.run(command)
        return result.error_code if isinstance(result, CommandFailed) else world.image.transaction_version

    assert update(1) is ErrorCode.INVALID_UPDATE_VERSION
    assert update(1, downgrade=True, validate_only=True) == 2
    assert update(1, downgrade=True) == 1
    assert update(1) == 1
    assert update(2, downgrade=True) is ErrorCode.INVALID_UPDATE_VERSION
    assert update(0, downgrade=True) == 0
    assert update(3) is update(-1, downgrade=True) is ErrorCode.INVALID_UPDATE_VERSION
    assert update(2) == 2


def test_an_older_cluster_keeps_transaction_version_0_until_all_brokers_support_more():
    world = World(rules=1)
    world.start(1, 2)
    raised = UpdateFeature(name="transaction.version", level=2)
    assert world.image.transaction_version == 0
    assert isinstance(world.run(raised), CommandFailed)
    world.rules = CURRENT.rules
    world.do(replace(registration(3), feature_level_max=2))
    assert isinstance(world.run(raised), CommandFailed)
    assert world.image.transaction_version == 0
    world.do(UnregisterBroker(broker_id=3))
    assert world.run(raised) == Done()
    assert world.image.transaction_version == 2
    refused = world.run(replace(registration(3), feature_level_max=2))
    assert isinstance(refused, CommandFailed)
    assert refused.error_code is ErrorCode.UNSUPPORTED_VERSION


def test_bootstrap_requires_a_cluster_id_and_a_known_feature_level() -> None:
    machine_world = World()
    empty = Context(image=MetadataImage(), stamp=machine_world.stamp(), index=1)
    assert isinstance(decide(empty, Bootstrap(cluster_id="")).result, CommandFailed)
    assert isinstance(decide(empty, Bootstrap(cluster_id="c", feature_level=9)).result, CommandFailed)
    assert decide(empty, Bootstrap(cluster_id="c")).result == Done()


def test_the_first_releases_rules_apply_while_any_of_its_nodes_remains():
    """Otherwise controllers would diverge during an upgrade. Only the later rules reject Kafka's reserved topic
    name.
    """
    world = World(rules=1)
    world.start(1, 2)
    world.rules = CURRENT.rules
    topic = CreateTopics(topics=(NewTopic(name="__cluster_metadata", partitions=1, replication_factor=1),))
    assert world.do(topic).topics[0].error_code is not ErrorCode.NONE
    world.do(replace(registration(3), feature_level_max=1))
    assert world.do(topic).topics[0].error_code is ErrorCode.NONE


def test_changes_of_voters_are_enabled_once_every_broker_supports_them_and_for_good():
    world = World(rules=3)
    world.rules = 5
    world.do(registration(3, level=4))
    assert isinstance(world.run(UpdateFeature(name="kraft.version", level=1)), CommandFailed)
    world.do(UnregisterBroker(broker_id=3))
    world.do(UpdateFeature(name="kraft.version", level=1))
    assert "cannot be lowered" in world.run(UpdateFeature(name="kraft.version", level=0, downgrade=True)).message
    assert world.run(registration(3, level=4)).error_code == ErrorCode.UNSUPPORTED_VERSION


def test_share_groups_stay_off_until_every_broker_supports_them():
    world = World(rules=3)
    world.rules = 5
    world.do(replace(registration(3), feature_level_max=4))
    assert isinstance(world.run(UpdateFeature(name="share.version", level=1)), CommandFailed)
    world.do(UnregisterBroker(broker_id=3))
    world.do(UpdateFeature(name="share.version", level=1))
    assert world.run(replace(registration(3), feature_level_max=4)).error_code == ErrorCode.UNSUPPORTED_VERSION


def test_the_metadata_version_can_follow_the_releases_of_kafka_from_4_2_to_4_4():
    world = World()
    world.start(1)
    world.do(UpdateFeature(name="metadata.version", level=33))
    assert world.image.feature_level("metadata.version") == 33
    for level in (28, 34):
        assert "29-33" in world.run(UpdateFeature(name="metadata.version", level=level, downgrade=level < 33)).message
