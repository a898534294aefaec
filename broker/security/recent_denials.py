"""The operations that this broker has denied most recently. No I/O."""

from collections.abc import Iterator
from typing import Final, NamedTuple

from cluster.security.acls import Access

#: One principal cannot crowd out the others.
PRINCIPALS_MAX: Final = 50
DENIALS_OF_PRINCIPAL_MAX: Final = 20
#: Denials with longer names are only logged, because clients choose the names.
NAME_CHARS_MAX: Final = 500


class Denials(NamedTuple):
    times: int
    last_ms: int


class RecentDenials:
    """Forgets the oldest denial of a principal, and the principal that was denied longest ago."""

    def __init__(self) -> None:
        #: Both levels have the most recent entry last.
        self._by_principal: dict[str, dict[Access, Denials]] = {}

    def add(self, access: Access, wall_ms: int) -> None:
        if max(len(access.principal), len(access.resource_name)) > NAME_CHARS_MAX:
            return
        denials = self._by_principal[access.principal] = self._by_principal.pop(access.principal, {})
        earlier = denials.pop(access, None)
        denials[access] = Denials(1 if earlier is None else earlier.times + 1, wall_ms)
        if len(denials) > DENIALS_OF_PRINCIPAL_MAX:
            del denials[next(iter(denials))]
        if len(self._by_principal) > PRINCIPALS_MAX:
            del self._by_principal[next(iter(self._by_principal))]

    def items(self) -> Iterator[tuple[Access, Denials]]:
        for denials in self._by_principal.values():
            yield from denials.items()
