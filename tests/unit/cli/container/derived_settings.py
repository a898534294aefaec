"""Derives a node's settings from a container's environment."""

from cli.container.inputs import DIRECTORY, Inputs, Mount
from cli.container.node_settings import derive_settings

OWN = "/var/lib/blumfeld"
MAP = "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP"


def derive(variables=(), volumes=(), files=(), data=(), owner=1):
    """`data` lists the directories in which the node `owner` has run."""
    content = (
        dict.fromkeys(volumes, DIRECTORY) | {f"{each}/meta.properties": meta(owner) for each in data} | dict(files)
    )
    mounts = dict.fromkeys(("/", OWN), Mount(is_lasting=False)) | dict.fromkeys((*volumes, *dict(files)), Mount())

    def subdirectories(path):
        return [each for each in data if each.rpartition("/")[0] == path]

    return derive_settings(Inputs(dict(variables), content.get, mounts, "c0ffee", subdirectories=subdirectories))


def meta(node_id):
    return f"version=1\ncluster.id=blumfeld\nnode.id={node_id}\ndirectory.id={'B' * 21}A\n".encode()


def said(settings):
    return "\n".join(settings.node.warnings)
