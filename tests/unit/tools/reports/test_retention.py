"""The retention in force, in words."""

import pytest

from client.admin.admin import ConfigEntry, ConfigSource
from tools.reports.retention import retention_of


@pytest.mark.parametrize(
    ("own", "inherited", "text"),
    [
        ({}, {}, "unlimited"),
        ({}, {"retention.ms": "604800000"}, "7 days (from the brokers)"),
        ({"retention.ms": "-1"}, {"retention.ms": "604800000"}, "unlimited"),
        ({"retention.ms": "90000", "retention.bytes": "5"}, {}, "90 seconds or 5 B per partition"),
        (
            {"cleanup.policy": "compact"},
            {"retention.ms": "1"},
            "unlimited; compaction keeps the latest record of each key",
        ),
    ],
)
def test_only_the_limits_that_apply_are_named(own, inherited, text):
    values = {"cleanup.policy": "delete", "retention.ms": "-1", "retention.bytes": "-1"} | inherited | own
    configs = [
        ConfigEntry(key, value, ConfigSource.TOPIC if key in own else ConfigSource.STATIC_BROKER)
        for key, value in values.items()
    ]
    assert retention_of(configs).describe() == text
