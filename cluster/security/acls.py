"""ACLs and ACL filters. The enum values are those of the wire protocol.

Source: KIP-11, KIP-140 (ACL requests), KIP-290 (prefixed names), KIP-1276 (address ranges).
"""

from collections.abc import Mapping
from dataclasses import dataclass
from enum import IntEnum
from typing import Final, NamedTuple

from cluster.structures.value_class import value_class

#: In a literal ACL, this name matches every resource of the type.
WILDCARD: Final = "*"
#: The name of the only resource of type CLUSTER.
CLUSTER_NAME: Final = "kafka-cluster"


class AclResourceType(IntEnum):
    """The type of resource that an ACL applies to. ANY is valid only in filters."""

    ANY = 1
    TOPIC = 2
    GROUP = 3
    CLUSTER = 4
    TRANSACTIONAL_ID = 5
    DELEGATION_TOKEN = 6
    USER = 7


class PatternType(IntEnum):
    """How an ACL's resource name is matched. ANY and MATCH are valid only in filters."""

    #: Selects ACLs of any pattern type that have exactly this name.
    ANY = 1
    #: Selects all ACLs that apply to the resource with this name: literal, wildcard and prefixed.
    MATCH = 2
    LITERAL = 3
    PREFIXED = 4


class AclOperation(IntEnum):
    """An operation on a resource. ANY is valid only in filters. An ACL with ALL covers every operation."""

    ANY = 1
    ALL = 2
    READ = 3
    WRITE = 4
    CREATE = 5
    DELETE = 6
    ALTER = 7
    DESCRIBE = 8
    CLUSTER_ACTION = 9
    DESCRIBE_CONFIGS = 10
    ALTER_CONFIGS = 11
    IDEMPOTENT_WRITE = 12
    CREATE_TOKENS = 13
    DESCRIBE_TOKENS = 14
    TWO_PHASE_COMMIT = 15


#: The operations that exist for each resource type. An ACL for any other combination has no effect.
OPERATIONS: Final[Mapping[AclResourceType, frozenset[AclOperation]]] = {
    AclResourceType.TOPIC: frozenset(
        {
            AclOperation.READ,
            AclOperation.WRITE,
            AclOperation.CREATE,
            AclOperation.DELETE,
            AclOperation.ALTER,
            AclOperation.DESCRIBE,
            AclOperation.DESCRIBE_CONFIGS,
            AclOperation.ALTER_CONFIGS,
        }
    ),
    AclResourceType.GROUP: frozenset(
        {
            AclOperation.READ,
            AclOperation.DELETE,
            AclOperation.DESCRIBE,
            AclOperation.DESCRIBE_CONFIGS,
            AclOperation.ALTER_CONFIGS,
        }
    ),
    AclResourceType.CLUSTER: frozenset(
        {
            AclOperation.CREATE,
            AclOperation.ALTER,
            AclOperation.DESCRIBE,
            AclOperation.CLUSTER_ACTION,
            AclOperation.DESCRIBE_CONFIGS,
            AclOperation.ALTER_CONFIGS,
            AclOperation.IDEMPOTENT_WRITE,
        }
    ),
    AclResourceType.TRANSACTIONAL_ID: frozenset(
        {AclOperation.WRITE, AclOperation.DESCRIBE, AclOperation.TWO_PHASE_COMMIT}
    ),
    AclResourceType.DELEGATION_TOKEN: frozenset({AclOperation.DESCRIBE}),
    AclResourceType.USER: frozenset({AclOperation.CREATE_TOKENS, AclOperation.DESCRIBE_TOKENS}),
}


class Permission(IntEnum):
    """Whether an ACL allows or denies the operation. ANY is valid only in filters."""

    ANY = 1
    DENY = 2
    ALLOW = 3


@dataclass(frozen=True, slots=True, kw_only=True, order=True)
class Acl:
    """An ACL: allows or denies `operation` on the matching resources for `principal` connecting from `host`."""

    resource_type: AclResourceType
    resource_name: str
    pattern_type: PatternType
    #: A principal such as `User:alice`, or `User:*` for all users.
    principal: str
    #: An address, a range of addresses such as 10.0.0.0/8, or `*`; see `hosts`.
    host: str
    operation: AclOperation
    permission: Permission


class Access(NamedTuple):
    """An operation of a principal on one resource. Only entries for all hosts apply to an empty `host`."""

    principal: str
    host: str
    operation: AclOperation
    resource_type: AclResourceType
    resource_name: str


class AccessReason(IntEnum):
    """Why an access is allowed or denied."""

    SUPER_USER = 1
    ALLOW_ENTRY = 2
    #: No ACL matches the resource, and allow.everyone.if.no.acl.found is true.
    RESOURCE_WITHOUT_ENTRIES = 3
    DENY_ENTRY = 4
    NO_ALLOW_ENTRY = 5

    @property
    def is_allowed(self) -> bool:
        return self < AccessReason.DENY_ENTRY


@value_class(frozen=True, slots=True, kw_only=True)
class AclFilter:
    """Selects ACLs. Fields that are None or ANY match every ACL."""

    resource_type: AclResourceType = AclResourceType.ANY
    resource_name: str | None = None
    pattern_type: PatternType = PatternType.ANY
    principal: str | None = None
    host: str | None = None
    operation: AclOperation = AclOperation.ANY
    permission: Permission = Permission.ANY

    def matches(self, acl: Acl) -> bool:
        return (
            self.resource_type in (AclResourceType.ANY, acl.resource_type)
            and self._matches_name(acl)
            and self.principal in (None, acl.principal)
            and self.host in (None, acl.host)
            and self.operation in (AclOperation.ANY, acl.operation)
            and self.permission in (Permission.ANY, acl.permission)
        )

    def _matches_name(self, acl: Acl) -> bool:
        if self.pattern_type not in (PatternType.ANY, PatternType.MATCH, acl.pattern_type):
            return False
        if self.resource_name in (None, acl.resource_name):
            return True
        return self.pattern_type is PatternType.MATCH and covers(acl, self.resource_name or "")


def pattern_of(acl: Acl) -> tuple[AclResourceType, str, PatternType]:
    """Return the resource pattern of an ACL. Sorting ACLs groups them by this pattern."""
    return acl.resource_type, acl.resource_name, acl.pattern_type


def covers(acl: Acl, resource_name: str) -> bool:
    """Return whether the ACL's resource pattern matches `resource_name`."""
    if acl.pattern_type is PatternType.PREFIXED:
        return resource_name.startswith(acl.resource_name)
    return acl.resource_name in (resource_name, WILDCARD)
