"""Tests for how a broker applies topic configs."""

from broker.replication.leader_session import SUBSCRIPTIONS_MAX
from broker.replication.topic_configs import TopicConfigs
from cluster.config.keys import BROKER_KEYS
from cluster.config.properties import BrokerProperties
from cluster.metadata.image import MetadataImage
from cluster.metadata.records import ResourceType
from cluster.metadata.topic_names import INTERNAL_TOPICS
from cluster.net.grpc_net import GrpcNet

#: The maximum size of one partition's entry in a frame header, in bytes.
COLUMNS_BYTES = 32


def test_the_largest_accepted_batch_can_be_replicated() -> None:
    """If a leader could not send a batch that it appended, its followers could never catch up."""
    configs = TopicConfigs(BrokerProperties.of({"message.max.bytes": str(2**31 - 1)}), 1)
    batch_bytes = configs.log_config(MetadataImage(), "t").max_message_bytes
    frame_bytes = BROKER_KEYS["replica.fetch.max.bytes"].maximum
    assert frame_bytes is not None
    assert batch_bytes + frame_bytes + SUBSCRIPTIONS_MAX * COLUMNS_BYTES < GrpcNet.max_message_bytes


def test_a_codec_has_its_own_level() -> None:
    levels = {"compression.gzip.level": "1", "compression.lz4.level": "12", "compression.zstd.level": "-5"}
    for codec, level in (("gzip", 1), ("lz4", 12), ("zstd", -5), ("snappy", None), ("producer", None)):
        configs = TopicConfigs(BrokerProperties.of({"compression.type": codec, **levels}), 1)
        assert configs.log_config(MetadataImage(), "t").compression_level == level


def test_every_topic_is_flushed_unless_it_or_the_brokers_set_another_value() -> None:
    topics = ("payments", "clicks", *INTERNAL_TOPICS, "_schemas", "__blumfeld_mirror", "_blumfeld_replays")
    for brokers, own, expected in (
        ({}, "1000", set(topics) - {"payments"}),
        ({"log.flush.interval.messages": "1000"}, "1", {"payments"}),
    ):
        configs = TopicConfigs(BrokerProperties.of(brokers), 1)
        image = MetadataImage(configs={(ResourceType.TOPIC, "payments"): {"flush.messages": own}})
        assert {each for each in topics if configs.replication_config(image, each).group_commit} == expected
