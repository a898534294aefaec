"""Durations and sizes may have a unit."""

import pytest

from tools.reports.config_units import without_units


@pytest.mark.parametrize(
    ("key", "given", "sent"),
    [
        ("retention.ms", "7d", "604800000"),
        ("retention.ms", "3 days", "259200000"),
        ("retention.ms", "1,001 seconds", "1001000"),
        ("segment.ms", " 1.5 h", "5400000"),
        ("retention.bytes", "10GiB", "10737418240"),
        ("max.message.bytes", "2MB", "2000000"),
        *(("retention.ms", each, each) for each in ("60", "-1", "1M", "1GB", "1,5 h", "", None)),
        ("flush.messages", "1m", "1m"),
    ],
)
def test_only_a_unit_of_the_keys_own_kind_is_converted(key, given, sent):
    assert without_units({key: given}) == {key: sent}
