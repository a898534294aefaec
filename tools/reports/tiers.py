"""Describes the two tiers of a topic in words."""

from collections.abc import Mapping
from typing import Final, NamedTuple

from client.admin.cluster import LogDir, TieredLog
from client.admin.tiers import TierReports
from client.network.metadata import Broker, TopicMetadata
from client.wording import count, format_size
from cluster.config.store import URL_KEY
from cluster.errors import KafkaError
from cluster.metadata.remote_log import ENABLE, is_compacted, is_set

NO_STORE: Final = f"{ENABLE} has no effect, because the brokers have no object store -> set {URL_KEY} on all of them"


class TopicTiers(NamedTuple):
    summary: str
    #: By partition number. Omits partitions whose leader has not reported them as tiered.
    logs: Mapping[int, TieredLog]
    #: Why brokers cannot use the store.
    store_problems: list[str]


def lacks_store(brokers: Mapping[int, Broker], log_dirs: Mapping[int, list[LogDir] | KafkaError]) -> bool:
    """Return whether brokers have responded, and none of them has a store. Apache Kafka does not report its store."""
    reports = [each for dirs in log_dirs.values() if not isinstance(dirs, KafkaError) for each in dirs]
    return _is_blumfeld(brokers) and bool(reports) and not any(each.store_url for each in reports)


def topic_tiers(
    topic: TopicMetadata,
    configs: Mapping[str, str],
    brokers: Mapping[int, Broker],
    log_dirs: Mapping[int, list[LogDir] | KafkaError],
) -> TopicTiers | None:
    """Return None for a topic that is not tiered, and does not ask for it."""
    tiers = TierReports([topic], log_dirs)
    logs = {key.partition: log for key, log in tiers.logs.items()}
    if logs:
        summary = _summary(logs, len(topic.partitions), tiers.urls)
    elif not is_set(configs, ENABLE):
        return None
    elif lacks_store(brokers, log_dirs):
        summary = NO_STORE
    elif not tiers.urls:
        summary = "unknown: the brokers do not report it"
        if _is_blumfeld(brokers):
            summary += " to this user, or do not respond"
    elif is_compacted(configs):
        summary = f"{ENABLE} has no effect on a compacted topic"
    else:
        summary = "; ".join(["unknown: no leader reports its partition as tiered yet", *tiers.disagreements()])
    return TopicTiers(summary, logs, tiers.store_problems)


def _summary(logs: Mapping[int, TieredLog], partitions: int, urls: list[str]) -> str:
    remote, pending, due = (
        format_size(sum(getattr(log, name) for log in logs.values()))
        for name in ("remote_bytes", "pending_bytes", "due_bytes")
    )
    text = f"{remote} in {' or '.join(urls) or 'an object store'}; about {pending} not uploaded, of which {due} are due"
    unknown = partitions - len(logs)
    return f"{text}; unknown for {count(unknown, 'partition')}" if unknown else text


def _is_blumfeld(brokers: Mapping[int, Broker]) -> bool:
    return any(each.machine is not None for each in brokers.values())
