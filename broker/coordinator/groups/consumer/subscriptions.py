"""Resolves the subscriptions of consumer groups, by name or by pattern, to the topics that exist now.

The metadata hash of a group's topics shows when the assignment must change. A pattern comes from a client and is run
against every topic, so it must not be able to stall the broker. RE2 never backtracks, its memory is bounded, and a
pattern's cost is known before it runs. Source: KIP-848 (patterns, RE2 syntax), KIP-1101 (metadata hash).
"""

from collections.abc import Collection, Iterable, Mapping
from hashlib import blake2b
from typing import Any, Final

from cluster.errors import ErrorCode, KafkaError
from cluster.ids import Uuid
from cluster.metadata.image import MetadataImage
from cluster.metadata.linear_patterns import LinearPattern, PatternError

#: The longest pattern, in characters. A pattern is part of a record key, where a string has at most 32767 bytes.
PATTERN_LENGTH_MAX: Final = 8000
#: The limit for a pattern's instructions times the characters of all topic names: a tenth of a second at worst.
_COST_MAX: Final = 200_000_000
#: The memory that one pattern may use while it runs.
_MEMORY_BYTES_MAX: Final = 2 * 2**20


class TopicPattern:
    """One regular expression in RE2 syntax that matches whole topic names."""

    __slots__ = ("_compiled", "text")

    def __init__(self, text: str) -> None:
        """Raises INVALID_REGULAR_EXPRESSION."""
        self.text = text
        self._compiled = compile_pattern(text)

    def check(self, image: MetadataImage, matching_bytes_max: int) -> None:
        """Raise INVALID_REGULAR_EXPRESSION if the pattern is too expensive for the existing topics.

        `matching_bytes_max` limits the total size of the names that it matches.
        """
        if self._compiled.programsize * sum(map(len, image.topic_ids)) > _COST_MAX:
            raise _invalid(self.text, "too complex for the number of topics in this cluster")
        if sum(map(len, self.matching(image))) > matching_bytes_max:
            raise _invalid(self.text, "matches too many topics")

    def matching(self, image: MetadataImage) -> tuple[str, ...]:
        """Return the topics that match, sorted."""
        matches = self._compiled.fullmatch
        return tuple(sorted(name for name in image.topic_ids if matches(name) is not None))


def topics_of(names: Iterable[str], image: MetadataImage) -> frozenset[Uuid]:
    """Return the ids of the topics in `names` that exist."""
    topic_ids = image.topic_ids
    return frozenset(topic_ids[name] for name in names if name in topic_ids)


def partition_counts(topic_ids: Collection[Uuid], image: MetadataImage) -> dict[Uuid, int]:
    """Return the partition count of each topic, sorted by topic id. All topics must exist."""
    return {topic_id: len(image.topics[topic_id].partitions) for topic_id in sorted(topic_ids)}


def metadata_hash(names: Iterable[str], image: MetadataImage) -> int:
    """Return an int64 hash of the ids and partition counts of the existing topics in `names`, or 0 for none.

    Differs from Kafka: it uses a different hash function, and omits racks because no assignor uses them.
    """
    digest = blake2b(digest_size=8)
    found = False
    for name in sorted(names):
        topic = image.topic(name)
        if topic is not None:
            found = True
            digest.update(topic.topic_id + len(topic.partitions).to_bytes(4, "big"))
    return int.from_bytes(digest.digest(), "big", signed=True) if found else 0


def resolve(patterns: Mapping[str, TopicPattern], image: MetadataImage) -> dict[str, tuple[str, ...]]:
    """Return the topics that each pattern matches, sorted by pattern."""
    return {text: patterns[text].matching(image) for text in sorted(patterns)}


def compile_pattern(text: str) -> Any:
    """Return a pattern with a `fullmatch` method like that of `re`. Raises INVALID_REGULAR_EXPRESSION."""
    if len(text) > PATTERN_LENGTH_MAX:
        raise _invalid(text[:40] + "...", f"longer than {PATTERN_LENGTH_MAX} characters")
    # Import RE2 lazily, as few groups subscribe by pattern. It may also be unavailable.
    try:
        import re2
    except ImportError:
        try:
            return LinearPattern(text)
        except PatternError as error:
            raise _invalid(text, str(error)) from None

    options = re2.Options()
    options.max_mem = _MEMORY_BYTES_MAX
    options.log_errors = False
    options.never_capture = True
    try:
        return re2.compile(text, options)
    except re2.error as error:
        reason = error.args[0] if error.args else ""
        raise _invalid(text, reason.decode("utf-8", "replace") if isinstance(reason, bytes) else str(reason)) from None


def _invalid(text: str, reason: str) -> KafkaError:
    return KafkaError(
        ErrorCode.INVALID_REGULAR_EXPRESSION,
        f"SubscribedTopicRegex `{text}` is not a valid regular expression: {reason}.",
    )
