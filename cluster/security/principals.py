"""Principals: a type and a name, such as `User:alice`. Source: KafkaPrincipal.

Clients have principals of type User. Cluster nodes have principals of type Node, use their own connections, and are
exempt from ACLs. A client can never get a Node principal.
"""

from typing import Final

USER: Final = "User"
#: The wildcard principal of an ACL, which matches all users.
ALL_USERS: Final = "User:*"
#: The principal of an unauthenticated client.
ANONYMOUS: Final = "User:ANONYMOUS"
_NODE: Final = "Node:"


def user(name: str) -> str:
    """Return the principal of the user `name`."""
    return f"{USER}:{name}"


def name_of(principal: str) -> str:
    """Return the name part of a principal. A user name may itself contain colons."""
    return principal.partition(":")[2]


def node(role: str) -> str:
    """Return the principal of a node process, such as `broker-2`."""
    return f"{_NODE}{role}"


def is_node(principal: str) -> bool:
    return principal.startswith(_NODE)
