"""The config that our commands give a new topic. It never weakens the cluster's own."""

from dataclasses import replace
from typing import Final

from client.admin.admin import Admin, NewTopic

MIN_INSYNC_REPLICAS: Final = "min.insync.replicas"


async def with_safe_min_isr(admin: Admin, topic: NewTopic) -> NewTopic:
    """Give a topic with three or more replicas min.insync.replicas=2, if it would otherwise get 1.

    With Kafka's default of 1, an acknowledged record may exist only on the leader. Nothing is set if the user may not
    read the value that the topic would get. Raises KafkaError if the topic cannot be created.
    """
    if topic.replication_factor < 3 or MIN_INSYNC_REPLICAS in topic.configs:
        return topic
    planned = await admin.create_topic(topic, validate_only=True)
    if any(entry.name == MIN_INSYNC_REPLICAS and entry.value == "1" for entry in planned.configs):
        return replace(topic, configs={**topic.configs, MIN_INSYNC_REPLICAS: "2"})
    return topic
