"""The tests that `suites.py` measures. Each has a new topic, ten records and a new group of confluent-kafka."""

import pytest
from confluent_kafka import Consumer, Producer, ShareConsumer

pytestmark = pytest.mark.parametrize("number", range(50))
ORDERS = [b"order %d" % number for number in range(10)]


def send(servers, topic, **login):
    producer = Producer({"bootstrap.servers": servers, **login})
    for order in ORDERS:
        producer.produce(topic, order, partition=0)
    assert producer.flush(30) == 0


def send_and_read(servers, topic, protocol, **login):
    send(servers, topic, **login)
    group = {"group.id": topic, "group.protocol": protocol, "auto.offset.reset": "earliest"}
    with Consumer({"bootstrap.servers": servers, **group, **login}) as consumer:
        consumer.subscribe([topic])
        assert [each.value() for each in consumer.consume(len(ORDERS), 30)] == ORDERS


def test_classic(blumfeld_cluster, blumfeld_topic, number):
    send_and_read(blumfeld_cluster.bootstrap_servers, blumfeld_topic, "classic")


def test_consumer(blumfeld_cluster, blumfeld_topic, number):
    send_and_read(blumfeld_cluster.bootstrap_servers, blumfeld_topic, "consumer")


def test_clean(blumfeld_clean, blumfeld_topic, number):
    send_and_read(blumfeld_clean.bootstrap_servers, blumfeld_topic, "classic")


@pytest.mark.blumfeld(secure=True)
def test_secure(blumfeld_cluster, blumfeld_topic, number):
    user = blumfeld_cluster.create_user("shop", write=blumfeld_topic, read=blumfeld_topic, groups=blumfeld_topic)
    send_and_read(user.bootstrap_servers, blumfeld_topic, "classic", **user.settings)


def test_queue(blumfeld_cluster, blumfeld_queue, number):
    send(blumfeld_cluster.bootstrap_servers, blumfeld_queue)
    with ShareConsumer({"bootstrap.servers": blumfeld_cluster.bootstrap_servers, "group.id": blumfeld_queue}) as worker:
        worker.subscribe([blumfeld_queue])
        values = []
        while len(values) < len(ORDERS) and (jobs := worker.poll(30)):
            values += [each.value() for each in jobs]
        assert values == ORDERS
