"""The APIs for users, ACLs and quotas, tested against the real controller logic."""

import pytest

from broker.api.guards.access import AccessControl
from broker.api.security.acls import AclsApi
from broker.api.security.quotas import QuotasApi
from broker.api.security.scram_credentials import ScramCredentialsApi
from broker.requests.responses import RequestContext
from broker.security.audit_log import AuditLog
from broker.security.authorizer import AccessRules
from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.results import CommandFailed, Outcomes
from cluster.security.scram import ScramMechanism, credential, salted_password
from cluster.wire.messages.acls import (
    AclCreation,
    CreateAclsRequest,
    DeleteAclsFilter,
    DeleteAclsRequest,
    DescribeAclsRequest,
)
from cluster.wire.messages.quotas import (
    AlterClientQuotasRequest,
    AlterQuotaEntry,
    DescribeClientQuotasRequest,
    QuotaComponent,
    QuotaEntity,
    QuotaOp,
)
from cluster.wire.messages.scram import (
    AlterUserScramCredentialsRequest,
    DescribeUserScramCredentialsRequest,
    ScramCredentialDeletion,
    ScramCredentialUpsertion,
    UserName,
)
from tests.fakes.clocks import ManualClock
from tests.unit.broker.api.rig import Broker
from tests.unit.broker.network.wire_rig import on_loop
from tests.unit.controller.world import World

CONTEXT = RequestContext(1, "test", "PLAINTEXT", "10.0.0.9:5000")


class ImmediateController:
    """A controller that applies commands immediately."""

    def __init__(self) -> None:
        self.world = World()
        self.broker_epoch = 1

    @property
    def image(self):
        return self.world.image

    async def submit(self, command, timeout_ms, *, wait_applied=False):
        result = self.world.run(command)
        if isinstance(result, CommandFailed):
            raise KafkaError(result.error_code, result.message)
        return result


@on_loop
async def test_an_invalid_cidr_range_is_rejected_and_a_host_name_is_kept_as_in_kafka() -> None:
    """KIP-1276. A deny ACL with an invalid range would match no client."""
    api = AclsApi(controller=ImmediateController(), access=_access())
    creations = [_creation(host=host) for host in ("10.0.0.0/33", "10.0.0.0/8", "::1", "host-1")]
    results = (await api.create_acls(CreateAclsRequest(creations=creations), CONTEXT)).results
    assert [item.error_code for item in results] == [ErrorCode.INVALID_REQUEST, 0, 0, 0]
    assert "10.0.0.0/8" in results[0].error_message


def _access():
    return AccessControl(
        rules=AccessRules(), audit_log=AuditLog(ManualClock()), creates_topics=True, deletes_topics=True
    )


def _creation(**changes) -> AclCreation:
    """Return an ACL that allows alice to read the topic orders, with `changes` applied."""
    usual = {"resource_type": 2, "resource_name": "orders", "principal": "User:alice", "host": "*"}
    return AclCreation(**{**usual, "operation": 3, "permission_type": 3, **changes})


@on_loop
async def test_acls_are_created_described_by_resource_and_deleted():
    api = AclsApi(controller=ImmediateController(), access=_access())
    creations = [_creation(), _creation(operation=4), _creation(resource_type=99), _creation(resource_name="")]
    creations.append(_creation(host="10.0.0.0/33"))
    created = await api.create_acls(CreateAclsRequest(creations=creations), CONTEXT)
    assert [item.error_code for item in created.results] == [0, 0, *[ErrorCode.INVALID_REQUEST] * 3]
    assert "not a valid address range" in created.results[4].error_message
    everything = {"resource_type_filter": 1, "pattern_type_filter": 1, "operation": 1, "permission_type": 1}
    described = api.describe_acls(DescribeAclsRequest(**everything), CONTEXT)
    assert [(item.resource_name, [acl.operation for acl in item.acls]) for item in described.resources] == [
        ("orders", [3, 4])
    ]
    filters = [DeleteAclsFilter(**{**everything, "operation": operation}) for operation in (4, 77, 5)]
    deleted = await api.delete_acls(DeleteAclsRequest(filters=filters), CONTEXT)
    assert [(item.error_code, len(item.matching_acls)) for item in deleted.filter_results] == [
        (0, 1),
        (ErrorCode.INVALID_REQUEST, 0),
        (0, 0),
    ]
    unknown = api.describe_acls(DescribeAclsRequest(**{**everything, "operation": 0}), CONTEXT)
    assert unknown.error_code == ErrorCode.INVALID_REQUEST


@on_loop
async def test_acl_requests_are_rejected_without_an_authorizer():
    """Otherwise an operator would assume that a created ACL is enforced."""
    api = AclsApi(controller=ImmediateController(), access=None)
    described = api.describe_acls(DescribeAclsRequest(), CONTEXT)
    created = await api.create_acls(CreateAclsRequest(creations=[_creation(), _creation()]), CONTEXT)
    deleted = await api.delete_acls(DeleteAclsRequest(filters=[DeleteAclsFilter()]), CONTEXT)
    assert described.error_code == ErrorCode.SECURITY_DISABLED
    assert "no authorizer" in described.error_message
    assert [item.error_code for item in created.results] == [ErrorCode.SECURITY_DISABLED] * 2
    assert [item.error_code for item in deleted.filter_results] == [ErrorCode.SECURITY_DISABLED]


@on_loop
async def test_stored_scram_credentials_are_derived_on_the_broker():
    controller = ImmediateController()
    api = ScramCredentialsApi(controller=controller)
    sha = ScramMechanism.SCRAM_SHA_512
    salted = salted_password(sha, "secret", b"salt", 4096)
    insert = ScramCredentialUpsertion(name="alice", mechanism=2, iterations=4096, salt=b"salt", salted_password=salted)
    unknown = ScramCredentialDeletion(name="bob", mechanism=7)
    request = AlterUserScramCredentialsRequest(deletions=[unknown], upsertions=[insert])
    altered = await api.alter_credentials(request, CONTEXT)
    assert [(item.user, item.error_code) for item in altered.results] == [
        ("bob", ErrorCode.UNSUPPORTED_SASL_MECHANISM),
        ("alice", 0),
    ]
    assert controller.image.scram_credentials == {("alice", sha): credential(sha, salted, b"salt", 4096)}
    requested = [UserName(name=name) for name in ("alice", "bob", "carol", "carol")]
    for users in (None, requested):
        described = api.describe_credentials(DescribeUserScramCredentialsRequest(users=users), CONTEXT)
        assert [info.iterations for info in described.results[0].credential_infos] == [4096]
    assert [item.error_code for item in described.results] == [
        0,
        ErrorCode.RESOURCE_NOT_FOUND,
        ErrorCode.DUPLICATE_RESOURCE,
    ]


ALICE, EVERY_USER, CLIENT, ADDRESS = (
    QuotaEntity(entity_type="user", entity_name="alice"),
    QuotaEntity(entity_type="user", entity_name=None),
    QuotaEntity(entity_type="client-id", entity_name="c"),
    QuotaEntity(entity_type="ip", entity_name="10.0.0.1"),
)


@on_loop
async def test_quotas_are_filtered_by_entity():
    api = QuotasApi(controller=ImmediateController())
    limit = [QuotaOp(key="producer_byte_rate", value=1000.0)]
    connections = [QuotaOp(key="connection_creation_rate", value=5.0)]
    entries = [
        AlterQuotaEntry(entity=[ALICE], ops=limit),
        AlterQuotaEntry(entity=[EVERY_USER], ops=limit),
        AlterQuotaEntry(entity=[ALICE, CLIENT], ops=limit),
        AlterQuotaEntry(entity=[ADDRESS], ops=connections),
        AlterQuotaEntry(entity=[ADDRESS, ALICE], ops=connections),
    ]
    altered = await api.alter_client_quotas(AlterClientQuotasRequest(entries=entries), CONTEXT)
    assert [item.error_code for item in altered.entries] == [0, 0, 0, 0, ErrorCode.INVALID_REQUEST]

    def found(*components: QuotaComponent, strict: bool = False) -> list[tuple[str | None, ...]]:
        request = DescribeClientQuotasRequest(components=components, strict=strict)
        described = api.describe_client_quotas(request, CONTEXT).entries
        return [tuple(part.entity_name for part in entry.entity) for entry in described]

    alice = QuotaComponent(entity_type="user", match_type=0, match="alice")
    anybody = QuotaComponent(entity_type="user", match_type=2)
    assert found() == [("c", "alice"), ("10.0.0.1",), (None,), ("alice",)]
    assert found(strict=True) == []
    assert found(alice) == [("c", "alice"), ("alice",)]
    assert found(alice, strict=True) == [("alice",)]
    assert found(anybody, strict=True) == [(None,), ("alice",)]
    assert found(QuotaComponent(entity_type="user", match_type=1)) == [(None,)]
    assert found(anybody, QuotaComponent(entity_type="client-id", match_type=2)) == [("c", "alice")]


@pytest.mark.parametrize(
    ("components", "code"),
    [
        ([("dog", 2, None)], ErrorCode.UNSUPPORTED_VERSION),
        ([("", 2, None)], ErrorCode.INVALID_REQUEST),
        ([("user", 9, None)], ErrorCode.INVALID_REQUEST),
        ([("user", 0, None)], ErrorCode.INVALID_REQUEST),
        ([("user", 1, "alice")], ErrorCode.INVALID_REQUEST),
        ([("user", 2, None), ("user", 2, None)], ErrorCode.INVALID_REQUEST),
        ([("user", 2, None), ("ip", 2, None)], ErrorCode.INVALID_REQUEST),
    ],
)
def test_an_invalid_quota_filter_is_rejected(components, code):
    request = DescribeClientQuotasRequest(
        components=[QuotaComponent(entity_type=kind, match_type=how, match=name) for kind, how, name in components]
    )
    response = QuotasApi(controller=ImmediateController()).describe_client_quotas(request, CONTEXT)
    assert (response.error_code, response.entries) == (code, None)


@on_loop
async def test_an_empty_user_name_is_unacceptable_however_often_it_occurs(tmp_path):
    broker = Broker(tmp_path)
    broker.controller.script = [Outcomes(items=())]
    request = AlterUserScramCredentialsRequest(deletions=[ScramCredentialDeletion(name="", mechanism=1)] * 2)
    (result,) = (await broker.await_answer(request, 0)).results
    assert result.error_code == ErrorCode.UNACCEPTABLE_CREDENTIAL
