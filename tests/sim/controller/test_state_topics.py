"""No admin client can make the cluster lose the state in its own topics by changing them."""

import pytest

from client.admin.admin import AlterOperation, ConfigChange, ConfigResource, NewTopic, ResourceType
from cluster.errors import KafkaError
from cluster.metadata.topic_names import INTERNAL_TOPICS, SCHEMAS
from tests.sim.simulator.story_cluster import StoryCluster

POLICY = "cleanup.policy"
DELETING = [
    ConfigChange(POLICY, "delete"),
    ConfigChange(POLICY, "compact,delete"),
    ConfigChange(POLICY, "delete", AlterOperation.APPEND),
    ConfigChange(POLICY, None, AlterOperation.DELETE),
]


@pytest.mark.parametrize("name", sorted({*INTERNAL_TOPICS, SCHEMAS}))
def test_more_partitions_and_a_policy_that_deletes_are_refused(name):
    async def story(lab):
        with pytest.raises(KafkaError, match="retention would delete"):
            await lab.admin.create_topic(NewTopic(name=name, partitions=1, configs={POLICY: "delete"}))
        await lab.admin.create_topic(NewTopic(name=name, partitions=1))
        with pytest.raises(KafkaError, match="cannot get more partitions"):
            await lab.admin.create_partitions(name, 2)
        resource = ConfigResource(ResourceType.TOPIC, name)
        for change in DELETING:
            with pytest.raises(KafkaError, match="retention would delete"):
                await lab.admin.alter_configs(resource, [change])
        await lab.admin.alter_configs(resource, [ConfigChange("segment.ms", "60000")])
        assert (len(lab.image.topic(name).partitions), lab.image.topic_config(name)[POLICY]) == (1, "compact")

    StoryCluster({}).run(story)
