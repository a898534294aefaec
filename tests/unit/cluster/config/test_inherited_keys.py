"""A copy sets an inherited key where the other cluster's default would refuse, delete or endanger records."""

import pytest

from cluster.config.inherited_keys import configs_to_set


@pytest.mark.parametrize(
    ("key", "inherited", "default", "is_set"),
    [
        ("retention.ms", "5", "5", True),
        ("max.decompressed.message.bytes", "9", "5", True),
        ("max.decompressed.message.bytes", "9", "9", False),
        ("max.decompressed.message.bytes", "9", None, False),
        ("flush.messages", "1", "100", True),
        ("flush.messages", "100", "1", False),
        ("segment.ms", "9", "5", False),
    ],
)
def test_a_key_is_set_as_its_policy_says(key, inherited, default, is_set):
    defaults = {} if default is None else {key: default}
    assert configs_to_set({key: inherited}, defaults) == ({key: inherited} if is_set else {})
