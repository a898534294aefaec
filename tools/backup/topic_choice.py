"""Decides which topics a backup has. No I/O."""

from typing import Final, NamedTuple

from cluster.metadata.image import MetadataImage
from cluster.metadata.remote_log import COPY_DISABLE, is_set
from cluster.metadata.topic_names import REPLAY_LEDGER
from tools.backup.manifest import metadata_of_topics
from tools.copying.contents import user_topics
from tools.copying.errors import BackupError
from tools.copying.patterns import Patterns, unmatched


class TopicChoice(NamedTuple):
    patterns: Patterns = Patterns()
    skip_tiered: bool = False

    def matches(self, name: str) -> bool:
        """The replay ledger describes the records of all topics, so only its own name excludes it."""
        return name not in self.patterns.excluded if name == REPLAY_LEDGER else self.patterns.matches(name)

    def without_replays(self) -> "TopicChoice":
        return self._replace(patterns=self.patterns._replace(excluded=(*self.patterns.excluded, REPLAY_LEDGER)))

    def left_out(self, metadata: MetadataImage) -> set[str]:
        """A topic that only asks for tiering, or has stopped its uploads, does not count as tiered."""
        return {
            topic.name
            for topic in user_topics(metadata)
            if not self.matches(topic.name)
            or (
                self.skip_tiered
                and all(each.is_tiered for each in topic.partitions)
                and not is_set(metadata.topic_config(topic.name), COPY_DISABLE)
            )
        }

    def apply(self, metadata: MetadataImage) -> MetadataImage:
        left_out = self.left_out(metadata)
        return metadata_of_topics(metadata, metadata.topic_ids.keys() - left_out) if left_out else metadata

    def check(self, metadata: MetadataImage) -> None:
        """Raises BackupError, so that a misspelt name does not yield a backup without its topic."""
        if patterns := unmatched(self.patterns.included, [topic.name for topic in user_topics(metadata)]):
            raise BackupError(f"no topic matches --topic {patterns[0]} -> see blumfeld topic list")


ALL_TOPICS: Final = TopicChoice()
