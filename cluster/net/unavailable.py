"""Chooses the exception for a call that got no response."""

import errno
import os

from cluster.seams import Refused, Unavailable


def unavailable(description: str, reason: str) -> Unavailable:
    """gRPC reports an error of the system only as a part of its text."""
    kind = Refused if os.strerror(errno.ECONNREFUSED) in reason else Unavailable
    return kind(reason, description)
