"""python -P -m blumfeld.node.container.topics: makes the topics of KAFKA_CREATE_TOPICS once there are enough brokers.

Runs beside the node of a container and ends when all topics are there. What exists stays as it is. Each container of a
cluster may be told the same topics: the first to ask makes them.
"""

import asyncio
import logging
import os
import sys
from collections.abc import Sequence

from client.admin.admin import Admin, NewTopic
from cluster.config.container import WantedTopic
from cluster.config.node import node_config
from cluster.config.properties import BrokerProperties
from cluster.errors import ErrorCode, KafkaError
from node.container.settings import open_listener, read_container
from node.runtime.logs import set_up_logging

log = logging.getLogger(f"{__package__}.topics")

_PAUSE_S = 0.5
#: After how many attempts it is told what is waited for.
_PATIENCE = 20
#: What ends when more brokers have come; everything else that is refused stays refused.
_PASSING = (ErrorCode.INVALID_REPLICATION_FACTOR, ErrorCode.BROKER_NOT_AVAILABLE, ErrorCode.NOT_CONTROLLER)


async def make_topics(bootstrap: str, wanted: Sequence[WantedTopic]) -> int:
    """Returns how many could not be made for a reason that does not pass."""
    left = {topic.name: topic for topic in wanted}
    refused = attempts = 0
    while left:
        attempts += 1
        reason = ""
        for name, error in (await _attempt(bootstrap, list(left.values()))).items():
            if error is None:
                log.info("topic %s is made", name)
            elif error.code == ErrorCode.TOPIC_ALREADY_EXISTS:
                log.info("topic %s was there already and stays as it is", name)
            elif error.code in _PASSING or error.code.retriable:
                reason = str(error)
                continue
            else:
                log.error("topic %s cannot be made: %s", name, error)
                refused += 1
            del left[name]
        if left:
            if attempts == _PATIENCE:
                log.warning("%s: not made yet, and still tried: %s", ", ".join(left), reason)
            await asyncio.sleep(_PAUSE_S)
    return refused


async def _attempt(bootstrap: str, topics: Sequence[WantedTopic]) -> dict[str, KafkaError | None]:
    """For each topic None when it was made, or why it was not."""
    wanted = [
        NewTopic(name=topic.name, partitions=topic.partitions, replication_factor=topic.replicas, configs=topic.configs)
        for topic in topics
    ]
    try:
        async with Admin(bootstrap_servers=bootstrap) as admin:
            results = await admin.create_topics(wanted, timeout_ms=10_000)
    except KafkaError as error:
        return {topic.name: error for topic in topics}
    return {name: result if isinstance(result, KafkaError) else None for name, result in results.items()}


def main() -> int:
    """Returns the exit code."""
    settings = read_container(os.environ)
    config = node_config(BrokerProperties.of(settings.node.values))
    set_up_logging(f"topics-{config.node_id}")
    place = open_listener(config)
    if place is None:
        log.warning("KAFKA_CREATE_TOPICS is for a broker, and this node is none")
        return 0
    return 1 if asyncio.run(make_topics(str(place), settings.topics)) else 0


if __name__ == "__main__":
    sys.exit(main())
