"""ACLs apply on every broker once a change is acknowledged, and survive a kill of all nodes.

No client logs in: the ACLs distinguish clients by their loopback source address.
"""

import socket
from pathlib import Path

import pytest

from cluster.errors import ErrorCode
from cluster.security.acls import CLUSTER_NAME, AclOperation, AclResourceType, PatternType, Permission
from cluster.security.principals import ANONYMOUS
from cluster.wire.messages.acls import AclCreation, CreateAclsRequest, DeleteAclsFilter, DeleteAclsRequest
from cluster.wire.messages.metadata import MetadataRequest, MetadataRequestTopic
from tests.e2e.harness import Cluster, running_cluster
from tests.e2e.raw import Raw

ADMINISTRATOR, READER = "127.0.0.1", "127.0.0.2"
SETTINGS = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    # Without this, the administrator could not create the first ACLs.
    "allow.everyone.if.no.acl.found": "true",
}


def is_local(address: str) -> bool:
    try:
        socket.create_server((address, 0)).close()
    except OSError:
        return False
    return True


@pytest.mark.skipif(not is_local(READER), reason=f"{READER} is missing; on macOS: sudo ifconfig lo0 alias {READER}")
def test_acls_apply_on_every_broker_at_once_and_survive_restarts(tmp_path: Path) -> None:
    with running_cluster(tmp_path, settings=SETTINGS) as cluster:
        cluster.create_topic("orders")
        administrator = Raw(ports(cluster)[0], source=ADMINISTRATOR)
        administrators = [
            entry(ADMINISTRATOR, AclOperation.ALL, kind, name)
            for kind, name in ((AclResourceType.CLUSTER, CLUSTER_NAME), (AclResourceType.TOPIC, "*"))
        ]
        create(administrator, *administrators)
        assert readers_are_refused(cluster) == [True] * 3
        for _ in range(10):
            create(administrator, entry(READER, AclOperation.READ, AclResourceType.TOPIC, "orders"))
            assert readers_are_refused(cluster) == [False] * 3
            gone = DeleteAclsFilter(
                resource_type_filter=AclResourceType.TOPIC,
                host_filter=READER,
                pattern_type_filter=PatternType.ANY,
                operation=AclOperation.ANY,
                permission_type=Permission.ANY,
            )
            (deleted,) = administrator.ask(DeleteAclsRequest(filters=[gone]), 3).filter_results
            assert len(deleted.matching_acls) == 1
            assert readers_are_refused(cluster) == [True] * 3
        create(administrator, entry(READER, AclOperation.DESCRIBE, AclResourceType.TOPIC, "orders"))
        for node_id in (1, 2, 3):
            cluster.kill(node_id)
        cluster.start(1, 2, 3)
        assert readers_are_refused(cluster) == [False] * 3
        assert readers_are_refused(cluster, "other") == [True] * 3


def ports(cluster: Cluster) -> list[int]:
    return [int(address.rsplit(":", 1)[1]) for address in cluster.bootstrap.split(",")]


def entry(host: str, operation: AclOperation, kind: AclResourceType, name: str) -> AclCreation:
    return AclCreation(
        resource_type=kind,
        resource_name=name,
        principal=ANONYMOUS,
        host=host,
        operation=operation,
        permission_type=Permission.ALLOW,
    )


def create(administrator: Raw, *entries: AclCreation) -> None:
    results = administrator.ask(CreateAclsRequest(creations=entries), 3).results
    assert [item.error_code for item in results] == [ErrorCode.NONE] * len(entries)


def readers_are_refused(cluster: Cluster, topic: str = "orders") -> list[bool]:
    """Ask each broker once, and return whether it denies the reader."""
    request = MetadataRequest(topics=[MetadataRequestTopic(name=topic)], allow_auto_topic_creation=False)
    refused = []
    for port in ports(cluster):
        with Raw(port, source=READER) as reader:
            code = reader.ask(request, 12).topics[0].error_code
            refused.append(code == ErrorCode.TOPIC_AUTHORIZATION_FAILED)
    return refused
