"""Tests the API of the topic pages."""

import asyncio
from types import SimpleNamespace

import pytest

from cluster.errors import ErrorCode, KafkaError
from tools.console.topics import list_topics
from tools.http.arguments import Arguments


def test_a_cluster_that_was_never_reached_gives_its_error_and_not_an_empty_list():
    async def current_monitor():
        return SimpleNamespace(snapshot=None, error=KafkaError(ErrorCode.NETWORK_EXCEPTION, "connection refused"))

    with pytest.raises(KafkaError, match="connection refused"):
        asyncio.run(list_topics(SimpleNamespace(current_monitor=current_monitor), Arguments({})))
