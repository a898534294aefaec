"""UpdateFeatures (KIP-584, KIP-778)."""

from dataclasses import replace
from pathlib import Path

import pytest

from cluster.errors import ErrorCode
from cluster.metadata.commands import UpdateFeature
from cluster.metadata.results import Done
from cluster.wire.messages.features import FeatureUpdateKey, UpdateFeaturesRequest
from tests.unit.broker.api.rig import Broker, broker_image, cluster_image
from tests.unit.broker.network.wire_rig import on_loop

TRANSACTIONS = "transaction.version"


def broker_of(directory: Path, feature_level_max: int = 4, *, fenced: bool = False) -> Broker:
    brokers = [replace(broker_image(broker_id), feature_level_max=4) for broker_id in (1, 2)]
    return Broker(
        directory,
        cluster_image(brokers=[*brokers, replace(broker_image(3), feature_level_max=feature_level_max, fenced=fenced)]),
    )


def wish(feature: str, level: int, *, kind: int = 1, validate_only: bool = False) -> UpdateFeaturesRequest:
    update = FeatureUpdateKey(feature=feature, max_version_level=level, upgrade_type=kind)
    return UpdateFeaturesRequest(feature_updates=[update], validate_only=validate_only)


@pytest.mark.parametrize(("kind", "downgrade"), [(1, False), (2, True), (3, True)])
@on_loop
async def test_transaction_version_updates_are_forwarded_to_the_controller(
    tmp_path: Path, kind: int, downgrade: bool
) -> None:
    broker = broker_of(tmp_path)
    broker.controller.script.append(Done())
    response = await broker.await_answer(wish(TRANSACTIONS, 1, kind=kind, validate_only=True), 1)
    assert (response.error_code, [each.feature for each in response.results]) == (0, [TRANSACTIONS])
    assert broker.controller.commands == [
        UpdateFeature(name=TRANSACTIONS, level=1, downgrade=downgrade, validate_only=True)
    ]


@on_loop
async def test_version_0_raises_levels_only(tmp_path: Path) -> None:
    """Apache Kafka also ignores the downgrade flag."""
    broker = broker_of(tmp_path)
    broker.controller.script += [Done(), Done()]
    for allowed in (True, False):
        update = FeatureUpdateKey(feature=TRANSACTIONS, max_version_level=1, allow_downgrade=allowed)
        await broker.await_answer(UpdateFeaturesRequest(feature_updates=[update]), 0)
    assert [command.downgrade for command in broker.controller.commands] == [False, False]


@on_loop
async def test_a_controller_rejection_is_returned_with_its_reason(tmp_path: Path) -> None:
    broker = broker_of(tmp_path)
    broker.controller.refuse(ErrorCode.INVALID_UPDATE_VERSION, "because")
    response = await broker.await_answer(wish(TRANSACTIONS, 1), 2)
    assert response.error_code == ErrorCode.INVALID_UPDATE_VERSION
    assert response.error_message.endswith("because")


@pytest.mark.parametrize(
    ("request_", "reason"),
    [
        (wish("nonsense", 1), "does not support this feature"),
        (wish("metadata.version", 33), "Broker 1 does not support"),
        (wish("eligible.leader.replicas.version", 0, kind=2), "Broker 1 does not support"),
        (wish(TRANSACTIONS, -1), "cannot be less than 0"),
        (wish(TRANSACTIONS, 1, kind=0), "given upgrade type"),
    ],
)
@on_loop
async def test_invalid_updates_are_rejected_without_calling_the_controller(
    tmp_path: Path, request_: UpdateFeaturesRequest, reason: str
) -> None:
    broker = broker_of(tmp_path)
    response = await broker.await_answer(request_, 2)
    assert response.error_code == ErrorCode.INVALID_UPDATE_VERSION
    assert reason in response.error_message
    assert broker.controller.commands == []


@on_loop
async def test_requesting_the_current_level_succeeds(tmp_path: Path) -> None:
    """Tools do this when they set all features to the levels of a release."""
    broker = broker_of(tmp_path)
    for name, level in (("metadata.version", 29), ("eligible.leader.replicas.version", 1)):
        assert (await broker.await_answer(wish(name, level), 2)).error_code == 0


@on_loop
async def test_the_error_names_a_broker_without_transaction_version_support(tmp_path: Path) -> None:
    response = await broker_of(tmp_path, feature_level_max=2).await_answer(wish(TRANSACTIONS, 2), 2)
    assert response.error_code == ErrorCode.INVALID_UPDATE_VERSION
    assert "Broker 3 does not support this feature." in response.error_message
    assert "unregister" not in response.error_message


@on_loop
async def test_the_error_explains_how_to_unregister_a_stale_broker_that_blocks_an_update(tmp_path: Path) -> None:
    response = await broker_of(tmp_path, feature_level_max=2, fenced=True).await_answer(wish(TRANSACTIONS, 2), 2)
    assert "blumfeld cluster unregister 3" in response.error_message
