"""Known causes of test failures in third-party clients. `.ci/run` retries only tests with one of these marks."""

import pytest

SESSION_EXPIRY = pytest.mark.retry("a third-party group member can miss its short session timeout on a busy machine")
CLOSE_DEADLOCK = pytest.mark.retry("librdkafka can deadlock when a client is closed")
