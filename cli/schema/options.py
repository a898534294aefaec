"""The options with which a command finds its schema registry."""

import os
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, TypeVar

import click

from cli.changes import may_change, refuse_or_warn
from cli.failures import usage_errors
from cli.options import cluster_id_of, is_on_command_line
from client.client_file import AUTHORITY_VARIABLE, CLIENT_FILE_VARIABLE, REGISTRY_URL, SERVERS_VARIABLE, URL_VARIABLE
from cluster.config.values import ConfigError
from tools.local_cluster import DIRECTORY_VARIABLE, IS_DEFAULT_KEY, LOCAL_DIRECTORY_KEY
from tools.registry_target import RegistryTarget
from tools.target import Target, share_a_server

F = TypeVar("F", bound=Callable[..., Any])


def registry_options(command: F) -> F:
    """Decorate a command, below `target_options`. It receives `registry`, which holds the `target`."""

    def with_registry(*, target: Target, registry_url: str | None, registry_ca: Path | None, **kwargs: Any) -> Any:
        registry = _chosen_registry(target, registry_url, registry_ca)
        return command(registry=registry, **kwargs)

    with_registry.__name__, with_registry.__doc__ = command.__name__, command.__doc__
    click.option(
        "--registry-ca",
        type=click.Path(path_type=Path),
        metavar="FILE",
        help="The CA of the registry's certificate, as a PEM file.",
    )(with_registry)
    click.option(
        "--registry",
        "registry_url",
        metavar="URL",
        help=f"The schema registry.  [default: that of --dir or -F, else {URL_VARIABLE}, else the local cluster's]",
    )(with_registry)
    return with_registry  # type: ignore[return-value]


def _chosen_registry(target: Target, url: str | None, authority_file: Path | None) -> RegistryTarget:
    """Raises click.ClickException."""
    context = click.get_current_context()
    directory, named_directory = context.meta.get(LOCAL_DIRECTORY_KEY), context.params.get("directory")
    in_file, in_variable = target.file_settings.get(REGISTRY_URL), os.environ.get(URL_VARIABLE)
    uses_file = bool(in_file) and (url == in_file if url else not named_directory)
    from_environment = None if url or named_directory or uses_file else in_variable
    of_secured_run: Mapping[str, str] = os.environ if CLIENT_FILE_VARIABLE in os.environ else {}
    if from_environment and authority_file is None and (authority := of_secured_run.get(AUTHORITY_VARIABLE)):
        authority_file = Path(authority)
    # Under `blumfeld run --secure`, --dir selects the administrator instead of the user in the environment.
    is_of_run = str(named_directory) == of_secured_run.get(DIRECTORY_VARIABLE)
    overrules_variable = uses_file and not url and in_variable not in (None, "", in_file)
    registry = RegistryTarget(
        target=target,
        directory=directory and directory.absolute(),
        url=url or from_environment,
        is_from_environment=bool(from_environment),
        is_default=IS_DEFAULT_KEY in context.meta and not (url or from_environment or uses_file),
        authority_file=authority_file,
        login="" if overrules_variable or (is_of_run and not url) else None,
    )
    # The file's login is for the file's registry.
    if uses_file or not in_file:
        registry = registry.with_file_settings()
    if overrules_variable:
        conflict = f"{context.params['settings_file']} and {URL_VARIABLE} name different schema registries"
        refuse_or_warn(conflict, "unset the variable to use the file's registry, or choose one with --registry")
    if context.parent is not None and context.parent.command.name == "schema":
        check_cluster_of(registry)
    return registry


def check_cluster_of(registry: RegistryTarget) -> None:
    """Refuse to change the registry of a file or a variable if other brokers are named. Raises click.UsageError."""
    target, context = registry.target, click.get_current_context()
    if registry.url is None or context.params["registry_url"]:
        return
    in_file = target.file_settings.get("bootstrap.servers", "") if context.params["settings_file"] else ""
    if not (may_change(context) and (in_file or is_on_command_line(context))):
        return
    source, servers = context.params["settings_file"], in_file
    if registry.is_from_environment:
        source, servers = URL_VARIABLE, os.environ.get(SERVERS_VARIABLE, "")
    elif not in_file:
        return
    if share_a_server(servers, target.bootstrap_servers):
        return
    with usage_errors(ConfigError):
        cluster_id = registry.cluster_id()
    if cluster_id is None or cluster_id != cluster_id_of(target):
        conflict = f"the registry in {source} is not known to be that of {target.bootstrap_servers}"
        refuse_or_warn(conflict, "name the registry with --registry")
