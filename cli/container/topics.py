"""Creates the topics in KAFKA_CREATE_TOPICS once enough brokers are up.

It runs next to a container's node as `python -P -m blumfeld.cli.container.topics` and exits when done. Existing topics
are left unchanged, so all containers of a cluster can be given the same list.
"""

import asyncio
import logging
import os
import sys
from collections.abc import Sequence

from cli.container.settings import plaintext_listener, read_container
from client.admin.admin import Admin, NewTopic
from cluster import PACKAGE_PREFIX
from cluster.config.container import TopicToCreate
from cluster.config.node import node_config
from cluster.config.properties import BrokerProperties
from cluster.errors import ErrorCode, KafkaError
from node.runtime.logs import set_up_logging

#: Log filters depend on this name, so it does not follow the module's.
log = logging.getLogger(f"{PACKAGE_PREFIX}node.container.topics")

_RETRY_BACKOFF_S = 0.5
#: The attempt after which a warning with the reason for waiting is logged.
_WARN_AFTER_ATTEMPTS = 20
#: Errors that go away once more brokers have started. Other non-retriable errors are final.
_TEMPORARY_ERRORS = (ErrorCode.INVALID_REPLICATION_FACTOR, ErrorCode.BROKER_NOT_AVAILABLE, ErrorCode.NOT_CONTROLLER)


async def create_topics(bootstrap: str, topics: Sequence[TopicToCreate]) -> int:
    """Create the topics, retrying temporary errors. Return the number that failed permanently."""
    pending = {topic.name: topic for topic in topics}
    failed = attempts = 0
    while pending:
        attempts += 1
        reason = ""
        for name, error in (await _attempt(bootstrap, list(pending.values()))).items():
            if error is None:
                log.info("created topic %s", name)
            elif error.code == ErrorCode.TOPIC_ALREADY_EXISTS:
                log.info("topic %s already exists and is left unchanged", name)
            elif error.code in _TEMPORARY_ERRORS or error.code.retriable:
                reason = str(error)
                continue
            else:
                log.error("cannot create topic %s: %s", name, error)
                failed += 1
            del pending[name]
        if pending:
            if attempts == _WARN_AFTER_ATTEMPTS:
                log.warning("%s: not created yet, retrying: %s", ", ".join(pending), reason)
            await asyncio.sleep(_RETRY_BACKOFF_S)
    return failed


async def _attempt(bootstrap: str, topics: Sequence[TopicToCreate]) -> dict[str, KafkaError | None]:
    """Try once. Return None for each created topic and the error for each other."""
    new_topics = [
        NewTopic(name=topic.name, partitions=topic.partitions, replication_factor=topic.replicas, configs=topic.configs)
        for topic in topics
    ]
    try:
        async with Admin(bootstrap_servers=bootstrap) as admin:
            results = await admin.create_topics(new_topics, timeout_ms=10_000)
    except KafkaError as error:
        return {topic.name: error for topic in topics}
    return {name: result if isinstance(result, KafkaError) else None for name, result in results.items()}


def main() -> int:
    """Create the topics and return the exit code."""
    settings = read_container(os.environ)
    config = node_config(BrokerProperties.of(settings.node.values))
    set_up_logging(f"topics-{config.node_id}", config)
    endpoint = plaintext_listener(config)
    if endpoint is None:
        log.warning("KAFKA_CREATE_TOPICS is ignored: this node has no PLAINTEXT broker listener")
        return 0
    return 1 if asyncio.run(create_topics(str(endpoint), settings.topics)) else 0


if __name__ == "__main__":
    sys.exit(main())
