"""Paths in a file of settings that belong to the file's own folder, so that both can be moved and copied together."""

import os
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Final

BASE: Final = "blumfeld.base.dir"
#: Keys whose values are paths, or lists of them.
PATH_KEYS: Final = ("log.dir", "log.dirs", "metadata.log.dir", "ssl.keystore.location", "ssl.truststore.location")
#: The same for one listener alone.
_OF_LISTENER: Final = re.compile(r"listener\.name\..+\.ssl\.(?:key|trust)store\.location")


def is_path(key: str) -> bool:
    """Whether the value of a key is a path, or a list of them."""
    return key in PATH_KEYS or _OF_LISTENER.fullmatch(key) is not None


def absolute(values: Mapping[str, str], file: Path) -> dict[str, str]:
    """The settings that `file` holds, with paths as the base that it names wants them; as they are if it names none."""
    if BASE not in values:
        return dict(values)
    base = os.path.join(os.path.abspath(file.parent), values[BASE])
    paths = {
        key: ",".join(os.path.normpath(os.path.join(base, path.strip())) for path in values[key].split(","))
        for key in values
        if is_path(key) and values[key]
    }
    return {**values, **paths}


def relative(values: Mapping[str, str], file: Path, root: Path) -> dict[str, str]:
    """The opposite: `values` for `file`, with every path below `root` as seen from the file's folder."""
    paths = {
        key: os.path.relpath(values[key], file.parent)
        for key in values
        if is_path(key) and os.path.isabs(values[key]) and Path(values[key]).is_relative_to(root)
    }
    return {**values, BASE: ".", **paths} if paths else dict(values)
