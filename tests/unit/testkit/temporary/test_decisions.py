"""The decisions in the report of a failed test."""

import asyncio

import pytest

from cluster.errors import KafkaError
from testkit.local.cluster import create
from testkit.temporary.decisions import decisions


def test_a_cluster_without_a_running_node_says_so(tmp_path):
    with pytest.raises(KafkaError, match="all nodes are down"):
        asyncio.run(decisions(create(tmp_path, 1, 19092, "id", {}), 0))
