"""Resolves paths in a properties file relative to the file's directory, so that the directory can be moved or
copied.
"""

import os
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from cluster.config.store import URL_KEY, parse_store_url

BASE: Final = "blumfeld.base.dir"
#: Keys whose values are paths or lists of paths.
PATH_KEYS: Final = ("log.dir", "log.dirs", "metadata.log.dir", "ssl.keystore.location", "ssl.truststore.location")
#: The per-listener variants of these keys.
_LISTENER_PATH_KEY: Final = re.compile(r"listener\.name\..+\.ssl\.(?:key|trust)store\.location")


def is_path(key: str) -> bool:
    """Return whether a key's value is a path or a list of paths."""
    return key in PATH_KEYS or _LISTENER_PATH_KEY.fullmatch(key) is not None


def absolute(values: Mapping[str, str], file: Path) -> dict[str, str]:
    """Resolve the paths in `file`'s settings against blumfeld.base.dir. Without that key, nothing changes."""
    if BASE not in values:
        return dict(values)
    base = os.path.join(os.path.abspath(file.parent), values[BASE])
    paths = {
        key: ",".join(os.path.normpath(os.path.join(base, path.strip())) for path in values[key].split(","))
        for key in values
        if is_path(key) and values[key]
    }
    if values.get(URL_KEY, "").startswith("."):
        paths[URL_KEY] = Path(os.path.normpath(os.path.join(base, values[URL_KEY]))).as_uri()
    return {**values, **paths}


def relative(values: Mapping[str, str], file: Path, root: Path) -> dict[str, str]:
    """Rewrite the absolute paths under `root` as relative to `file`'s directory. The inverse of `absolute`.

    The values must be valid. The URL of a directory store counts as a path.
    """
    paths = {
        key: os.path.relpath(values[key], file.parent)
        for key in values
        if is_path(key) and os.path.isabs(values[key]) and Path(values[key]).is_relative_to(root)
    }
    if values.get(URL_KEY) and Path(store := parse_store_url(values[URL_KEY]).location).is_relative_to(root):
        path = os.path.relpath(store, file.parent)
        paths[URL_KEY] = path if path.startswith(".") else f"./{path}"
    return {**values, BASE: ".", **paths} if paths else dict(values)
