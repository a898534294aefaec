"""Finds out whether brokers will write dead letters to a topic. They check that only when a record is given up."""

from typing import Final

from client.admin.admin import Admin, ConfigResource, ResourceType
from cluster.errors import ErrorCode, KafkaError

TOPIC_KEY: Final = "errors.deadletterqueue.topic.name"
_PREFIX: Final = "errors.deadletterqueue.topic.name.prefix"
_AUTO_CREATE: Final = "errors.deadletterqueue.auto.create.topics.enable"
_OPT_IN: Final = "errors.deadletterqueue.group.enable"


async def dead_letter_obstacle(admin: Admin, name: str) -> str | None:
    """Return why the topic gets no dead letters, with the cure. Return None if no obstacle can be seen."""
    topic = ConfigResource(ResourceType.TOPIC, name)
    try:
        broker = ConfigResource(ResourceType.BROKER, str((await admin.describe_cluster()).brokers[0].node_id))
        configs = await admin.describe_configs([broker, topic], names=(_PREFIX, _AUTO_CREATE, _OPT_IN))
    except KafkaError:
        return None
    values = {
        entry.name: (entry.value or "").strip()
        for entries in configs.values()
        if not isinstance(entries, KafkaError)
        for entry in entries
    }
    if not name.startswith(prefix := values.get(_PREFIX, "")):
        return f"its name does not start with {prefix!r} -> choose another name, or change the brokers' {_PREFIX}"
    if values.get(_OPT_IN, "").lower() == "false":
        return f"it does not allow them -> blumfeld topic alter {name} --set {_OPT_IN}=true"
    found = configs[topic]
    is_missing = isinstance(found, KafkaError) and found.code is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    if is_missing and values.get(_AUTO_CREATE, "").lower() != "true":
        return f"it does not exist -> blumfeld topic create {name} --config {_OPT_IN}=true"
    return None
