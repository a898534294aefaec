"""Tests for administering users, ACLs and quotas."""

import pytest

from blumfeld import (
    Acl,
    AclFilter,
    AclOperation,
    AclResourceType,
    Admin,
    ClientQuota,
    KafkaError,
    NewScramCredential,
    PatternType,
    Permission,
    ScramMechanism,
)
from cluster.errors import ErrorCode
from cluster.security.scram import salted_password
from cluster.wire.messages.acls import (
    CREATE_ACLS,
    DESCRIBE_ACLS,
    AclDescription,
    CreateAclsResponse,
    DescribeAclsResource,
    DescribeAclsResponse,
)
from cluster.wire.messages.scram import ALTER_USER_SCRAM_CREDENTIALS
from tests.unit.client.admin.rig import run
from tests.unit.client.fake_cluster import FakeCluster, InjectedFault


def acl(principal: str = "User:alice", **changes: object) -> Acl:
    values = {
        "resource_type": AclResourceType.TOPIC,
        "resource_name": "orders",
        "pattern_type": PatternType.LITERAL,
        "principal": principal,
        "host": "*",
        "operation": AclOperation.READ,
        "permission": Permission.ALLOW,
    }
    return Acl(**{**values, **changes})  # type: ignore[arg-type]


def code(result: object) -> ErrorCode:
    assert isinstance(result, KafkaError)
    return result.code


def test_acls_are_created_described_and_deleted() -> None:
    async def scenario(fake: FakeCluster, admin: Admin) -> None:
        wide = acl(resource_name="ord", pattern_type=PatternType.PREFIXED, operation=AclOperation.WRITE)
        assert await admin.create_acls([acl(), wide, acl()]) == {acl(): None, wide: None}
        assert await admin.describe_acls() == sorted([acl(), wide])
        assert await admin.describe_acls(AclFilter(resource_name="orders")) == [acl()]
        matching = AclFilter(resource_name="orders", pattern_type=PatternType.MATCH)
        nobody = AclFilter(principal="User:bob")
        assert await admin.delete_acls([matching, nobody]) == {matching: sorted([acl(), wide]), nobody: []}
        assert await admin.describe_acls() == []
        assert await admin.create_acls([]) == await admin.delete_acls([]) == {}

    run(scenario)


def test_errors_are_reported_per_acl() -> None:
    async def scenario(fake: FakeCluster, admin: Admin) -> None:
        results = await admin.create_acls([acl(), acl("Group:all")])
        assert results[acl()] is None
        assert code(results[acl("Group:all")]) is ErrorCode.INVALID_REQUEST
        fake.rights.has_authorizer = False
        with pytest.raises(KafkaError, match="the cluster has no authorizer"):
            await admin.describe_acls()
        fake.script(CREATE_ACLS, lambda broker, request: CreateAclsResponse())
        with pytest.raises(KafkaError, match="the broker returned 0 of 1 results"):
            await admin.create_acls([acl()])

    run(scenario)


def test_an_unparseable_acl_is_not_silently_omitted() -> None:
    """Omitting the ACL could make the caller conclude that nothing is denied."""

    async def scenario(fake: FakeCluster, admin: Admin) -> None:
        reported = AclDescription(principal="User:alice", host="*", operation=99, permission_type=2)
        resource = DescribeAclsResource(resource_type=2, resource_name="orders", pattern_type=3, acls=[reported])
        fake.script(DESCRIBE_ACLS, lambda broker, request: DescribeAclsResponse(resources=[resource]))
        with pytest.raises(KafkaError, match="an entry for User:alice that this client cannot read"):
            await admin.describe_acls()

    run(scenario)


def test_a_password_is_hashed_before_it_is_sent() -> None:
    async def scenario(fake: FakeCluster, admin: Admin) -> None:
        new = NewScramCredential(user="alice", password="s3cret", iterations=8192)
        assert "s3cret" not in repr(new)
        assert await admin.alter_user_scram_credentials([new]) == {"alice": None}
        iterations, salt, salted = fake.rights.users["alice", ScramMechanism.SCRAM_SHA_512]
        assert (iterations, salted) == (8192, salted_password(ScramMechanism.SCRAM_SHA_512, "s3cret", salt, 8192))
        await admin.alter_user_scram_credentials([new])
        assert fake.rights.users["alice", ScramMechanism.SCRAM_SHA_512][1] != salt, "two are never salted alike"

    run(scenario)


def test_users_are_described_and_deleted() -> None:
    async def scenario(fake: FakeCluster, admin: Admin) -> None:
        sha_256 = ScramMechanism.SCRAM_SHA_256
        await admin.alter_user_scram_credentials(
            [
                NewScramCredential(user="alice", password="a", mechanism=sha_256),
                NewScramCredential(user="bob", password="b"),
            ]
        )
        found = await admin.describe_user_scram_credentials()
        assert {user: [info.mechanism for info in infos] for user, infos in found.items()} == {  # type: ignore[union-attr]
            "alice": [sha_256],
            "bob": [ScramMechanism.SCRAM_SHA_512],
        }
        assert await admin.describe_user_scram_credentials([]) == {}
        some = await admin.describe_user_scram_credentials(["bob", "eve"])
        assert code(some["eve"]) is ErrorCode.RESOURCE_NOT_FOUND
        results = await admin.alter_user_scram_credentials(deleted=[("alice", sha_256), ("eve", sha_256)])
        assert results["alice"] is None
        assert code(results["eve"]) is ErrorCode.RESOURCE_NOT_FOUND
        assert set(await admin.describe_user_scram_credentials()) == {"bob"}

    run(scenario)


def test_quotas_are_set_described_and_removed() -> None:
    async def scenario(fake: FakeCluster, admin: Admin) -> None:
        await admin.alter_client_quotas({"user": "alice"}, {"producer_byte_rate": 1000, "consumer_byte_rate": 5})
        await admin.alter_client_quotas({"client-id": None, "user": "alice"}, {"request_percentage": 0.5})
        await admin.alter_client_quotas({"user": None}, {"producer_byte_rate": 10})
        await admin.alter_client_quotas({"user": None}, {"producer_byte_rate": 0}, validate_only=True)
        await admin.alter_client_quotas({"user": "alice"}, {"consumer_byte_rate": None})
        alone = ClientQuota(entity={"user": "alice"}, limits={"producer_byte_rate": 1000})
        both = ClientQuota(entity={"user": "alice", "client-id": None}, limits={"request_percentage": 0.5})
        default = ClientQuota(entity={"user": None}, limits={"producer_byte_rate": 10})
        assert await admin.describe_client_quotas() == [default, alone, both]
        assert list(both.entity) == list((await admin.describe_client_quotas())[2].entity)
        assert await admin.describe_client_quotas({"user": "alice"}) == [alone, both]
        assert await admin.describe_client_quotas({"user": "alice"}, strict=True) == [alone]
        assert await admin.describe_client_quotas(kinds=["client-id"]) == [both]
        with pytest.raises(KafkaError, match="INVALID_REQUEST user alice, client-id"):
            await admin.alter_client_quotas({"user": "alice", "client-id": None}, {"bytes": 1})

    run(scenario)


def test_a_request_with_a_lost_response_is_retried() -> None:
    async def scenario(fake: FakeCluster, admin: Admin) -> None:
        fake.script(ALTER_USER_SCRAM_CREDENTIALS, InjectedFault.CLOSE_AFTER)
        await admin.alter_user_scram_credentials([NewScramCredential(user="alice", password="a")])
        assert len(fake.requests_of(ALTER_USER_SCRAM_CREDENTIALS)) == 2

    run(scenario)
