"""Decides the configs of a mirrored topic: those of its source, unless others were set at the destination. No I/O."""

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from cluster.config.inherited_keys import configs_to_set
from cluster.config.keys import TOPIC_KEYS
from cluster.config.losses import is_less_safe


class SourceConfig(NamedTuple):
    """The config of a topic of the source, and the values that a topic of the destination inherits."""

    own: Mapping[str, str]
    inherited: Mapping[str, str]
    defaults: Mapping[str, str]

    @property
    def wanted(self) -> dict[str, str]:
        """The keys that the mirrored topic sets."""
        return {**configs_to_set(self.inherited, self.defaults), **self.own}

    def describe_other_defaults(self) -> Iterator[str]:
        """Yield a sentence for each inherited value that the mirrored topic does not get."""
        wanted = self.wanted
        for key, value in self.inherited.items():
            if key not in wanted and self.defaults[key] != value and not TOPIC_KEYS[key].inert:
                default = self.defaults[key]
                yield f"topics that inherit {key}={value} at the source inherit {default} at the destination"

    def weakened(self, changed: Mapping[str, str | None]) -> dict[str, str]:
        """Return the source's value of each key that these changes of the mirrored topic have made less safe."""
        original = {**self.inherited, **self.own}
        return {
            key: original[key]
            for key, value in changed.items()
            if key in original and is_less_safe(key, self.defaults[key] if value is None else value, original[key])
        }
