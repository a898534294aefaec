"""Two faults of librdkafka that hit exactly-once jobs, and that Blumfeld's responses avoid."""

import threading
import time

from confluent_kafka import Consumer, Producer, TopicPartition

from cluster.metadata.topic_names import CONSUMER_OFFSETS
from tests.e2e.harness import running_cluster, wait_for

SETTINGS = {"group.initial.rebalance.delay.ms": "0", "offsets.topic.num.partitions": "3"}


def begin_with_offset(producer, consumer, offset):
    producer.begin_transaction()
    producer.send_offsets_to_transaction([TopicPartition("input", 0, offset)], consumer.consumer_group_metadata(), 30)


def transactional_producer(cluster):
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "transactional.id": "job", "log_level": 0})
    producer.init_transactions(30)
    return producer


def test_a_consumer_that_is_assigned_again_beside_an_open_transaction_keeps_its_offset(tmp_path):
    with running_cluster(tmp_path, settings=SETTINGS) as cluster:
        cluster.create_topic("input", partitions=2)
        producer = transactional_producer(cluster)
        consumer = Consumer(
            {"bootstrap.servers": cluster.bootstrap, "group.id": "job", "auto.offset.reset": "earliest"}
        )
        begin_with_offset(producer, consumer, 7)
        for number in range(10):
            producer.produce("input", b"%d" % number, partition=0)
        producer.commit_transaction(30)
        begin_with_offset(producer, consumer, 9)
        # The assignment changes while the client waits to ask for the unstable offset again.
        for number in (0, 1):
            consumer.incremental_assign([TopicPartition("input", number)])
            assert consumer.poll(2) is None
        producer.abort_transaction(30)
        assert consumer.poll(30).offset() == 7
        consumer.close()


def test_a_job_sends_its_offsets_after_a_restart_of_all_brokers(tmp_path):
    with running_cluster(tmp_path, settings=SETTINGS) as cluster:
        cluster.create_topic("input")
        producer = transactional_producer(cluster)
        consumer = Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "job", "log_level": 0})
        begin_with_offset(producer, consumer, 1)
        producer.commit_transaction(30)
        for node_id in (1, 2, 3):
            cluster.kill(node_id)
        cluster.start(1, 2, 3)
        cluster.wait_full_isr(CONSUMER_OFFSETS)
        # The producer has finished reconnecting before it is used, so no connection changes its state by chance.
        time.sleep(5)
        committed = threading.Event()

        def commit():
            begin_with_offset(producer, consumer, 2)
            producer.commit_transaction(30)
            committed.set()

        # With the fault, the call ignores its timeout.
        threading.Thread(target=commit, daemon=True).start()
        wait_for(lambda: committed.is_set() or None, "the commit", 30)
        consumer.close()
