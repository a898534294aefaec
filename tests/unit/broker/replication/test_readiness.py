"""A broker is ready when it has caught up wherever it can."""

from dataclasses import replace

import pytest

from broker.replication.readiness import out_of_sync
from cluster.metadata.image import PartitionImage
from cluster.metadata.records import NO_LEADER
from tests.unit.broker.api.rig import cluster_image

BEHIND = PartitionImage(replicas=(1, 2, 3), isr=(2, 3), leader=2, leader_epoch=0, partition_epoch=0)


@pytest.mark.parametrize(
    "partition",
    [
        pytest.param(replace(BEHIND, isr=(1, 2)), id="another replica is behind"),
        pytest.param(replace(BEHIND, replicas=(2, 3)), id="no replica"),
        pytest.param(replace(BEHIND, isr=(), leader=NO_LEADER), id="no leader"),
        pytest.param(replace(BEHIND, adding_replicas=(1,)), id="being added"),
    ],
)
def test_readiness_does_not_depend_on_other_brokers(partition):
    assert out_of_sync(cluster_image(topics={"orders": [partition]}), 1) is None


def test_replicas_outside_the_isr_are_named():
    image = cluster_image(topics={"orders": [replace(BEHIND, isr=(1, 2)), BEHIND, replace(BEHIND, elr=(1,))]})
    assert out_of_sync(image, 1) == "it is not in the ISR of orders-1 and 1 more"
