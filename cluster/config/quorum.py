"""The keys that locate the controllers: `controller.quorum.voters` and `controller.quorum.bootstrap.servers`."""

from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from cluster.config.addresses import ANY_ADDRESS, LOOPBACK_HOSTS, is_loopback, parse_endpoint
from cluster.config.properties import BrokerProperties
from cluster.config.values import ConfigError
from cluster.ids import Endpoint

VOTERS: Final = "controller.quorum.voters"
BOOTSTRAP_SERVERS: Final = "controller.quorum.bootstrap.servers"


class QuorumConfig(NamedTuple):
    """See the fields of `NodeConfig`."""

    voters: Mapping[int, Endpoint]
    bootstrap_servers: tuple[Endpoint, ...]
    own_address: Endpoint | None


def quorum_config(
    properties: BrokerProperties,
    node_id: int,
    bind: Endpoint | None,
    advertised: Mapping[str, Endpoint],
    controller_listeners: Sequence[str],
) -> QuorumConfig:
    """Read the keys for a node whose controller, if it has one, listens on `bind`. Raises ConfigError.

    The list of voters has precedence. A controller without either key, or that is its own only bootstrap server, is
    the only voter of a new cluster.
    """
    if voters := _voters(properties, node_id, bind):
        return QuorumConfig(voters, (), None if bind is None else voters[node_id])
    servers = tuple(dict.fromkeys(_bootstrap_server(text) for text in properties.list(BOOTSTRAP_SERVERS)))
    if bind is None:
        if not servers:
            raise ConfigError(f"a broker must know its controllers: set {BOOTSTRAP_SERVERS}=HOST:PORT,... or {VOTERS}")
        return QuorumConfig({}, servers, None)
    own_hosts = (*LOOPBACK_HOSTS, bind.host, *(address.host for address in advertised.values()))
    own_servers = [server for server in servers if server.port == bind.port and server.host in own_hosts]
    # The addresses at which the others may reach this controller, the most explicit first.
    candidates = [
        *(advertised[name] for name in controller_listeners if name in advertised),
        *own_servers,
        bind,
        *(Endpoint(each.host, bind.port) for each in advertised.values() if not is_loopback(each.host)),
    ]
    address = next((each for each in candidates if each.host not in ANY_ADDRESS), None)
    is_only_voter = not servers or (len(servers) == 1 and servers[0] in own_servers)
    if is_only_voter:
        local = Endpoint(bind.host or "127.0.0.1", bind.port)
        return QuorumConfig({node_id: local}, (), address or Endpoint("127.0.0.1", bind.port))
    if address is None:
        raise ConfigError(
            "this controller listens on all addresses, so the others cannot know where to reach it: add "
            f"{controller_listeners[0]}://HOST:{bind.port} to advertised.listeners"
        )
    return QuorumConfig({}, servers, address)


def _bootstrap_server(text: str) -> Endpoint:
    if "@" in text:
        raise ConfigError(f"{BOOTSTRAP_SERVERS}: {text!r} is not host:port; ids belong only in {VOTERS}")
    return parse_endpoint(text, BOOTSTRAP_SERVERS)


def _voters(properties: BrokerProperties, node_id: int, bind: Endpoint | None) -> dict[int, Endpoint]:
    voters: dict[int, Endpoint] = {}
    for text in properties.list(VOTERS):
        number, separator, address = text.partition("@")
        if not separator or not number.isdigit():
            raise ConfigError(f"{VOTERS}: {text!r} is not id@host:port")
        if int(number) in voters:
            raise ConfigError(f"{VOTERS}: {number} is listed twice")
        voters[int(number)] = parse_endpoint(address, VOTERS)
    if bind is None or not voters:
        return voters
    if node_id not in voters:
        raise ConfigError(
            f"this node is controller {node_id}, which {VOTERS} does not name; to join a running cluster, list its "
            f"controllers in {BOOTSTRAP_SERVERS} instead"
        )
    # If the hosts differ, the ports may differ too, because of address translation.
    if bind.port and voters[node_id].host == bind.host and voters[node_id] != bind:
        raise ConfigError(f"{VOTERS}: controller {node_id} is at {voters[node_id]}, but its listener is {bind}")
    return voters
