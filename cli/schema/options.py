"""The options with which a command finds its schema registry."""

import os
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, TypeVar

import click

from tools.local_cluster import CLIENT_FILE_VARIABLE, DIRECTORY_VARIABLE, IS_DEFAULT_KEY, LOCAL_DIRECTORY_KEY
from tools.registry_target import AUTHORITY_VARIABLE, URL_VARIABLE, RegistryTarget
from tools.target import Target

F = TypeVar("F", bound=Callable[..., Any])


def registry_options(command: F) -> F:
    """Decorate a command, below `target_options`. It receives `registry`, which holds the `target`."""

    def with_registry(*, target: Target, registry_url: str | None, registry_ca: Path | None, **kwargs: Any) -> Any:
        context = click.get_current_context()
        directory = context.meta.get(LOCAL_DIRECTORY_KEY)
        from_environment = None if registry_url or context.params.get("directory") else os.environ.get(URL_VARIABLE)
        of_secured_run: Mapping[str, str] = os.environ if CLIENT_FILE_VARIABLE in os.environ else {}
        if from_environment and registry_ca is None and (authority := of_secured_run.get(AUTHORITY_VARIABLE)):
            registry_ca = Path(authority)
        # Under `blumfeld run --secure`, --dir selects the administrator instead of the user in the environment.
        is_of_run = str(context.params.get("directory")) == of_secured_run.get(DIRECTORY_VARIABLE)
        registry = RegistryTarget(
            target=target,
            directory=directory and directory.absolute(),
            url=registry_url or from_environment,
            is_from_environment=bool(from_environment),
            is_default=IS_DEFAULT_KEY in context.meta and not (registry_url or from_environment),
            authority_file=registry_ca,
            login="" if is_of_run and not registry_url else None,
        )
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
        help=f"The schema registry.  [env: {URL_VARIABLE}; default: that of the local cluster]",
    )(with_registry)
    return with_registry  # type: ignore[return-value]
