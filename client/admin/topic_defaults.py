"""The config that our commands give a new topic. It never overrides a value that is set on the cluster."""

from dataclasses import replace
from typing import Final

from client.admin.admin import Admin, ConfigSource, NewTopic

MIN_INSYNC_REPLICAS: Final = "min.insync.replicas"


async def with_safe_min_isr(admin: Admin, topic: NewTopic) -> NewTopic:
    """Give a topic with three or more replicas min.insync.replicas=2, if it would get Apache Kafka's default of 1.

    With that default, an acknowledged record may exist only on the leader. Blumfeld's controller applies this rule
    itself. Nothing is set if the user may not read the value. Raises KafkaError if the topic cannot be created.
    """
    if topic.replication_factor < 3 or MIN_INSYNC_REPLICAS in topic.configs:
        return topic
    planned = await admin.create_topic(topic, validate_only=True)
    if any(
        (it.name, it.value, it.source) == (MIN_INSYNC_REPLICAS, "1", ConfigSource.DEFAULT) for it in planned.configs
    ):
        return replace(topic, configs={**topic.configs, MIN_INSYNC_REPLICAS: "2"})
    return topic
