"""A program that takes all its settings from one call, in a test cluster whose registry and nodes stop."""

import pytest
from pydantic import create_model

from blumfeld import Avro, JsonSchema, SchemaRegistryError, SerializationContext, load_settings
from blumfeld.sync import Consumer, Producer
from blumfeld.testing import local_cluster

Order = create_model("Order", id=int)


@pytest.fixture(scope="module")
def cluster():
    with local_cluster(1, secure=True) as cluster:
        yield cluster


@pytest.mark.parametrize("mutual_tls", [False, True])
def test_the_variables_and_the_files_of_a_user_lead_to_the_cluster_and_its_registry(cluster, mutual_tls):
    name = f"shop-{mutual_tls}"
    user = cluster.create_user(name, write=name, read=name, groups=name, mutual_tls=mutual_tls)
    sources = [
        load_settings(environment=user.environment),
        *map(load_settings, (user.properties_file, user.librdkafka_file)),
    ]
    with cluster.topic(name):
        for number, settings in enumerate(sources):
            orders = Avro(settings.registry, Order)
            with Producer(settings.producer, value_serializer=orders) as producer:
                producer.send(name, Order(id=number))
            with Consumer(settings.consumer, group_id=name, value_deserializer=orders) as consumer:
                consumer.subscribe(name)
                assert next(consumer).value == Order(id=number)
                consumer.commit()


@pytest.mark.parametrize("kind", [Avro, JsonSchema])
def test_the_registry_accepts_a_model_with_a_new_optional_field(cluster, kind):
    registry, context = (
        load_settings(cluster.administrator.properties_file).registry,
        SerializationContext(kind.__name__, "value", ()),
    )
    for model in Order, create_model("Order", id=int, note=(str | None, None)):
        kind(registry, model).serialize(model(id=1), context)
    assert registry.versions(f"{kind.__name__}-value") == [1, 2]


def test_a_stopped_registry_and_a_stopped_node_come_back_with_their_data(cluster):
    registry = load_settings(environment=cluster.environment).registry
    Avro(registry, Order).serialize(Order(id=1), SerializationContext("kept", "value", ()))
    for bring_back in cluster.start_registry, cluster.heal:
        cluster.stop_registry()
        with pytest.raises(SchemaRegistryError, match="refused"):
            registry.subjects()
        cluster.stop(1)
        cluster.start(1)
        bring_back()
        assert "kept-value" in registry.subjects()
