"""Each key of a topic or a group declares which of its changes can lose records."""

import pytest

from cluster.config.losses import consequence_of
from cluster.config.policies import Copy, GroupKey, Own, TopicKey
from cluster.config.values import ConfigType


def test_a_key_cannot_be_declared_without_its_loss():
    with pytest.raises(TypeError, match="loss"):
        TopicKey("a", ConfigType.INT, "1", "", differing=Own.UNUSED, copy=Copy.NEVER)
    with pytest.raises(TypeError, match="loss"):
        GroupKey("a", ConfigType.INT, "1", "")


@pytest.mark.parametrize("old", [None, "no number"])
def test_a_change_from_an_unknown_value_counts_as_a_loss(old):
    assert consequence_of("retention.ms", old, "1000") == "records are deleted sooner"
    assert consequence_of("segment.bytes", old, "1000") is None
