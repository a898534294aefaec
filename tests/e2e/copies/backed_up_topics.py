"""Writes and reads the topics of a backup's source and of its restore."""

from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition

from blumfeld.sync import Admin
from cluster.ids import TopicPartition as Key


def read(config, topics, isolation="read_uncommitted"):
    """Return (topic, partition) -> every record with all its fields."""
    consumer = Consumer(
        {
            **config,
            "group.id": "reader",
            "enable.auto.commit": False,
            "enable.partition.eof": True,
            "isolation.level": isolation,
            "check.crcs": True,
            "fetch.wait.max.ms": 20,
        }
    )
    found = {(topic, number): [] for topic, partitions in topics.items() for number in range(partitions)}
    unfinished = set(found)
    consumer.assign([TopicPartition(*key, -2) for key in found])
    while unfinished:
        message = consumer.poll(30)
        assert message is not None, f"{unfinished} did not end"
        key = (message.topic(), message.partition())
        if message.error() is None:
            found[key].append(
                (message.offset(), message.timestamp(), message.key(), message.value(), message.headers())
            )
        else:
            assert message.error().code() == KafkaError._PARTITION_EOF
            unfinished.discard(key)
    consumer.close()
    return found


def bounds(config, topics):
    keys = [Key(topic, number) for topic, partitions in topics.items() for number in range(partitions)]
    with Admin(config) as admin:
        starts, ends = (admin.list_offsets(dict.fromkeys(keys, at)) for at in (-2, -1))
    return {key: (starts[key].offset, ends[key].offset) for key in keys}


def write(config, topic, numbers, *, keys=10**6, **settings):
    producer = Producer({**config, **settings})
    for number in numbers:
        value = b"%d" % number * 20
        producer.produce(topic, value, b"%d" % (number % keys), headers={"n": b"%d" % number})
    assert producer.flush(30) == 0
