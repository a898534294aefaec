"""The exit codes by which a check of records reports its result: `verify`, `run --chaos`, and a user's own check."""

from typing import Final

EXIT_LOST: Final = 11
#: Nothing was lost, but another guarantee was broken.
EXIT_VIOLATION: Final = 12
EXIT_UNDECIDED: Final = 13
