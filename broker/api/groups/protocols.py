"""Tells whether a group protocol is switched on, both in the cluster and on this broker.

As in Kafka, a refused heartbeat has no message. Java's clients would discard one, so the broker logs the cure instead.
"""

import logging
from collections.abc import Collection
from typing import Final

from broker.coordinator.groups.group import CONSUMER, SHARE, STREAMS
from broker.metadata.cluster_view import Images
from cluster.metadata.features import GROUP_VERSION, SHARE_VERSION, STREAMS_VERSION

log = logging.getLogger(__name__)

PROTOCOLS_KEY: Final = "group.coordinator.rebalance.protocols"
_FEATURES: Final = {CONSUMER: GROUP_VERSION, SHARE: SHARE_VERSION, STREAMS: STREAMS_VERSION}


class GroupProtocols:
    """`configured` is the value of `PROTOCOLS_KEY`, which does not apply to share groups."""

    def __init__(self, images: Images, configured: Collection[str] = ()) -> None:
        self._images = images
        self._configured = frozenset(map(str.lower, configured))
        #: The protocols whose refusal has been logged since they were last enabled.
        self._logged: set[str] = set()

    def is_enabled(self, kind: str) -> bool:
        """Return whether a request for groups of this type may be served. The first refusal is logged."""
        if kind != SHARE and kind not in self._configured:
            cure = f"add {kind} to {PROTOCOLS_KEY} of the brokers"
        elif not self._images.image.feature_level(_FEATURES[kind]):
            cure = f"run `blumfeld feature update {_FEATURES[kind]} 1`"
        else:
            self._logged.discard(kind)
            return True
        if kind not in self._logged:
            self._logged.add(kind)
            log.warning("a request for a %s group was refused, as that protocol is disabled: %s", kind, cure)
        return False
