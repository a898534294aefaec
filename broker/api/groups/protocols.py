"""Tells whether a group protocol is switched on, both in the cluster and on this broker."""

from collections.abc import Collection
from typing import Final

from broker.coordinator.groups.group import CONSUMER, STREAMS
from broker.metadata.cluster_view import Images
from cluster.metadata.features import GROUP_VERSION, STREAMS_VERSION

PROTOCOLS_KEY: Final = "group.coordinator.rebalance.protocols"
_FEATURES: Final = {CONSUMER: GROUP_VERSION, STREAMS: STREAMS_VERSION}


class GroupProtocols:
    """`configured` is the value of `PROTOCOLS_KEY`."""

    def __init__(self, images: Images, configured: Collection[str]) -> None:
        self._images = images
        self._configured = frozenset(map(str.lower, configured))

    def why_disabled(self, kind: str) -> str | None:
        """Return the message for a client of consumer or Streams groups, or None if they are enabled."""
        if kind not in self._configured:
            return f"The {kind} protocol is disabled: add {kind} to {PROTOCOLS_KEY} of the brokers."
        if not self._images.image.feature_level(_FEATURES[kind]):
            return f"The {kind} protocol is disabled: raise the feature {_FEATURES[kind]} to 1."
        return None
