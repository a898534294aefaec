"""The list of denials says what it lacks."""

import asyncio
from types import SimpleNamespace

import pytest

from client.admin.access_checks import AccessCheck
from client.errors import failure
from cluster.errors import ErrorCode, KafkaError
from cluster.security.acls import Access, AccessReason, AclOperation, AclResourceType
from tools.console import acls
from tools.http.arguments import Arguments, BadRequest


def denials(by_broker):
    async def list_denials():
        return by_broker

    async def reachable_admin():
        return SimpleNamespace(list_denials=list_denials)

    return asyncio.run(acls.denials(SimpleNamespace(reachable_admin=reachable_admin, format_error=str), Arguments({})))


def denial(group):
    access = Access("User:alice", "10.0.0.1", AclOperation.READ, AclResourceType.GROUP, group)
    return AccessCheck(access=access, reason=AccessReason.NO_ALLOW_ENTRY, entries=(), denials=1, last_denied_ms=1)


def test_a_broker_that_does_not_respond_is_named_beside_the_denials_of_the_others():
    view = denials({1: [denial("billing")], 2: failure(ErrorCode.REQUEST_TIMED_OUT)})
    assert [each["resource_name"] for each in view["checks"][0]["entries"]] == ["billing"]
    assert view["problems"][0].startswith("the denials of broker 2 are missing")


def test_brokers_that_keep_no_denials_are_an_error_and_not_an_empty_list():
    with pytest.raises(KafkaError, match=r"Apache Kafka.* -> search the entries"):
        denials({1: failure(ErrorCode.UNSUPPORTED_VERSION, "access checks", "only Blumfeld")})


def test_a_name_that_would_stand_for_all_groups_has_no_cure():
    assert denials({1: [denial("*")]})["checks"][0]["entries"] == []


@pytest.mark.parametrize("changes", [{"name": "eu-*"}, {"permission": "DENY"}, {"resource_type": "GROUP"}])
def test_a_form_that_makes_no_sense_is_refused(changes):
    form = {"user": "alice", "resource_type": "TOPIC", "name": "orders", "operation": "PRODUCER"}
    with pytest.raises(BadRequest):
        asyncio.run(acls.expand(None, Arguments(form | changes)))


def test_a_list_of_users_is_not_taken_for_one_user():
    form = {"resource_type": "TOPIC", "operation": "READ", "name": "orders"}
    with pytest.raises(BadRequest, match="one user at a time"):
        asyncio.run(acls.expand(None, Arguments(form | {"user": "bob, carol"})))
    assert asyncio.run(acls.expand(None, Arguments(form | {"user": "CN=bob,O=shop"})))["entries"]
