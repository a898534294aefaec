"""Describes read-only mirrored topics from what the destination knows, whether or not a mirror is running."""

from collections.abc import Sequence
from contextlib import suppress
from time import time
from typing import NamedTuple

from client.admin.admin import Admin, ConfigResource, ResourceType
from client.wording import count
from cluster.errors import KafkaError
from cluster.ids import TopicPartition
from cluster.metadata.mirroring import MIRROR_SOURCE, MIRROR_SWITCH, is_read_only, source_of
from tools.reports.topics import OPTIONAL_TIMEOUT_MS, TopicView


class MirrorView(NamedTuple):
    servers: str
    cluster_id: str
    #: The offsets that the topic lacked when the source was last read, and how long ago that was. None if unknown.
    lag: int | None
    age_s: int | None
    problems: tuple[str, ...]

    def describe(self) -> list[str]:
        """Return a sentence about the source and the lag, and one for each problem."""
        origin = f"a read-only mirrored topic from {self.servers} (cluster {self.cluster_id})"
        if self.lag is None or self.age_s is None:
            return [f"{origin}; the lag is unknown", *self.problems]
        return [f"{origin}; lag {count(self.lag, 'offset')} as of {count(self.age_s, 'second')} ago", *self.problems]


async def describe_mirrors(admin: Admin, topics: Sequence[TopicView]) -> dict[str, MirrorView]:
    """Return a view of each topic that is a read-only mirrored topic. Raises KafkaError."""
    resources = {ConfigResource(ResourceType.TOPIC, view.topic.name): view for view in topics}
    copies = []
    described = await admin.describe_configs(list(resources), names=(MIRROR_SOURCE, MIRROR_SWITCH))
    for resource, entries in described.items():
        state = {} if isinstance(entries, KafkaError) else {entry.name: entry.value or "" for entry in entries}
        if is_read_only(state):
            copies.append((resources[resource], source_of(state)))
    if not copies:
        return {}
    # Imported late because the module loads protobuf, which would slow the start of every `blumfeld topic`.
    from tools.mirror.checkpoints import Checkpoint, read_checkpoints

    checkpoints: dict[TopicPartition, Checkpoint] = {}
    with suppress(KafkaError):
        checkpoints = await read_checkpoints(admin, OPTIONAL_TIMEOUT_MS)
    views = {}
    for view, source in copies:
        assert source is not None, "the controller has checked the format"
        name, lag, age_s = view.topic.name, None, None
        keys = [TopicPartition(name, number) for number in view.topic.partitions]
        own = [checkpoints[key] for key in keys if key in checkpoints]
        if len(own) == len(keys) and all(each.read_ms for each in own):
            lag = sum(max(0, each.source_end_offset - each.offset) for each in own)
            age_s = max(0, int(time() - min(each.read_ms for each in own) / 1000))
        problems = tuple(dict.fromkeys(each.problem for each in own if each.problem))
        views[name] = MirrorView(source.servers, source.cluster_id, lag, age_s, problems)
    return views
