"""Known causes of test failures in third-party clients.

`conftest.py` retries a test only if it has such a mark, and has failed in the way that the mark describes.
"""

import re
from collections.abc import Iterable

import pytest

SESSION_EXPIRY = pytest.mark.retry(
    "a third-party group member can miss its short session timeout on a busy machine",
    # The words with which clients report that they were removed from their group.
    text=r"(?i)session (timed out|expired)|unknown[_ ]?member|CommitFailed|not aware of this member|ASSIGNMENT_LOST",
)


def is_known_failure(marks: Iterable[pytest.Mark], text: str) -> bool:
    """Return whether `text`, which is a test's error and output, is that of one of its `retry` marks."""
    return any(re.search(mark.kwargs["text"], text) for mark in marks)
