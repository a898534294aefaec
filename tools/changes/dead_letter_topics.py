"""Finds out whether brokers will write dead letters to a topic. They check that only when a record is given up."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from typing import Final

from client.admin.admin import Admin, ConfigResource, ResourceType
from cluster.config.share_defaults import (
    DEAD_LETTER_AUTO_CREATE,
    DEAD_LETTER_CONFIGS,
    DEAD_LETTER_OPT_IN,
    DEAD_LETTER_PREFIX,
)
from cluster.errors import ErrorCode, KafkaError

_POLICY: Final = "cleanup.policy"


@dataclass(frozen=True, slots=True, kw_only=True)
class DeadLetterTopics:
    """What a user can see of some topics, and of the brokers' rules for dead letters."""

    #: None if the brokers' settings are hidden.
    prefix: str | None = None
    creates_topics: bool | None = None
    #: The values of `DEAD_LETTER_CONFIGS` for each topic, or None if the topic is missing. A hidden topic has no entry.
    configs: Mapping[str, Mapping[str, str] | None] = field(default_factory=dict)

    def is_known(self, name: str) -> bool:
        return self.prefix is not None and name in self.configs

    def obstacle(self, name: str, declared: Mapping[str, str] | None = None) -> str | None:
        """Return why the topic gets no dead letters, with the fix. `declared` are the configs that it is to get."""
        if not name.startswith(self.prefix or ""):
            advice = f"choose another name, or change the brokers' {DEAD_LETTER_PREFIX}"
            return f"its name does not start with {self.prefix!r} -> {advice}"
        if declared is None and self.configs.get(name, {}) is None and self.creates_topics is False:
            return f"it does not exist -> blumfeld topic create {name} --config {DEAD_LETTER_OPT_IN}=true"

        def fix(key: str) -> str:
            value = DEAD_LETTER_CONFIGS[key]
            return f"blumfeld topic alter {name} --set {key}={value}" if declared is None else f"declare {key}: {value}"

        values = {**(self.configs.get(name) or {}), **(declared or {})}
        if values.get(DEAD_LETTER_OPT_IN, "").strip().lower() == "false":
            return f"it does not allow them -> {fix(DEAD_LETTER_OPT_IN)}"
        if "compact" in values.get(_POLICY, ""):
            return f"it is compacted, so it refuses a dead letter without a key -> {fix(_POLICY)}"
        return None


async def read_dead_letter_topics(admin: Admin, names: Collection[str]) -> DeadLetterTopics:
    """Raises KafkaError."""
    broker = ConfigResource(ResourceType.BROKER, str((await admin.describe_cluster()).brokers[0].node_id))
    topics = [ConfigResource(ResourceType.TOPIC, name) for name in sorted(names)]
    keys = (DEAD_LETTER_PREFIX, DEAD_LETTER_AUTO_CREATE, *DEAD_LETTER_CONFIGS)
    values: dict[ConfigResource, dict[str, str] | None] = {}
    for resource, entries in (await admin.describe_configs([broker, *topics], names=keys)).items():
        if not isinstance(entries, KafkaError):
            values[resource] = {each.name: (each.value or "").strip() for each in entries}
        elif entries.code is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
            values[resource] = None
    rules = values.get(broker)
    return DeadLetterTopics(
        prefix=None if rules is None else rules.get(DEAD_LETTER_PREFIX, ""),
        creates_topics=None if rules is None else rules.get(DEAD_LETTER_AUTO_CREATE, "").lower() == "true",
        configs={each.name: values[each] for each in topics if each in values},
    )
