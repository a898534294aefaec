"""Tests for the output, requests and exit codes of `blumfeld feature`."""

import json

from cluster.errors import ErrorCode
from cluster.wire.messages.features import UPDATE_FEATURES, FeatureUpdateKey, UpdateFeaturesResponse
from tests.unit.cli.conftest import Run
from tests.unit.client.fake_cluster import FakeCluster


def test_features_are_listed_with_their_levels(run: Run) -> None:
    assert run("feature", "list").output == (
        "FEATURE              LEVEL  SUPPORTED\nmetadata.version     0      21\ntransaction.version  2      0-2\n"
    )
    assert json.loads(run("feature", "list", "--format", "json").output)[1] == {
        "name": "transaction.version",
        "level": 2,
        "lowest": 0,
        "highest": 2,
    }


def test_a_feature_level_is_upgraded_or_downgraded_as_requested(run: Run, fake: FakeCluster) -> None:
    fake.script(UPDATE_FEATURES, *[lambda *_: UpdateFeaturesResponse()] * 3)
    assert run("feature", "update", "transaction.version", "2").output == "transaction.version is at level 2\n"
    assert run("feature", "update", "transaction.version", "1", "--downgrade").exit_code == 0
    output = run("feature", "update", "transaction.version", "1", "--downgrade", "--dry-run").output
    assert output == "transaction.version could be at level 1\n"
    requested = fake.requests_of(UPDATE_FEATURES)
    assert [request.validate_only for request in requested] == [False, False, True]
    assert [request.feature_updates for request in requested] == [
        [FeatureUpdateKey(feature="transaction.version", max_version_level=level, upgrade_type=kind)]
        for level, kind in ((2, 1), (1, 2), (1, 2))
    ]


def test_a_rejected_update_is_reported_with_a_hint(run: Run, fake: FakeCluster) -> None:
    refusal = UpdateFeaturesResponse(error_code=ErrorCode.INVALID_UPDATE_VERSION, error_message="It is at 2.")
    fake.script(UPDATE_FEATURES, lambda *_: refusal)
    output = run("feature", "update", "transaction.version", "1")
    assert output.exit_code == 1
    assert "INVALID_UPDATE_VERSION transaction.version: It is at 2 -> " in output.output
    assert "--downgrade" in output.output
