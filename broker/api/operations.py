"""Authorized operations as bit fields, for clients that request them (KIP-430).

Without an authorizer, every operation that applies to the resource type is authorized.
"""

from typing import Final

from broker.security.authorizer import bits_of
from cluster.security.acls import OPERATIONS, AclResourceType

#: The value of the field when the client did not request it.
OPERATIONS_NOT_REQUESTED: Final = -(1 << 31)
TOPIC_OPERATIONS: Final = bits_of(OPERATIONS[AclResourceType.TOPIC])
GROUP_OPERATIONS: Final = bits_of(OPERATIONS[AclResourceType.GROUP])
CLUSTER_OPERATIONS: Final = bits_of(OPERATIONS[AclResourceType.CLUSTER])
