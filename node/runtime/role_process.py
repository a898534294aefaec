"""Starts a role as a new program, for systems whose libraries are unsafe in a forked process.

On macOS, name lookups and the proxy settings use system frameworks that may crash after a fork. A role's process there
replaces itself with this module, at the price of importing everything again.
"""

import importlib
import json
import os
import signal
import sys
from collections.abc import Mapping
from typing import Final, NoReturn

from cluster.config.node import NodeConfig, node_config
from cluster.config.properties import BrokerProperties
from cluster.seams import Net
from cluster.structures.value_class import value_class
from node.runtime.processes import end_with_parent, prepare_to_fork

IS_FORK_UNSAFE = sys.platform == "darwin"
#: The settings may hold secrets, so they are not passed on the command line.
_VARIABLE: Final = "_BLUMFELD_ROLE"


@value_class(frozen=True, slots=True)
class NamedNetWrapper:
    """Wraps a role's network with `module.function(*arguments, net)`. Unlike a closure, it survives `exec`."""

    module: str
    function: str
    arguments: tuple[str | int, ...]

    def __call__(self, net: Net) -> Net:
        wrapped: Net = getattr(importlib.import_module(self.module), self.function)(*self.arguments, net)
        return wrapped


def exec_role(
    role: str,
    values: Mapping[str, str],
    wrap_net: NamedNetWrapper | None,
    channels: Mapping[str, tuple[int, int]],
    directories: Mapping[int, str],
    config: NodeConfig,
) -> NoReturn:
    """Replace this child of the supervisor with `role`. It keeps the descriptors of the `channels`."""
    for descriptor in (each for ends in channels.values() for each in ends):
        os.set_inheritable(descriptor, True)
    # The supervisor stops the roles in order, also while they are still importing.
    for number in (signal.SIGINT, signal.SIGHUP):
        signal.signal(number, signal.SIG_IGN)
    wrapper = wrap_net and (wrap_net.module, wrap_net.function, wrap_net.arguments)
    start = json.dumps([os.getppid(), role, dict(values), wrapper, channels, list(directories.items())])
    command = [sys.executable, "-P", "-m", __name__, f"{role}-{config.node_id}"]
    os.execve(sys.executable, command, {**os.environ, _VARIABLE: start})


def _main() -> int:
    parent, role, values, wrapper, descriptors, directories = json.loads(os.environ.pop(_VARIABLE))
    end_with_parent(parent, signal.SIGKILL)
    from node.monitoring.channel import Channel
    from node.runtime.roles import run_child

    prepare_to_fork()
    config = node_config(BrokerProperties.of(values))
    channels = {name: Channel(ends) for name, ends in descriptors.items()}
    return run_child(role, config, wrapper and NamedNetWrapper(*wrapper), channels, dict(directories))


if __name__ == "__main__":
    # Like a forked role, do not wait for the threads of libraries.
    os._exit(_main())
