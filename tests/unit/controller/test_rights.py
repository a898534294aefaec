"""ACLs, user credentials and quotas: validation, storage and compatibility with earlier releases."""

from dataclasses import replace

import pytest

from cluster.errors import ErrorCode
from cluster.metadata.commands import (
    AlterClientQuotas,
    AlterScramCredentials,
    Bootstrap,
    CommandEnvelope,
    CreateAcls,
    DeleteAcls,
    QuotaChange,
    QuotaChanges,
    UserCredential,
)
from cluster.metadata.results import CommandFailed
from cluster.metadata.serde import codec
from cluster.metadata.snapshot import MetadataSnapshot, image_of, snapshot_of
from cluster.security.acls import Acl, AclFilter, AclOperation, AclResourceType, PatternType, Permission
from cluster.security.quotas import QuotaEntity, QuotaPart
from cluster.security.scram import ScramMechanism, credential, salted_password
from controller.machine import ControllerMachine
from tests.unit.controller.world import Recorder, World, registration

READ = Acl(
    resource_type=AclResourceType.TOPIC,
    resource_name="orders",
    pattern_type=PatternType.LITERAL,
    principal="User:alice",
    host="*",
    operation=AclOperation.READ,
    permission=Permission.ALLOW,
)
SHA_256, SHA_512 = ScramMechanism
SECRET = credential(SHA_256, salted_password(SHA_256, "secret", b"salt", 4096), b"salt", 4096)


def _codes(result) -> list[ErrorCode]:
    return [item.error_code for item in result.items]


def _quota(*changes: tuple[str, float | None], **names: str) -> QuotaChanges:
    parts = tuple(QuotaPart(kind=kind.replace("_", "-"), name=name) for kind, name in sorted(names.items()))
    return QuotaChanges(
        entity=QuotaEntity(parts=parts), changes=tuple(QuotaChange(key=key, value=value) for key, value in changes)
    )


def test_an_acl_is_created_once_and_deleted_by_every_matching_filter():
    world = World()
    assert _codes(world.do(CreateAcls(acls=(READ, READ)))) == [0, 0]
    world.do(CreateAcls(acls=(READ, replace(READ, resource_name="ord", pattern_type=PatternType.PREFIXED))))
    assert len(world.image.acls) == 2
    by_name = AclFilter(resource_name="orders", pattern_type=PatternType.MATCH)
    deleted = world.do(DeleteAcls(filters=(AclFilter(principal="User:bob"), by_name, AclFilter(host="*"))))
    assert [len(found.acls) for found in deleted.filters] == [0, 2, 2]
    assert not world.image.acls


@pytest.mark.parametrize(
    "changes",
    [
        {"resource_type": AclResourceType.ANY},
        {"pattern_type": PatternType.MATCH},
        {"operation": AclOperation.ANY},
        {"permission": Permission.ANY},
        {"resource_name": ""},
        {"resource_name": "x" * 1001},
        {"resource_type": AclResourceType.CLUSTER},
        {"principal": "alice"},
    ],
    ids=str,
)
def test_an_invalid_acl_is_rejected_without_affecting_the_others(changes):
    world = World()
    assert _codes(world.do(CreateAcls(acls=(replace(READ, **changes), READ)))) == [ErrorCode.INVALID_REQUEST, 0]
    assert world.image.acls == {READ}


@pytest.mark.long
def test_a_deletion_that_matches_too_many_acls_deletes_none():
    world = World()
    for part in range(11):
        world.do(CreateAcls(acls=tuple(replace(READ, resource_name=f"{part}-{number}") for number in range(1000))))
    assert world.run(DeleteAcls(filters=(AclFilter(),))).error_code is ErrorCode.INVALID_REQUEST
    assert len(world.image.acls) == 11_000


def test_credentials_are_set_replaced_and_removed():
    world = World()
    alice = UserCredential(user="alice", mechanism=SHA_256, credential=SECRET)
    gone = replace(alice, credential=None)
    assert _codes(world.do(AlterScramCredentials(credentials=(gone,)))) == [ErrorCode.RESOURCE_NOT_FOUND]
    assert _codes(world.do(AlterScramCredentials(credentials=(alice,)))) == [0]
    assert world.image.scram_credentials == {("alice", SHA_256): SECRET}
    twice = AlterScramCredentials(credentials=(alice, replace(alice, mechanism=SHA_512)))
    assert _codes(world.do(twice)) == [ErrorCode.DUPLICATE_RESOURCE] * 2
    assert _codes(world.do(AlterScramCredentials(credentials=(gone,)))) == [0]
    assert not world.image.scram_credentials


@pytest.mark.parametrize(
    ("user", "changes"), [("", {}), ("a", {"iterations": 4095}), ("a", {"iterations": 16385}), ("a", {"salt": b""})]
)
def test_weak_or_invalid_credentials_are_rejected(user, changes):
    wanted = UserCredential(user=user, mechanism=SHA_256, credential=replace(SECRET, **changes))
    assert _codes(World().do(AlterScramCredentials(credentials=(wanted,)))) == [ErrorCode.UNACCEPTABLE_CREDENTIAL]


def test_quota_changes_for_an_entity_are_atomic():
    world = World()
    both = _quota(("producer_byte_rate", 1000.0), ("request_percentage", 12.5), client_id="c", user="alice")
    assert _codes(world.do(AlterClientQuotas(entities=(both,), validate_only=True))) == [0]
    assert not world.image.client_quotas
    assert _codes(world.do(AlterClientQuotas(entities=(both,)))) == [0]
    assert world.image.client_quotas == {both.entity: {"producer_byte_rate": 1000.0, "request_percentage": 12.5}}
    half = _quota(("producer_byte_rate", 5.0), ("no_such_rate", 1.0), client_id="c", user="alice")
    assert _codes(world.do(AlterClientQuotas(entities=(half,)))) == [ErrorCode.INVALID_REQUEST]
    rest = _quota(("producer_byte_rate", None), ("request_percentage", None), client_id="c", user="alice")
    assert world.image.client_quotas[both.entity]["producer_byte_rate"] == 1000.0
    world.do(AlterClientQuotas(entities=(rest,)))
    assert not world.image.client_quotas


@pytest.mark.parametrize(
    "wanted",
    [
        _quota(("producer_byte_rate", 1.0)),
        _quota(("producer_byte_rate", 1.0), user=""),
        _quota(("producer_byte_rate", 1.5), user="alice"),
        _quota(("producer_byte_rate", 0.0), user="alice"),
        _quota(("connection_creation_rate", -1.0), ip="10.0.0.1"),
        _quota(("producer_byte_rate", float("inf")), user="alice"),
        _quota(("producer_byte_rate", 1.0), ("producer_byte_rate", 2.0), user="alice"),
        _quota(("connection_creation_rate", 1.0), user="alice"),
        _quota(("connection_creation_rate", 1.0), ip="some.host"),
        _quota(("connection_creation_rate", 1.0), ip="10.0.0.1", user="alice"),
        _quota(("producer_byte_rate", 1.0), team="a"),
    ],
    ids=str,
)
def test_invalid_quotas_are_rejected(wanted):
    assert _codes(World().do(AlterClientQuotas(entities=(wanted,)))) == [ErrorCode.INVALID_REQUEST]


def test_bootstrap_creates_the_initial_users():
    machine = ControllerMachine(Recorder())
    users = (UserCredential(user="admin", mechanism=SHA_512, credential=SECRET),)
    envelope = CommandEnvelope(stamp=World().stamp(), command=Bootstrap(cluster_id="c", credentials=users))
    machine.apply(1, 1, codec(CommandEnvelope).encode(envelope))
    assert machine.image.scram_credentials == {("admin", SHA_512): SECRET}


def test_acls_credentials_and_quotas_survive_a_snapshot():
    world = World()
    world.do(CreateAcls(acls=(READ, replace(READ, principal="User:bob"))))
    world.do(AlterScramCredentials(credentials=(UserCredential(user="a", mechanism=SHA_256, credential=SECRET),)))
    world.do(AlterClientQuotas(entities=(_quota(("consumer_byte_rate", 7.0), user="alice"),)))
    snapshot = codec(MetadataSnapshot).encode(snapshot_of(world.image))
    assert image_of(codec(MetadataSnapshot).decode(snapshot)) == world.image


def test_older_nodes_and_security_records_are_mutually_exclusive():
    """Nodes of earlier releases cannot read these records."""
    old = replace(registration(1), feature_level_max=3)
    world = World(rules=4)
    world.disable_newer_features()
    world.do(old)
    assert world.run(CreateAcls(acls=(READ,))).error_code is ErrorCode.UNSUPPORTED_VERSION
    world = World()
    world.do(CreateAcls(acls=(READ,)))
    refused = world.run(old)
    assert isinstance(refused, CommandFailed)
    assert refused.error_code is ErrorCode.UNSUPPORTED_VERSION
