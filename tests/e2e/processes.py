"""The processes of a node, seen from outside."""

import re
from contextlib import suppress

import psutil

_ROLE = re.compile(r"(broker|controller|monitor)-[0-9]+")


def roles(node_pid: int) -> dict[str, int]:
    """Return name -> pid for a node's child processes, such as broker-1."""
    found = {}
    for child in psutil.Process(node_pid).children():
        with suppress(psutil.NoSuchProcess):
            # A role is named by its process name on Linux, and by an argument on macOS.
            if is_running(child.pid) and (name := _ROLE.search(" ".join([child.name(), *child.cmdline()[-1:]]))):
                found[name.group()] = child.pid
    return found


def is_running(pid: int) -> bool:
    """Return whether the process exists and is not a zombie."""
    try:
        return psutil.Process(pid).status() != psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return False


def resident_bytes(pid: int) -> int:
    return psutil.Process(pid).memory_info().rss


def command_line(pid: int) -> str:
    return " ".join(psutil.Process(pid).cmdline())


def is_connected(pid: int, port: int) -> bool:
    """Return whether the process has a TCP connection to that port."""
    try:
        return any(each.raddr and each.raddr.port == port for each in psutil.Process(pid).net_connections("tcp"))
    except psutil.NoSuchProcess:
        return False
