"""Derives the settings of a node's second and later brokers (`blumfeld.brokers`) from those of the node. No I/O."""

from collections.abc import Iterable, Mapping
from typing import Final

from cluster.config.node import NodeConfig, node_config
from cluster.config.properties import BrokerProperties
from cluster.config.values import ConfigError
from cluster.ids import Endpoint

ID_STEP: Final = 1000
PORT_STEP: Final = 10
_PORT_MAX: Final = 65535
_NOT_INHERITED: Final = (
    "broker.id",
    "metadata.log.dir",
    "blumfeld.metrics.listener",
    "blumfeld.registry.listener",
    "blumfeld.rest.listener",
)


def further_brokers(
    node: NodeConfig, values: Mapping[str, str], directories: Mapping[int, str] | None = None
) -> list[tuple[NodeConfig, dict[str, str]]]:
    """Return the config and the settings of each further broker. `values` are the node's. Raises ConfigError.

    `directories` has those of all brokers by id, if they were found on the disks.
    """
    count = node.properties.integer("blumfeld.brokers")
    if count > 1 and (not node.is_broker or node.node_id >= ID_STEP):
        raise ConfigError(f"blumfeld.brokers={count} needs the broker role, and a node.id below {ID_STEP}")
    directories = directories or directories_by_position(node)
    derived = [_settings(node, values, each, path) for each, path in directories.items() if each != node.node_id]
    return [(node_config(BrokerProperties.of(each)), each) for each in derived]


def brokers_of_node(config: NodeConfig) -> list[int]:
    """Return the ids of all brokers that come from one file, given the config of any of them."""
    count = config.properties.integer("blumfeld.brokers")
    return [config.node_id % ID_STEP + index * ID_STEP for index in range(count)] if count > 1 else [config.node_id]


def directories_by_position(node: NodeConfig) -> dict[int, str]:
    """Return the directory that each broker of a new node gets, by id, starting with the node's own."""
    ids = brokers_of_node(node)
    listed = node.properties.list("log.dirs")
    # With a hyphen, the name would be that of a partition.
    nested = [node.log_dir, *(f"{node.log_dir}/broker.{each}" for each in ids[1:])]
    return dict(zip(ids, listed if len(listed) > 1 else nested, strict=True))


def readiness_files(node: NodeConfig, broker_ids: Iterable[int]) -> dict[int, str]:
    """Return the readiness file of each further broker by id. A further broker itself has no further ones."""
    path = node.properties.string("blumfeld.readiness.file")
    return {each: f"{path}.{each}" for each in broker_ids if path and node.node_id < ID_STEP <= each}


def _settings(node: NodeConfig, values: Mapping[str, str], broker_id: int, directory: str) -> dict[str, str]:
    index = broker_id // ID_STEP

    def shifted(port: int) -> int:
        if port + index * PORT_STEP > _PORT_MAX:
            raise ConfigError(f"blumfeld.brokers: the ports that follow {port} exceed {_PORT_MAX}; choose a lower port")
        return port and port + index * PORT_STEP

    def entry(name: str, host: str, port: int) -> str:
        return f"{name}://{Endpoint(host, shifted(port))}"

    advertised = [each.advertised for each in node.listeners]
    settings = {key: value for key, value in values.items() if key not in _NOT_INHERITED} | {
        "node.id": str(broker_id),
        "process.roles": "broker",
        "log.dirs": directory,
        "listeners": ",".join(entry(each.advertised.name, each.bind.host, each.bind.port) for each in node.listeners),
        "advertised.listeners": ",".join(entry(each.name, each.host, each.port) for each in advertised),
    }
    if node.voters:
        settings["controller.quorum.voters"] = ",".join(f"{voter}@{at}" for voter, at in node.voters.items())
    if node.node_bind is not None:
        settings["blumfeld.node.port"] = str(shifted(node.node_bind.port))
    if files := readiness_files(node, [broker_id]):
        settings["blumfeld.readiness.file"] = files[broker_id]
    return settings
