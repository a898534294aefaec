"""The configuration of a node with secured listeners."""

from cluster.config.node import node_config
from cluster.config.open_listeners import PROTOCOLS
from cluster.config.properties import BrokerProperties

MODULE = "org.apache.kafka.common.security.plain.PlainLoginModule required"
LOGIN = {"sasl.enabled.mechanisms": "PLAIN", "sasl.jaas.config": f'{MODULE} username="node" password="SECRET";'}
STORES = {"ssl.keystore.location": "/k.pem", "ssl.truststore.location": "/t.pem"}
NAME, PROTOCOL, MAP = "inter.broker.listener.name", "security.inter.broker.protocol", "listener.security.protocol.map"


def config(listeners, values=None):
    places = [f"{name}://10.0.0.{number}:9092" for number, name in enumerate(listeners.split(), start=1)]
    base = {"listeners": ",".join([*places, "CONTROLLER://0.0.0.0:9093"])}
    values = base | LOGIN | STORES | (values or {})
    entries = {name: name if name in PROTOCOLS else "PLAINTEXT" for name in (*listeners.split(), "CONTROLLER")}
    entries |= dict(each.split(":") for each in values.get(MAP, "").split(",") if each)
    return node_config(BrokerProperties.of(values | {MAP: ",".join(map(":".join, entries.items()))}))
