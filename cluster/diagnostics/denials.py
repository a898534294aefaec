"""Publishes each denial of a client as a value, without a rate limit. Secured test clusters record these values.

The values travel as the attribute `denial` of log records of the level DEBUG, so they cost little while nobody listens.
"""

import logging
from typing import Final

from cluster.security.acls import Access
from cluster.security.connection_denials import ConnectionDenial

LOGGER: Final = logging.getLogger(__name__)


def publish_denial(denial: Access | ConnectionDenial) -> None:
    LOGGER.debug("denied", extra={"denial": denial})
