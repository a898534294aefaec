"""Each client authenticates with every mechanism that it supports, and is limited by its ACLs.

alice and bob each have a topic that the other cannot see. Both may write to the letterbox topic, which only alice
reads.
"""

import re
import time
from collections.abc import Iterator
from dataclasses import replace

import pytest
from confluent_kafka.admin import (
    AclBinding,
    AclOperation,
    AclPermissionType,
    AdminClient,
    ResourcePatternType,
    ResourceType,
)
from confluent_kafka.cimpl import NewTopic

from tests.e2e.security.logins import Login
from tests.interop.clients import CLIENTS
from tests.interop.corpus import Record
from tests.interop.interface import REPLICATION_FACTOR, TIMEOUT_S, Client
from tests.interop.runs import need
from tests.interop.secured import Secured, secured_blumfeld

pytestmark = pytest.mark.release


LETTERBOX = "letterbox"
#: The console tools are tested separately.
NAMES = [name for name in CLIENTS if name != "console"]

#: Each client's message for a wrong password. kafka-python gives no reason, with Apache Kafka either.
WRONG_PASSWORD = {
    name: "Authentication failed: Invalid username or password" for name in NAMES if name != "kafka-python"
} | {"aiokafka": "Unable to bootstrap"}

#: Each client's message for a topic that it may not read.
NOT_READABLE = {
    "java": r"TopicAuthorizationException: Not authorized to access topics: \[letterbox\]",
    "kafkajs": r"Not authorized to access topics: \[Topic authorization failed\]",
    "kcat": "Topic authorization failed",
    "confluent-kafka": "Topic authorization failed",
    "kafka-python": "TopicAuthorizationFailedError: .*letterbox",
    "aiokafka": "TopicAuthorizationFailedError: letterbox",
    "franz-go": "TOPIC_AUTHORIZATION_FAILED",
    "sarama": "not authorized to access this topic",
}


@pytest.fixture(scope="module")
def secured(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Secured]:
    with secured_blumfeld(tmp_path_factory.mktemp("secured")) as found:
        give_topics(found.admin())
        yield found


def give_topics(admin: AdminClient) -> None:
    names = ("alice-words", "bob-words", LETTERBOX)
    for made in admin.create_topics([NewTopic(name, 1, REPLICATION_FACTOR) for name in names]).values():
        made.result(TIMEOUT_S)
    literal, prefixed = ResourcePatternType.LITERAL, ResourcePatternType.PREFIXED
    rights = (
        (ResourceType.TOPIC, "alice-", prefixed, "User:alice", AclOperation.ALL),
        (ResourceType.TOPIC, "bob-", prefixed, "User:bob", AclOperation.ALL),
        (ResourceType.TOPIC, LETTERBOX, literal, "User:*", AclOperation.WRITE),
        (ResourceType.TOPIC, LETTERBOX, literal, "User:alice", AclOperation.READ),
        (ResourceType.GROUP, "*", literal, "User:*", AclOperation.READ),
    )
    acls = [
        AclBinding(kind, name, pattern, who, "*", operation, AclPermissionType.ALLOW)
        for kind, name, pattern, who, operation in rights
    ]
    for given in admin.create_acls(acls).values():
        given.result(TIMEOUT_S)


def client(name: str, login: Login) -> Client:
    need(CLIENTS[name].missing())
    return CLIENTS[name].logged_in(login)


def word(text: str) -> Record:
    now_ms = int(time.time() * 1000)
    return Record(acks="all", codec="none", partition=0, timestamp_ms=now_ms, key=b"word", value=text.encode())


@pytest.mark.parametrize(("name", "mechanism"), [(name, each) for name in NAMES for each in CLIENTS[name].mechanisms])
def test_an_authenticated_client_writes_and_reads(secured: Secured, name: str, mechanism: str) -> None:
    alice = secured.login("alice", mechanism)
    sent = word(f"{name} {mechanism}")
    client(name, alice).write(secured.servers(alice), "alice-words", [sent])
    read = client(name, alice).read(secured.servers(alice), ["alice-words"])
    assert sent.value in [record.value for record in read]


@pytest.mark.parametrize("name", WRONG_PASSWORD)
def test_a_wrong_password_is_reported(secured: Secured, name: str) -> None:
    wrong = replace(secured.login("alice", "PLAIN"), password="wrong")
    with pytest.raises(Exception, match=re.escape(WRONG_PASSWORD[name])):
        client(name, wrong).write(secured.servers(wrong), "alice-words", [word("never")])


@pytest.mark.parametrize("name", NOT_READABLE)
def test_a_write_only_user_gets_an_authorization_error_on_read(secured: Secured, name: str) -> None:
    bob = secured.login("bob", "PLAIN")
    client(name, bob).write(secured.servers(bob), LETTERBOX, [word(f"of bob, by {name}")])
    with pytest.raises(Exception, match=NOT_READABLE[name]):
        client(name, bob).read(secured.servers(bob), [LETTERBOX])


@pytest.mark.parametrize("name", ["alice", "bob"])
def test_users_see_their_own_topics(secured: Secured, name: str) -> None:
    assert secured.admin(name).list_topics(timeout=TIMEOUT_S).topics.keys() == {f"{name}-words", LETTERBOX}
