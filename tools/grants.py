"""What each kind of grant allows. Declared services, test users, `acl add` and the console all use this table."""

from collections.abc import Mapping
from typing import Final, NamedTuple

from cluster.security.acls import AclOperation, AclResourceType


class GrantKind(NamedTuple):
    resource_type: AclResourceType
    operations: tuple[AclOperation, ...]


#: By the name that `create_user` and a declared service have for the grant. Source: Kafka's AclCommand.
GRANTS: Final[Mapping[str, GrantKind]] = {
    "write": GrantKind(AclResourceType.TOPIC, (AclOperation.WRITE, AclOperation.DESCRIBE, AclOperation.CREATE)),
    "read": GrantKind(AclResourceType.TOPIC, (AclOperation.READ, AclOperation.DESCRIBE)),
    "groups": GrantKind(AclResourceType.GROUP, (AclOperation.READ,)),
    "transactional_ids": GrantKind(AclResourceType.TRANSACTIONAL_ID, (AclOperation.WRITE, AclOperation.DESCRIBE)),
}
