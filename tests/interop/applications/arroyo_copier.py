"""An Arroyo pipeline that copies one topic to another: python arroyo_copier.py BOOTSTRAP INPUT OUTPUT"""

import sys

from arroyo import Topic
from arroyo.backends.kafka import KafkaConsumer, KafkaProducer, build_kafka_consumer_configuration
from arroyo.commit import ONCE_PER_SECOND
from arroyo.processing import StreamProcessor
from arroyo.processing.strategies import CommitOffsets, ProcessingStrategyFactory, Produce

bootstrap, source, target = sys.argv[1:]
producer = KafkaProducer({"bootstrap.servers": bootstrap})


class Copying(ProcessingStrategyFactory):
    def create_with_partitions(self, commit, partitions):
        return Produce(producer, Topic(target), CommitOffsets(commit))


reading = build_kafka_consumer_configuration({"bootstrap.servers": bootstrap}, source, auto_offset_reset="earliest")
StreamProcessor(KafkaConsumer(reading), Topic(source), Copying(), ONCE_PER_SECOND).run()
