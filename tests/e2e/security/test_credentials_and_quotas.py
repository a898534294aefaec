"""Credentials, ACLs and quotas apply on every broker once a change is acknowledged, and survive a controller failover
and a kill of all nodes.
"""

from pathlib import Path
from typing import NamedTuple

import pytest

from client.security.mechanisms import SaltedPasswords, ScramExchange
from cluster.errors import ErrorCode
from cluster.security.acls import AclOperation, AclResourceType, Permission
from cluster.security.scram import ITERATIONS_MIN, ScramMechanism, salted_password
from cluster.wire.messages.acls import AclCreation, CreateAclsRequest, DeleteAclsFilter, DeleteAclsRequest
from cluster.wire.messages.metadata import MetadataRequest, MetadataRequestTopic
from cluster.wire.messages.quotas import (
    AlterClientQuotasRequest,
    AlterQuotaEntry,
    DescribeClientQuotasRequest,
    QuotaComponent,
    QuotaEntity,
    QuotaOp,
)
from cluster.wire.messages.sasl import SaslAuthenticateRequest, SaslHandshakeRequest
from cluster.wire.messages.scram import AlterUserScramCredentialsRequest, ScramCredentialUpsertion
from tests.e2e.raw import Raw
from tests.e2e.security.secured import SecuredCluster, secured_cluster

pytestmark = pytest.mark.release


MECHANISM = ScramMechanism.SCRAM_SHA_256
#: Unauthenticated clients on the PLAINTEXT listener are super users.
LISTENERS = {"PLAINTEXT": "PLAINTEXT", "LOGIN": "SASL_PLAINTEXT"}
SETTINGS = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
    "sasl.enabled.mechanisms": MECHANISM.sasl_name,
}


class UserView(NamedTuple):
    """One broker's view of carol: whether she may see the topic (None if her login fails), and her quota."""

    sees_orders: bool | None
    quota: float | None


def test_acknowledged_changes_apply_on_every_broker_and_survive_restarts(tmp_path: Path) -> None:
    with secured_cluster(tmp_path, LISTENERS, SETTINGS) as cluster:
        cluster.create_topic("orders")
        assert user_views(cluster, "first") == {UserView(None, None)}
        set_password(cluster, "first")
        assert user_views(cluster, "first") == {UserView(False, None)}
        allow(cluster)
        assert user_views(cluster, "first") == {UserView(True, None)}
        set_quota(cluster, 1024)
        assert user_views(cluster, "first") == {UserView(True, 1024)}

        for node in cluster.local.nodes:
            cluster.kill(node.node_id)
        cluster.start(1, 2, 3)
        assert user_views(cluster, "first") == {UserView(True, 1024)}

        controller = cluster.active_controller()
        cluster.kill(controller)
        assert user_views(cluster, "first") == {UserView(True, 1024)}
        # The change succeeds once a new controller is elected.
        set_password(cluster, "second")
        assert user_views(cluster, "first") == {UserView(None, 1024)}
        forbid(cluster)
        set_quota(cluster, 2048)
        assert user_views(cluster, "second") == {UserView(False, 2048)}
        cluster.start(controller)
        assert user_views(cluster, "second") == {UserView(False, 2048)}


def user_views(cluster: SecuredCluster, password: str) -> set[UserView]:
    """Query each running node once. The set has one element if they agree."""
    return {
        UserView(sees_orders(port, password), quota(node.port))
        for node, port in zip(cluster.local.nodes, cluster.ports("LOGIN"), strict=True)
        if node.pid
    }


def sees_orders(port: int, password: str) -> bool | None:
    """Return whether carol may describe the topic, or None if she cannot log in."""
    with Raw(port) as carol:
        assert carol.ask(SaslHandshakeRequest(mechanism=MECHANISM.sasl_name), 1).error_code == ErrorCode.NONE
        exchange = ScramExchange(MECHANISM, "carol", SaltedPasswords(MECHANISM, password), "nonce")
        message: bytes | None = exchange.first
        while message is not None:
            response = carol.ask(SaslAuthenticateRequest(auth_bytes=message), 2)
            if response.error_code == ErrorCode.SASL_AUTHENTICATION_FAILED:
                return None
            message = exchange.reply(response.auth_bytes)
        request = MetadataRequest(topics=[MetadataRequestTopic(name="orders")], allow_auto_topic_creation=False)
        return carol.ask(request, 12).topics[0].error_code == ErrorCode.NONE


def quota(port: int) -> float | None:
    carol_filter = QuotaComponent(entity_type="user", match_type=0, match="carol")
    with Raw(port) as administrator:
        entries = administrator.ask(DescribeClientQuotasRequest(components=[carol_filter], strict=True), 1).entries
    return entries[0].values[0].value if entries else None


def administrator(cluster: SecuredCluster) -> Raw:
    """Connect to any running node as a super user."""
    return Raw(next(node.port for node in cluster.local.nodes if node.pid))


def set_password(cluster: SecuredCluster, password: str) -> None:
    credential = ScramCredentialUpsertion(
        name="carol",
        mechanism=MECHANISM,
        iterations=ITERATIONS_MIN,
        salt=b"salt",
        salted_password=salted_password(MECHANISM, password, b"salt", ITERATIONS_MIN),
    )
    request = AlterUserScramCredentialsRequest(deletions=[], upsertions=[credential])
    with administrator(cluster) as raw:
        assert raw.ask(request, 0).results[0].error_code == ErrorCode.NONE


def allow(cluster: SecuredCluster) -> None:
    right = AclCreation(
        resource_type=AclResourceType.TOPIC,
        resource_name="orders",
        principal="User:carol",
        host="*",
        operation=AclOperation.READ,
        permission_type=Permission.ALLOW,
    )
    with administrator(cluster) as raw:
        assert raw.ask(CreateAclsRequest(creations=[right]), 3).results[0].error_code == ErrorCode.NONE


def forbid(cluster: SecuredCluster) -> None:
    carol_filter = DeleteAclsFilter(
        resource_type_filter=AclResourceType.ANY,
        principal_filter="User:carol",
        operation=AclOperation.ANY,
        permission_type=Permission.ANY,
    )
    with administrator(cluster) as raw:
        assert len(raw.ask(DeleteAclsRequest(filters=[carol_filter]), 3).filter_results[0].matching_acls) == 1


def set_quota(cluster: SecuredCluster, bytes_per_second: float) -> None:
    change = AlterQuotaEntry(
        entity=[QuotaEntity(entity_type="user", entity_name="carol")],
        ops=[QuotaOp(key="producer_byte_rate", value=bytes_per_second, remove=False)],
    )
    with administrator(cluster) as raw:
        request = AlterClientQuotasRequest(entries=[change], validate_only=False)
        assert raw.ask(request, 1).entries[0].error_code == ErrorCode.NONE
