"""Tells the operator of a broker with data that nothing limits the age of records, as Kafka's default would."""

import os
from collections.abc import Iterator

from broker.log.names import META_PROPERTIES
from cluster.config.keys import COARSER_UNIT_KEYS
from cluster.config.node import NodeConfig


def retention_notes(config: NodeConfig) -> Iterator[str]:
    properties = config.properties
    is_set = not properties.explicit.keys().isdisjoint(("log.retention.ms", *COARSER_UNIT_KEYS["log.retention.ms"]))
    directories = properties.list("log.dirs") or (config.log_dir,)
    has_data = any(os.path.exists(os.path.join(each, META_PROPERTIES)) for each in directories)
    if config.is_broker and has_data and not is_set:
        yield (
            "this node has data and sets no retention, so records of any age are kept unless their topic or `blumfeld "
            "cluster config` sets a limit -> to delete them after a week, as Apache Kafka and releases before 0.15.0 "
            "do, set log.retention.hours=168 on all brokers"
        )
