"""The values of the agreed keys on all brokers, and the values that hold. No I/O.

`cluster.config.differences` has the rule for each key.
"""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Final

from cluster.config.differences import AGREED_KEYS, agreed_values_of, normal_text
from cluster.config.properties import BrokerProperties
from cluster.config.values import ConfigError
from cluster.metadata.image import MetadataImage

SAME_VALUE_CURE: Final = "give all brokers the same value, and restart each broker whose file has changed"
_OTHER_NAMES: Final = {"log.retention.ms": " (a file may have it as log.retention.minutes or log.retention.hours)"}


class AgreedSettings:
    """`file` is this broker's static config. Another broker's file counts for as long as that broker is registered."""

    def __init__(self, broker_id: int, file: BrokerProperties) -> None:
        self._broker_id = broker_id
        self.own_file = agreed_values_of(file)
        self._other_files: dict[int, dict[str, str]] = {}
        self._values: Mapping[str, str] = self.own_file
        #: The configs and the brokers of the image from which `_values` was computed.
        self._configs: object = None
        self._brokers: object = None

    def on_file(self, broker_id: int, texts: Mapping[str, str]) -> bool:
        """Take the values of another broker's file. Return whether they are new."""
        is_new = self._other_files.get(broker_id) != texts
        if is_new:
            self._other_files[broker_id], self._configs = dict(texts), None
        return is_new

    def knows_file_of(self, broker_id: int) -> bool:
        return broker_id in self._other_files

    def awaits_another_file(self, image: MetadataImage) -> bool:
        """Return whether there are other brokers, and none has responded since this broker's start."""
        return not self._other_files and any(each != self._broker_id for each in image.brokers)

    def values(self, image: MetadataImage) -> Mapping[str, str]:
        """Return the value that holds for each agreed key. The result is the same object until a value changes."""
        if self._configs is not image.configs or self._brokers is not image.brokers:
            self._configs, self._brokers = image.configs, image.brokers
            values = {name: rule(list(self._by_broker(image, name).values())) for name, rule in AGREED_KEYS.items()}
            if values != self._values:
                self._values = values
        return self._values

    def differences(self, image: MetadataImage) -> Iterator[str]:
        """Describe each key whose value differs between brokers."""
        for name, agreed in self.values(image).items():
            brokers: dict[tuple[str, str], list[int]] = {}
            for broker_id, value in sorted(self._by_broker(image, name).items()):
                source = "dynamic config" if name in image.broker_config(broker_id) else "file"
                brokers.setdefault((value, source), []).append(broker_id)
            if len({value for value, _ in brokers}) > 1:
                listed = ", and ".join(
                    f"{value!r} in {_place(source, ids)}" for (value, source), ids in brokers.items()
                )
                used = repr(agreed) if agreed else "none of these values"
                yield f"{name} is {listed}{_OTHER_NAMES.get(name, '')}. The brokers use {used}"

    def _by_broker(self, image: MetadataImage, name: str) -> dict[int, str]:
        """Return each broker's value, this broker's first."""
        files = {self._broker_id: self.own_file}
        files |= {broker_id: file for broker_id, file in self._other_files.items() if broker_id in image.brokers}
        values = {}
        for broker_id, file in files.items():
            text = image.broker_config(broker_id).get(name, file.get(name))
            # Another release may lack the key, or accept more values.
            with suppress(ConfigError):
                if text is not None:
                    values[broker_id] = normal_text(name, text)
        return values or {self._broker_id: self.own_file[name]}


def _place(source: str, broker_ids: list[int]) -> str:
    plural = "s" if len(broker_ids) > 1 else ""
    return f"the {source}{plural} of broker{plural} {', '.join(map(str, broker_ids))}"
