"""The start of the commands that serve HTTP: `registry` and `rest-proxy`."""

import socket

import click

from node.runtime.logs import set_up_logging
from node.runtime.processes import raise_open_file_limit
from testkit.local.on_demand import listen


def open_listener(host: str, port: int, descriptor: int | None) -> socket.socket:
    """`descriptor` is a listening socket that `up` has passed on."""
    return listen(host, port, port) if descriptor is None else socket.socket(fileno=descriptor)


def announce(title: str, log_name: str, host: str, listener: socket.socket, *, has_tls: bool) -> None:
    """Print the server's URL, and prepare the process for serving."""
    address = f"{f'[{host}]' if ':' in host else host}:{listener.getsockname()[1]}"
    click.echo(f"{title}: {'https' if has_tls else 'http'}://{address}")
    set_up_logging(log_name)
    raise_open_file_limit()
