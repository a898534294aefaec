"""All that a container was given: variables, files and mounts. No I/O."""

import posixpath
import re
from collections.abc import Callable, Mapping, Sequence
from typing import Final, NamedTuple

from cluster.config.values import ConfigError

#: The sources of the volumes that end with their container: anonymous ones, and those of type emptyDir.
_UNNAMED_SOURCE: Final = re.compile(r"(?:^|/volumes)/[0-9a-f]{64}(?:/_data)?$|/kubernetes\.io~empty-dir/")


class Mount(NamedTuple):
    #: Whether a container that is made anew gets the same files.
    is_lasting: bool = True
    is_writable: bool = True


class Unreadable(NamedTuple):
    """A path that may exist, but has no content to read."""

    reason: str


DIRECTORY: Final = Unreadable("it is a directory, which Docker creates if the path on the host does not exist")


class Inputs(NamedTuple):
    variables: Mapping[str, str]
    #: Returns the content of a path, or None only if there is no such file.
    file: Callable[[str], bytes | Unreadable | None]
    #: By mount point.
    mounts: Mapping[str, Mount]
    hostname: str
    #: Returns whether the container's service has one of ZooKeeper's usual names. That can take seconds.
    is_named_zookeeper: Callable[[], bool] = lambda: False
    #: Returns a path as an absolute one without symbolic links.
    real_path: Callable[[str], str] = posixpath.normpath
    #: Returns the paths of the directories in a directory, or none if it cannot be listed.
    subdirectories: Callable[[str], Sequence[str]] = lambda _: ()

    def read(self, path: str) -> bytes | None:
        """Return None if there is no such file. Raises ConfigError if the path cannot be read for another reason."""
        if isinstance(content := self.file(path), Unreadable):
            raise ConfigError(f"{path} cannot be read: {content.reason}; correct or remove its mount")
        return content

    def is_ephemeral(self, path: str) -> bool:
        """Return whether `path` is known to end with this container."""
        point = self.mount_point(path)
        return point is not None and not self.mounts[point].is_lasting

    def mount_point(self, path: str) -> str | None:
        """Return the innermost mount that has `path`, or None if the mounts are unknown."""
        path = self.real_path(path)
        return max((each for each in self.mounts if is_within(path, each)), key=len, default=None)


def is_within(path: str, directory: str) -> bool:
    return f"{path}/".startswith(f"{directory.rstrip('/')}/")


def parse_mounts(mountinfo: str) -> dict[str, Mount]:
    """Parse the format of /proc/self/mountinfo. A mount of an unknown kind counts as lasting."""
    mounts = {}
    for line in filter(None, mountinfo.split("\n")):
        fields, _, file_system = line.partition(" - ")
        source, point, options = fields.split(" ")[3:6]
        point = re.sub(r"\\([0-7]{3})", lambda match: chr(int(match[1], 8)), point)
        is_own = point == "/" or (source == "/" and file_system.startswith("tmpfs ")) or _UNNAMED_SOURCE.search(source)
        mounts[point] = Mount(is_lasting=not is_own, is_writable="ro" not in options.split(","))
    return mounts
