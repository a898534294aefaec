"""Generated ACL entries."""

from hypothesis import strategies as st

from cluster.security.acls import Acl, AclOperation, AclResourceType, PatternType, Permission
from cluster.security.principals import ALL_USERS

TOPIC = AclResourceType.TOPIC
ALICE = "User:alice"
HOST = "10.1.2.3"


def entry(
    name: str,
    operation: AclOperation = AclOperation.READ,
    *,
    prefixed: bool = False,
    deny: bool = False,
    principal: str = ALICE,
    host: str = "*",
    kind: AclResourceType = TOPIC,
) -> Acl:
    return Acl(
        resource_type=kind,
        resource_name=name,
        pattern_type=PatternType.PREFIXED if prefixed else PatternType.LITERAL,
        principal=principal,
        host=host,
        operation=operation,
        permission=Permission.DENY if deny else Permission.ALLOW,
    )


NAMES = ("a", "ab", "abc", "b", "*")


ENTRIES = st.builds(
    entry,
    st.sampled_from(NAMES),
    st.sampled_from([operation for operation in AclOperation if operation is not AclOperation.ANY]),
    prefixed=st.booleans(),
    deny=st.booleans(),
    principal=st.sampled_from((ALICE, ALL_USERS, "User:bob")),
    host=st.sampled_from(("*", HOST, "10.0.0.0/8", "192.168.0.1")),
)
