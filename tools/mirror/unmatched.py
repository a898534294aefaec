"""Finds the patterns that match nothing. A switch cannot be undone, so it must not act on a misspelt selection."""

from collections.abc import Collection
from typing import Final, NamedTuple

from cluster.metadata.topic_names import REPLAY_LEDGER, SCHEMAS
from tools.copying.patterns import describe_unmatched, unmatched
from tools.mirror.options import MirrorOptions

#: These topics appear at their first use, so excluding one that does not exist is no mistake.
_CREATED_ON_DEMAND: Final = (SCHEMAS, REPLAY_LEDGER)


class Unmatched(NamedTuple):
    """Sentences with their fixes. A switch is refused if there are `refusals`."""

    refusals: list[str]
    warnings: list[str]


def unmatched_topics(options: MirrorOptions, names: Collection[str]) -> list[str]:
    """Return a sentence for each pattern of topics that matches nothing. All of them refuse a switch."""
    noun, topics = "topic of the source", options.topics
    return [
        *_describe("--topic", topics.included, names, noun),
        *_describe("--exclude-topic", topics.excluded, {*names, *_CREATED_ON_DEMAND}, noun),
    ]


def unmatched_groups(options: MirrorOptions, source: Collection[str]) -> Unmatched:
    """Offsets that a switch omits are never copied. Those that it copies needlessly overwrite no commit."""
    noun, groups = "group of the source", options.groups
    excluded = [each for each in groups.excluded if each != "*"]
    return Unmatched(
        _describe("--group", groups.included, source, noun), _describe("--exclude-group", excluded, source, noun)
    )


def unmatched_without_source(options: MirrorOptions, mirrored: Collection[str]) -> Unmatched:
    """Check the topics of a forced switch.

    The destination lacks the topics that the mirror has excluded, so only a comma shows that an exclusion is wrong.
    """
    noun, topics = "mirrored topic", options.topics
    excluded = unmatched(topics.excluded, {*mirrored, *_CREATED_ON_DEMAND})
    lists = [each for each in excluded if "," in each]
    return Unmatched(
        _describe("--topic", topics.included, mirrored, noun) + _describe("--exclude-topic", lists, (), noun),
        [f"--exclude-topic {each} matches no {noun}, and has no effect" for each in excluded if each not in lists],
    )


def _describe(option: str, patterns: Collection[str], names: Collection[str], noun: str) -> list[str]:
    return [describe_unmatched(option, pattern, noun) for pattern in unmatched(patterns, names)]
