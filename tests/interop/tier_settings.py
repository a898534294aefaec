"""The settings of tiered storage with which Blumfeld and Apache Kafka are compared."""

from tests.interop.jvm import TOOLS

STORE_JARS = TOOLS / "kafka-tiered"
SETTINGS = {"remote.log.manager.task.interval.ms": "200", "log.retention.check.interval.ms": "200"}
KAFKA_SETTINGS = SETTINGS | {
    "remote.log.storage.system.enable": "true",
    "remote.log.storage.manager.class.name": "org.apache.kafka.server.log.remote.storage.LocalTieredStorage",
    "remote.log.storage.manager.class.path": f"{STORE_JARS}/*",
    "remote.log.metadata.manager.listener.name": "PLAINTEXT",
    "rlmm.config.remote.log.metadata.topic.replication.factor": "1",
    "rlmm.config.remote.log.metadata.topic.min.isr": "1",
    "rlmm.config.remote.log.metadata.topic.num.partitions": "1",
    "log.initial.task.delay.ms": "100",
}
