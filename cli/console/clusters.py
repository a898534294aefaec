"""Reads the options that name the clusters of a console. Imported only when it runs."""

import os
import re
from collections.abc import Collection, Sequence
from pathlib import Path
from typing import Final

import click

from cli.options import read_bootstrap_servers, read_client_file, read_local_client_file
from tools.console.clusters import ShownCluster
from tools.registry_target import RegistryTarget
from tools.target import Target

_DEFAULT_NAME: Final = "default"
#: A name is part of an address.
_NAME: Final = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,39}")
_SERVERS: Final = re.compile(r"[^/]+:\d+")


def read_clusters(
    first: RegistryTarget, name: str | None, others: Sequence[tuple[str, str]], read_only: Collection[str]
) -> list[ShownCluster]:
    """Return `first`, and a cluster for each name and source in `others`. Raises click.ClickException."""
    if name is None and others:
        name = _DEFAULT_NAME
    names = [] if name is None else [name, *(each for each, _ in others)]
    for each in names:
        if not _NAME.fullmatch(each):
            rule = "up to 40 letters, digits, dots, - and _, beginning with a letter or a digit"
            raise click.UsageError(f"{each!r} cannot name a cluster -> use {rule}")
        if names.count(each) > 1:
            raise click.UsageError(f"two clusters have the name {each} -> rename one; --name names the first")
    for each in read_only:
        if each not in names:
            advice = f"use one of {', '.join(names)}" if names else "use --read-only"
            raise click.UsageError(f"--read-only-cluster: there is no cluster {each} -> {advice}")
    registries = {name or "": first} | {each: _read_source(source, first.target.timeout_ms) for each, source in others}
    return [ShownCluster(registry=it, name=each, read_only=each in read_only) for each, it in registries.items()]


def _read_source(source: str, timeout_ms: int) -> RegistryTarget:
    """No setting and no login comes from the first cluster's options or from the environment."""
    path, directory = Path(os.path.expanduser(source)), None
    if _SERVERS.fullmatch(source):
        servers, settings = source, {}
    elif not source or not path.exists():
        advice = "give HOST:PORT, a file of client settings, or the directory of a local cluster"
        raise click.BadParameter(f"there is no file {source!r} -> {advice}", param_hint="--cluster")
    elif path.is_dir():
        servers, settings, directory = read_bootstrap_servers(path), read_local_client_file(path), path.absolute()
    else:
        settings = read_client_file(path, "--cluster")
        if not (servers := settings.get("bootstrap.servers", "")):
            problem = f"{path} names no brokers -> add a line bootstrap.servers=HOST:PORT"
            raise click.BadParameter(problem, param_hint="--cluster")
    return RegistryTarget(
        target=Target(bootstrap_servers=servers, timeout_ms=timeout_ms, settings={}, file_settings=settings),
        directory=directory,
        login="",
        advice="give --cluster a properties file with schema.registry.url",
    ).with_file_settings()
