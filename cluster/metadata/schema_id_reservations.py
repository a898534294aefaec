"""The value of a key with `RESERVED_IDS_PREFIX`: which schema ids a registry may have given out. No I/O."""

import re
from typing import Final, NamedTuple

#: A registry reserves this many ids at a time.
BLOCK: Final = 1000
_FORMAT: Final = re.compile(r"([\w-]+):([0-9]{1,10}):([0-9]{1,10})")


class Reservation(NamedTuple):
    topic_id: str
    #: Earlier topics of the same name have used no higher id.
    floor: int
    #: No topic of this name has used a higher id.
    limit: int

    def __str__(self) -> str:
        return f"{self.topic_id}:{self.floor}:{self.limit}"


def parse_reservation(text: str) -> Reservation:
    """Any other text reserves nothing."""
    match = _FORMAT.fullmatch(text)
    return Reservation(match[1], int(match[2]), int(match[3])) if match else Reservation("", 0, 0)


def restored_reservation(of_source: str, of_target: str) -> Reservation:
    """Return the reservation for a restored topic. Serializers may have cached ids that are newer than the backup.

    The source may have reserved its next block since, so that one is skipped too.
    """
    limit = max(parse_reservation(of_source).limit + BLOCK, parse_reservation(of_target).limit)
    return Reservation("restored", limit, limit)
