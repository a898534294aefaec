"""Chooses the config file of a container's node, and names the mounted files that are not read. No I/O."""

import posixpath
from collections.abc import Iterator, Mapping
from typing import Final

from cli.container.inputs import Inputs, is_within
from cluster.config import zookeeper
from cluster.config.container import DEFAULT_SETTINGS, exposed_protocols
from cluster.config.environment import read_environment
from cluster.config.image_security import MOUNTED_CONF_DIR, mounted_config_directory
from cluster.config.properties import parse_properties
from cluster.config.values import ConfigError

_BITNAMI_FILES: Final = ("/bitnami/kafka/config/server.properties", "/opt/bitnami/kafka/config/server.properties")
#: Paths at which the Apache, Bitnami and Confluent images expect a mounted config file.
MOUNTED_FILES: Final = (
    "/mnt/shared/config/server.properties",
    "/opt/kafka/config/server.properties",
    *_BITNAMI_FILES,
    "/etc/kafka/server.properties",
    "/etc/kafka/kafka.properties",
)
#: The image ships this file with DEFAULT_SETTINGS.
OWN_FILE: Final = "/etc/blumfeld/server.properties"
#: Apache's image reads this file unless variables configure the node.
APACHE_DEFAULT_FILE: Final = "/etc/kafka/docker/server.properties"
_ALL_FILES: Final = (*MOUNTED_FILES, OWN_FILE, APACHE_DEFAULT_FILE)
#: The script kafka-server-start passes its argument in this variable.
_FILE_VARIABLE: Final = "BLUMFELD_CONFIG_FILE"


def choose_file(inputs: Inputs) -> str | None:
    """Raises ConfigError if a path that would be used cannot be read, or if several files are mounted."""
    if named := inputs.variables.get(_FILE_VARIABLE):
        if inputs.read(named) is None:
            raise ConfigError(f"{_FILE_VARIABLE} names {named}, which does not exist")
        return None if _is_shipped(inputs, named) else named
    found = [path for path in dict.fromkeys((*MOUNTED_FILES, _bitnami_file(inputs))) if inputs.read(path) is not None]
    if len(found) > 1:
        raise ConfigError(f"{' and '.join(found)} are {len(found)} config files for one node: mount only one")
    values = read_environment(inputs.variables).values
    is_configured = values.get("process.roles") or values.get(zookeeper.CONNECT)
    paths = (*found, OWN_FILE, *(() if is_configured else (APACHE_DEFAULT_FILE,)))
    # As in Apache's image, an empty file does not hide the next.
    return next((path for path in paths if (inputs.read(path) or b"").strip() and not _is_shipped(inputs, path)), None)


def _bitnami_file(inputs: Inputs) -> str:
    return f"{mounted_config_directory(inputs.variables)}/server.properties"


def unused_files(inputs: Inputs, used: str | None) -> Iterator[str]:
    """Yield a warning for each file or mount that may have been meant as the node's config."""
    instead = f"the config file is {used}" if used else f"a node's config file belongs at {MOUNTED_FILES[0]}"
    paths = [path for path in _ALL_FILES if inputs.file(path) is not None and not _is_shipped(inputs, path)]
    if (named := _bitnami_file(inputs)) not in (used, *_BITNAMI_FILES) and inputs.file(named) is None:
        yield f"{MOUNTED_CONF_DIR} is set, but {named} does not exist"
    for point in inputs.mounts:
        is_near = point in map(posixpath.dirname, _ALL_FILES) or is_within(point, "/mnt/shared")
        if posixpath.basename(point).startswith("server.prop") or (not used and (is_near or ".prop" in point)):
            paths.append(point)
    for path in dict.fromkeys(paths):
        if path != used:
            yield f"the node reads no settings from {path}: {'it is empty' if inputs.file(path) == b'' else instead}"


def check_not_weakened(inputs: Inputs, path: str | None, merged: Mapping[str, str]) -> None:
    """Raise ConfigError if variables that Bitnami's image would skip take away what its mounted file demands."""
    if path is None or path not in (*_BITNAMI_FILES, _bitnami_file(inputs)):
        return
    file = parse_properties(inputs.read(path) or b"", path)
    weakened = [key for key in merged if _is_weaker(key, file, merged[key].lower())]
    for old, new in zip(exposed_protocols(file), exposed_protocols(merged), strict=True):
        weakened += [f"listener {name}" for name in new if _is_weaker_listener(name, new[name], old)]
    if weakened:
        raise ConfigError(
            f"variables leave {weakened[0]} less protected than {path} does. Bitnami's image skips variables beside "
            "that file, but here they override it: remove them, or change the file"
        )


def _is_weaker_listener(name: str, protocol: str, of_file: Mapping[str, str]) -> bool:
    """A listener that the file lacks must be as secure as one of the file's secured listeners."""
    former = [of_file[name]] if name in of_file else [each for each in of_file.values() if each != "PLAINTEXT"]
    missing = [layer for layer in ("SSL", "SASL") if layer not in protocol]
    return bool(former) and all(any(layer in each for layer in missing) for each in former)


def _is_weaker(key: str, file: Mapping[str, str], value: str) -> bool:
    if key.endswith("ssl.client.auth"):
        return file.get(key, file.get("ssl.client.auth", "")).lower() == "required" != value
    opens_acls = (key, value) in (("authorizer.class.name", ""), ("allow.everyone.if.no.acl.found", "true"))
    return opens_acls and bool(file.get("authorizer.class.name")) and file.get(key, "").lower() != value


def _is_shipped(inputs: Inputs, path: str) -> bool:
    content = inputs.file(path) if path == OWN_FILE else None
    return isinstance(content, bytes) and parse_properties(content, path) == DEFAULT_SETTINGS
