"""Each request between nodes names its receiver and its cluster, because addresses change hands. No I/O.

A process refuses a request that is meant for another, and closes the connection. The caller then resolves the name
again.
"""

from typing import Final

RECEIVER_KEY: Final = "blumfeld-receiver"
CLUSTER_KEY: Final = "blumfeld-cluster"
#: Nothing shows that a connection for `ANY_RECEIVER` leads to the wrong node, so it serves only for this long.
UNNAMED_S: Final = 3.0


def receiver_headers(receiver: str, cluster_id: str) -> tuple[tuple[str, str], ...]:
    """A caller that looks for any node may look for its cluster too, and so names neither."""
    # A cluster id may have any characters, and a header may not.
    return ((RECEIVER_KEY, receiver), (CLUSTER_KEY, cluster_id.encode().hex())) if receiver else ()


def mismatch(receiver: str, cluster_header: str, own_name: str, own_cluster_id: str) -> str | None:
    """Return why a request is not for this process, or None. A process may not know its cluster yet.

    The text goes to a caller that has not logged in, so it does not say who is here.
    """
    if receiver not in ("", own_name):
        return f"this address belongs to another node than {receiver[:40]}"
    if cluster_header and own_cluster_id and cluster_header != own_cluster_id.encode().hex():
        return "this address belongs to a node of another cluster"
    return None
