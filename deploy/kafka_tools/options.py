"""The options that all stand-ins have, and the client settings that follow from them."""

import argparse
import logging
import sys
from collections.abc import Collection, Iterable
from importlib import import_module
from pathlib import Path
from types import ModuleType
from typing import Any, NoReturn

from blumfeld import Endpoint


class ToolError(Exception):
    """A failure whose text is for the user."""


def internal(name: str) -> ModuleType:
    """Import a module of Blumfeld, whose name has a prefix in the image, but not in a checkout."""
    return import_module(Endpoint.__module__.removesuffix("cluster.ids") + name)


class _StoreOnce(argparse.Action):
    def __call__(self, parser: Any, namespace: argparse.Namespace, values: Any, option: str | None = None) -> None:
        if self.dest in parser.given:
            raise ToolError(f"{option} is given more than once, but takes one value")
        parser.given.add(self.dest)
        setattr(namespace, self.dest, values)


class Parser(argparse.ArgumentParser):
    """Like Kafka's tools, it accepts the unique beginning of an option, one dash for two, and stray blank arguments.

    `ours` is the command that can do more.
    """

    def __init__(self, name: str, ours: str) -> None:
        self._advice = f"This image has only the common options of {name}; `blumfeld {ours} --help` has more."
        super().__init__(prog=name, epilog=self._advice)
        self.given: set[str] = set()
        self.register("action", None, _StoreOnce)

    def parse_args(self, args: Any = None, namespace: Any = None) -> Any:
        options, rest = self.parse_known_args([self._with_two_dashes(each) for each in args], namespace)
        if unknown := " ".join(rest).strip():
            self.error(f"unrecognized arguments: {unknown}")
        return options

    def _with_two_dashes(self, word: str) -> str:
        name = word.partition("=")[0]
        is_long = len(name) > 2 and any(each.startswith(f"-{name}") for each in self._option_string_actions)
        return f"-{word}" if is_long else word

    def add_connection(self, *, servers: Iterable[str] = (), file: Iterable[str] = ()) -> None:
        """`servers` and `file` are further names of the two options."""
        self.add_argument("--bootstrap-server", *servers)
        self.add_argument("--command-config", *file)

    def error(self, message: str) -> NoReturn:
        raise ToolError(f"{message}. {self._advice}")


def pairs(texts: Iterable[str], option: str) -> dict[str, str]:
    found = {}
    for text in texts:
        key, equals, value = text.partition("=")
        if not equals:
            raise ToolError(f"{option} {text} is not key=value")
        found[key.strip()] = value
    return found


def client_settings(
    options: argparse.Namespace, keys: Collection[str] = (), properties: Iterable[str] = ()
) -> dict[str, str]:
    """Return the settings for a client with these `keys`. As in Java, any other key is left out with a warning."""
    settings = {}
    if file := options.command_config:
        settings = internal("cluster.config.properties").parse_properties(Path(file).read_bytes(), file)
    settings |= pairs(properties, "the property")
    servers = options.bootstrap_server or settings.get("bootstrap.servers")
    if not servers:
        raise ToolError("--bootstrap-server must be specified")
    # Java accepts the name of a listener before each address.
    settings["bootstrap.servers"] = ",".join(each.rpartition("://")[2] for each in servers.split(","))
    keys = keys or internal("client.config").CLIENT_KEYS
    if unknown := [key for key in settings if key not in keys]:
        print(f"warning: these settings have no effect: {', '.join(unknown)}", file=sys.stderr)
    logging.basicConfig(format="warning: %(message)s")
    return {key: value for key, value in settings.items() if key in keys}
