"""The liveness state machine: leases, suspected brokers and probes."""

from collections.abc import Callable
from dataclasses import replace

import pytest

from cluster.ids import Uuid
from cluster.metadata.commands import BeginControlledShutdown
from cluster.metadata.messages import Heartbeat
from controller.liveness import (
    Effect,
    Liveness,
    LivenessSettings,
    NoResponse,
    Probe,
    ProposeFence,
    ProposeShutdown,
    ProposeUnfence,
)
from tests.unit.controller.world import World, incarnation, registration

SETTINGS = LivenessSettings()
CLOSED, SILENCE = NoResponse.PORT_CLOSED, NoResponse.SILENCE


class Case:
    """A liveness tracker for a cluster of unfenced brokers. `now` is in ms."""

    def __init__(self, brokers: int = 2) -> None:
        self.world = World()
        self.world.start(*range(1, brokers + 1))
        self.liveness = Liveness(SETTINGS)
        self.now = 10_000
        self.liveness.activate(self.world.image, self.now)

    def heartbeat(
        self, broker_id: int, session: int = 1, *, applied: int | None = None, stop: bool = False
    ) -> list[Effect]:
        offset = self.world.image.offset if applied is None else applied
        return self.liveness.on_heartbeat(session, self.message(broker_id, offset, stop), self.now)

    def message(self, broker_id: int, offset: int = 0, stop: bool = False) -> Heartbeat:
        broker = self.world.image.brokers[broker_id]
        return Heartbeat(
            broker_id=broker_id,
            incarnation_id=broker.incarnation_id,
            broker_epoch=broker.broker_epoch,
            applied_offset=offset,
            wants_shutdown=stop,
        )

    def tick(self, to: int) -> list[Effect]:
        """Tick on schedule until `to` ms after the start, and return all effects."""
        effects: list[Effect] = []
        while self.now < 10_000 + to:
            self.now += SETTINGS.tick_ms
            effects += self.liveness.on_tick(self.now)
        return effects

    def probed(self, broker_id: int, found: Uuid | NoResponse) -> list[Effect]:
        return self.liveness.on_probe(broker_id, self.world.epoch(broker_id), found, self.now)

    def publish_image(self) -> None:
        self.liveness.on_image(self.world.image, self.now)


def _fences(effects: list[Effect]) -> list[tuple[int, str]]:
    return [(effect.broker_id, effect.reason) for effect in effects if isinstance(effect, ProposeFence)]


def test_a_heartbeat_renews_the_lease() -> None:
    case = Case()
    for at in range(500, 5000, 500):
        case.heartbeat(1)
        case.heartbeat(2)
        assert case.tick(at) == []


def test_an_expired_lease_fences_the_broker_with_a_reason() -> None:
    case = Case()
    case.heartbeat(1)
    case.heartbeat(2)
    assert _fences(case.tick(1900)) == []
    case.heartbeat(2)
    assert _fences(case.tick(2000)) == [(1, "it sent no heartbeat for 2.0 s")]


def test_a_proposal_is_repeated_while_the_metadata_does_not_show_it() -> None:
    case = Case()
    case.heartbeat(1)
    case.heartbeat(2)
    case.tick(1900)
    case.heartbeat(2)
    assert len(_fences(case.tick(2400))) == 1
    assert len(_fences(case.tick(2600))) == 1
    case.world.fence(1)
    case.publish_image()
    assert _fences(case.tick(3500)) == []


def test_a_broken_session_is_probed_at_once() -> None:
    case = Case()
    case.heartbeat(1)
    (probe,) = case.liveness.on_session_broken(1, 1, case.now)
    assert isinstance(probe, Probe)
    assert probe.endpoint == case.world.image.brokers[1].node_endpoint


def test_a_suspect_that_fails_its_probe_is_fenced() -> None:
    case = Case(brokers=1)
    case.heartbeat(1)
    case.liveness.on_session_broken(1, 1, case.now)
    assert _fences(case.probed(1, CLOSED)) == [
        (1, "its connection to the controller broke and it did not respond to a probe")
    ]


def test_a_suspect_replaced_by_another_incarnation_is_fenced() -> None:
    case = Case(brokers=1)
    case.heartbeat(1)
    case.liveness.on_session_broken(1, 1, case.now)
    ((_, reason),) = _fences(case.probed(1, incarnation(1, life=2)))
    assert "a new process responds" in reason


def test_a_suspect_that_answers_keeps_its_lease_and_is_probed_again() -> None:
    case = Case()
    case.world.fence(2)
    case.publish_image()
    case.heartbeat(1)
    case.liveness.on_session_broken(1, 1, case.now)
    assert case.probed(1, incarnation(1)) == []
    (again,) = case.tick(300)
    assert isinstance(again, Probe)
    assert case.tick(900) == [], "one probe at a time"
    case.probed(1, incarnation(1))
    assert _fences(case.tick(2000)) == [(1, "it sent no heartbeat for 2.0 s")]


def test_a_broker_that_reconnects_is_not_suspected() -> None:
    case = Case()
    case.heartbeat(1, session=1)
    case.heartbeat(1, session=2)
    assert case.liveness.on_session_broken(1, 1, case.now) == []
    case.liveness.on_session_broken(2, 1, case.now)
    case.heartbeat(1, session=3)
    assert case.probed(1, CLOSED) == []


def test_a_probe_of_an_earlier_incarnation_is_ignored() -> None:
    case = Case()
    case.heartbeat(1)
    case.liveness.on_session_broken(1, 1, case.now)
    assert case.liveness.on_probe(1, case.world.epoch(1) - 1, CLOSED, case.now) == []


def test_a_new_controller_grants_leases_and_soon_probes_unconnected_brokers() -> None:
    case = Case()
    case.tick(100)
    case.heartbeat(2)
    assert case.tick(200) == []
    (probe,) = case.tick(300)
    assert isinstance(probe, Probe)
    assert probe.broker_id == 1
    assert _fences(case.probed(1, CLOSED)) == [
        (1, "it did not connect to the new controller and it did not respond to a probe")
    ]


def test_a_controller_that_stalled_extends_leases_instead_of_fencing() -> None:
    case = Case()
    case.heartbeat(1)
    case.heartbeat(2)
    case.now += 30_000
    assert _fences(case.liveness.on_tick(case.now)) == []
    case.now += SETTINGS.tick_ms
    assert _fences(case.liveness.on_tick(case.now)) == []


def test_controller_stalls_do_not_count_toward_a_lease() -> None:
    """The controller stalls repeatedly, each time too briefly to renew all leases."""
    case = Case()
    late_ms = SETTINGS.session_timeout_ms // 2
    case.heartbeat(1)
    case.heartbeat(2)
    for _ in range(5):
        case.now += SETTINGS.tick_ms + late_ms
        assert _fences(case.liveness.on_tick(case.now)) == []
    assert len(_fences(case.tick(10 * SETTINGS.session_timeout_ms))) >= 2


def test_a_heartbeat_during_a_stall_grants_no_more_than_one_lease() -> None:
    case = Case()
    case.now += SETTINGS.tick_ms + SETTINGS.session_timeout_ms // 2
    case.heartbeat(1)
    case.liveness.on_tick(case.now)
    end = case.now + SETTINGS.session_timeout_ms
    while case.now + SETTINGS.tick_ms < end:
        case.now += SETTINGS.tick_ms
        assert 1 not in {broker_id for broker_id, _ in _fences(case.liveness.on_tick(case.now))}
    case.now = end
    assert 1 in {broker_id for broker_id, _ in _fences(case.liveness.on_tick(case.now))}


def test_a_probe_that_failed_during_a_controller_stall_is_ignored() -> None:
    case = Case(brokers=1)
    case.heartbeat(1)
    case.liveness.on_session_broken(1, 1, case.now)
    case.now += 30_000
    assert case.probed(1, CLOSED) == []
    case.tick(30_100)
    (probe, *_) = case.tick(30_400)
    assert isinstance(probe, Probe)
    assert len(_fences(case.probed(1, CLOSED))) == 1


def test_a_fenced_broker_is_unfenced_when_it_has_caught_up() -> None:
    case = Case()
    case.world.do(registration(3))
    case.publish_image()
    offset = case.world.image.offset
    assert case.heartbeat(3, applied=offset - 1) == []
    assert case.heartbeat(3) == [ProposeUnfence(broker_id=3, broker_epoch=case.world.epoch(3))]
    assert case.heartbeat(3) == [], "the proposal is not repeated immediately"


def test_a_live_broker_must_apply_its_fencing_before_it_is_unfenced() -> None:
    case = Case()
    before = case.world.image.offset
    case.world.fence(1)
    case.publish_image()
    assert case.heartbeat(1, applied=before) == []
    assert [type(effect) for effect in case.heartbeat(1)] == [ProposeUnfence]


def test_an_unknown_incarnation_must_register_after_its_heartbeat() -> None:
    case = Case()
    heartbeat = case.message(1)
    case.world.fence(1)
    case.world.restart(1, life=2, clean=False)
    case.publish_image()
    assert case.liveness.on_heartbeat(5, heartbeat, case.now) == []
    assert not case.liveness.heartbeat_response(heartbeat).registered
    assert case.liveness.heartbeat_response(case.message(1)).registered


def test_a_competing_registration_triggers_a_probe_of_the_registered_broker() -> None:
    case = Case(brokers=1)
    case.heartbeat(1)
    (probe,) = case.liveness.on_competing_registration(1, incarnation(1, life=2), case.now)
    assert isinstance(probe, Probe)
    assert case.liveness.on_competing_registration(1, incarnation(1, life=2), case.now) == []
    assert case.liveness.on_competing_registration(1, incarnation(1), case.now) == [], (
        "a repeated registration of the same incarnation triggers no probe"
    )
    assert case.probed(1, CLOSED) == [], "a failed probe does not fence a broker with an open session"
    case.now += 1000
    case.liveness.on_competing_registration(1, incarnation(1, life=2), case.now)
    ((_, reason),) = _fences(case.probed(1, incarnation(1, life=2)))
    assert "another process tried to register with its id" in reason


def test_a_shutdown_is_allowed_when_the_broker_leads_nothing_and_the_others_have_applied_that() -> None:
    case = Case()
    case.heartbeat(2)
    assert case.heartbeat(1, stop=True) == [ProposeShutdown(broker_id=1, broker_epoch=case.world.epoch(1))]
    case.world.do(BeginControlledShutdown(broker_id=1, broker_epoch=case.world.epoch(1)))
    case.publish_image()
    offset = case.world.image.offset
    case.liveness.on_shutdown_progress(1, case.world.epoch(1), 3, offset)
    assert not case.liveness.heartbeat_response(case.message(1)).shutdown_allowed
    case.liveness.on_shutdown_progress(1, case.world.epoch(1), 0, offset)
    assert not case.liveness.heartbeat_response(case.message(1)).shutdown_allowed
    case.heartbeat(2)
    assert case.liveness.heartbeat_response(case.message(1)).shutdown_allowed
    ((_, reason),) = _fences(case.liveness.on_session_broken(1, 1, case.now))
    assert reason == "it completed its controlled shutdown"


def test_an_inactive_controller_tracks_no_brokers() -> None:
    case = Case()
    case.heartbeat(1)
    case.liveness.deactivate()
    assert case.tick(5000) == []
    assert case.heartbeat(1) == []
    assert case.liveness.lowest_applied_offset() is None


def test_the_lowest_applied_offset_counts_unfenced_brokers_only() -> None:
    case = Case()
    case.heartbeat(1, applied=7)
    assert case.liveness.lowest_applied_offset() == -1
    case.heartbeat(2, applied=5)
    assert case.liveness.lowest_applied_offset() == 5
    case.world.fence(2)
    case.publish_image()
    assert case.liveness.lowest_applied_offset() == 7


def test_a_new_controller_fences_the_brokers_that_failed_together_in_one_command() -> None:
    case = Case(brokers=3)
    case.tick(300)
    assert case.probed(1, CLOSED) == case.probed(2, CLOSED) == []
    fences = case.heartbeat(3)
    assert [(each.broker_id, [other.broker_id for other in each.others]) for each in fences] == [(1, [2]), (2, [1])]


def test_leases_that_expire_shortly_after_each_other_are_one_failure() -> None:
    case = Case()
    case.heartbeat(1)
    case.tick(400)
    case.heartbeat(2)
    assert _fences(case.tick(2300)) == []
    assert [len(each.others) for each in case.tick(2400)] == [1, 1]


def test_brokers_that_are_alive_do_not_delay_a_fence() -> None:
    case = Case()
    case.liveness.on_controller_replaced(1, case.now, has_hung_up=True)
    case.probed(2, incarnation(2))
    assert [each.others for each in case.probed(1, CLOSED)] == [()]


def _fences_while_applying(offsets: Callable[[int], dict[int, int]], case: Case, until_ms: int) -> set[tuple[int, str]]:
    """`offsets` returns, for a time, the offsets of the brokers that are behind."""
    effects: list[Effect] = []
    for at in range(case.now - 10_000 + 500, until_ms, 500):
        for broker_id in case.world.image.brokers:
            effects += case.heartbeat(broker_id, applied=offsets(at).get(broker_id))
        effects += case.tick(at)
    return set(_fences(effects))


def test_a_broker_that_applies_no_metadata_is_fenced_unless_half_of_the_brokers_are_behind() -> None:
    case = Case(3)
    assert not _fences_while_applying(lambda _: {1: 0}, case, 15_000)
    assert _fences_while_applying(lambda _: {1: 0}, case, 17_000) == {(1, "it applied no new metadata for 15.0 s")}
    assert not _fences_while_applying(lambda _: {1: 0, 2: 0}, Case(4), 30_000)


def test_a_broker_that_applies_metadata_slowly_is_not_fenced() -> None:
    assert not _fences_while_applying(lambda at: {1: at // 10_000}, Case(3), 30_000)


def test_a_stall_of_the_controller_does_not_count_as_time_without_metadata() -> None:
    case = Case(3)
    _fences_while_applying(lambda _: {1: 0}, case, 2000)
    case.now += 20_000
    assert not _fences_while_applying(lambda _: {1: 0}, case, 25_000)


_SIGNS_OF_DEATH = {
    "its session ends": lambda case: case.heartbeat(1) + case.liveness.on_session_broken(1, 1, case.now),
    "its node's controller dies": lambda case: case.liveness.on_controller_replaced(1, case.now, has_hung_up=True),
    "its id is claimed": lambda case: case.liveness.on_competing_registration(1, incarnation(1, life=2), case.now),
}


@pytest.mark.parametrize("has_responded", [False, True])
@pytest.mark.parametrize("sign", _SIGNS_OF_DEATH)
def test_a_silent_probe_counts_only_between_a_sign_of_death_and_the_next_response(sign, has_responded):
    case = Case(brokers=1)
    case.tick(400)
    assert case.probed(1, SILENCE) == []
    _SIGNS_OF_DEATH[sign](case)
    if has_responded:
        case.probed(1, incarnation(1))
    assert bool(_fences(case.probed(1, SILENCE))) != has_responded


def test_a_new_controller_gives_a_silent_broker_a_whole_lease():
    case = Case()
    case.liveness.on_controller_replaced(1, case.now, has_hung_up=False)
    for at in range(100, 2000, 100):
        assert not _fences(case.tick(at) + case.heartbeat(2) + case.probed(1, SILENCE))
    assert _fences(case.tick(2000)) == [(1, "it sent no heartbeat for 2.0 s")]


def test_silence_never_fences_the_only_broker():
    case = Case(brokers=1)
    case.heartbeat(1)
    effects = case.tick(2000) + case.liveness.on_session_broken(1, 1, case.now)
    assert not _fences(effects + case.probed(1, SILENCE) + case.tick(60_000))
    assert _fences(case.probed(1, CLOSED))


@pytest.mark.parametrize("ticks_first", [False, True])
def test_a_session_that_ended_during_a_stall_of_the_controller_is_no_sign_of_death(ticks_first):
    case = Case(brokers=1)
    case.now += 30_000
    case.tick(30_000 + ticks_first)
    _SIGNS_OF_DEATH["its session ends"](case)
    assert not _fences(case.tick(31_100) + case.probed(1, SILENCE))


def test_all_brokers_of_a_dead_controllers_node_are_suspected():
    case = Case(brokers=1)
    first = case.world.image.brokers[1]
    case.liveness.activate(
        replace(case.world.image, brokers={1: first, 1001: replace(first, broker_id=1001)}), case.now
    )
    case.liveness.on_controller_replaced(1, case.now, has_hung_up=True)
    case.liveness.on_probe(1001, first.broker_epoch, SILENCE, case.now)
    assert [broker_id for broker_id, _ in _fences(case.probed(1, SILENCE))] == [1, 1001]
