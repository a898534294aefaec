"""The mark of a test that states the right behaviour for a known issue in docs/guarantees.md."""

import pytest

#: The message of such a test's last assertion. Any other failure, as of its set-up, fails the run.
KNOWN_FAULT = "a known fault"

known_fault = pytest.mark.xfail(
    strict=True,
    raises=pytest.RaisesExc(AssertionError, match=f"^{KNOWN_FAULT}"),
    reason="a known issue in docs/guarantees.md; once it is fixed, remove the row and this mark",
)
