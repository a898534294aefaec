"""Every method of the admin client, after a lost response and while the active controller is killed.

A read returns the right result. A change takes effect, or fails with an error that says that it may have.
"""

import asyncio
import inspect
from collections.abc import Callable
from contextlib import suppress
from typing import NamedTuple

import pytest

from client import (
    Access,
    Acl,
    AclFilter,
    AclOperation,
    AclResourceType,
    Admin,
    ConfigChange,
    ConfigResource,
    Consumer,
    ElectionType,
    ErrorCode,
    KafkaError,
    NewScramCredential,
    NewTopic,
    OffsetAndMetadata,
    PatternType,
    Permission,
    Producer,
    ResourceType,
    ScramMechanism,
    TopicPartition,
)
from client.errors import disconnected
from client.network.connection import Connection
from client.offsets import EARLIEST, LATEST
from cluster.wire.messages.groups import FindCoordinatorRequest
from cluster.wire.messages.metadata import MetadataRequest
from tests.sim.applications.site import Site

PROPERTIES = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
    "blumfeld.log.scrub.backoff.ms": "1000",
    "auto.leader.rebalance.enable": "false",
}
#: Their documentation says that they make one attempt.
NOT_RETRIED = {"open", "list_broker_offsets", "give_up_damaged"}


class Lab:
    """One run of a row. `name` names its topic, group, user or transactional id. `admin` meets no failure."""

    def __init__(self, site, admin, name):
        self.site, self.admin, self.name = site, admin, name
        self.partition = TopicPartition(name, 0)
        self.resource = ConfigResource(ResourceType.TOPIC, name)
        self.acl = Acl(
            principal=f"User:{name}",
            permission=Permission.ALLOW,
            operation=AclOperation.READ,
            resource_type=AclResourceType.TOPIC,
            resource_name=name,
            pattern_type=PatternType.LITERAL,
            host="*",
        )
        self.acl_filter = AclFilter(resource_name=name)

    # Set-ups.

    async def nothing(self):
        pass

    async def topic(self, replicas=(1, 2)):
        await self.admin.create_topic(NewTopic(name=self.name, assignments=[replicas]))
        await self.admin.wait_for_topic(self.name)
        async with self.site.client(Producer) as producer:
            for _ in range(3):
                await producer.send_and_wait(self.name, b"a value to damage")

    async def offsets(self):
        await self.topic()
        await self.admin.alter_group_offsets(self.name, {self.partition: OffsetAndMetadata(1)})

    async def member(self):
        await self.topic()
        consumer = self.site.client(Consumer, group_id=self.name, group_instance_id="one")
        consumer.subscribe(self.name)
        while not consumer.assignment:
            await consumer.poll(100)

    async def share_offsets(self):
        await self.topic()
        await self.admin.alter_share_group_offsets(self.name, {self.partition: 1})

    async def transaction(self):
        await self.topic()
        producer = self.site.client(Producer, transactional_id=self.name, transaction_timeout_ms=600_000)
        await producer.begin()
        await producer.send_and_wait(self.name, b"")

    async def other_preferred_leader(self):
        await self.topic()
        await self.admin.alter_partition_reassignments({self.partition: [2, 1]})

    async def stopped_broker(self):
        machine = self.site.world.machines[3]
        machine.held_down.add("broker")
        self.site.world.kill(machine, "broker")
        await eventually(lambda: self.has_brokers([1, 2], fenced=[3]))

    async def stuck_move(self):
        await self.topic()
        await self.stopped_broker()
        await self.admin.alter_partition_reassignments({self.partition: [1, 3]})

    async def damage(self):
        await self.topic(replicas=[1])
        self.site.world.machines[1].media["broker"].files()[f"{self.name}-0/{0:020}.log"].rot[80] = 1
        await eventually(self.damaged)
        await asyncio.sleep(3)
        (self.found,) = await self.damaged()

    async def two_voters(self):
        await self.admin.remove_voter(3)

    async def user(self):
        await self.admin.alter_user_scram_credentials([NewScramCredential(user=self.name, password="secret")])

    async def allowed(self):
        await self.admin.create_acls([self.acl])

    async def quota(self):
        await self.admin.alter_client_quotas({"user": self.name}, {"producer_byte_rate": 1000})

    # Read-backs.

    async def described(self):
        found = (await self.admin.describe_topics([self.name]))[self.name]
        return {} if isinstance(found, KafkaError) else found.partitions

    async def config(self):
        return (await self.admin.describe_configs([self.resource], names=["retention.ms"]))[self.resource][0].value

    async def start(self):
        return (await self.admin.list_offsets({self.partition: EARLIEST}))[self.partition].offset

    async def groups(self):
        return [each.group_id for each in await self.admin.list_groups() if each.group_id == self.name]

    async def committed(self):
        return [each.offset for each in (await self.admin.list_group_offsets(self.name)).values()]

    async def members(self):
        return (await self.admin.describe_groups([self.name]))[self.name].members

    async def share_starts(self):
        return [each.start_offset for each in await self.admin.list_share_group_offsets(self.name)]

    async def open_transactions(self):
        producers = (await self.admin.describe_producers([self.partition]))[self.partition]
        return [each.transaction_start for each in producers if each.transaction_start is not None]

    async def level(self):
        return {each.name: each.level for each in await self.admin.describe_features()}["transaction.version"]

    async def has_brokers(self, active, fenced):
        cluster = await self.admin.describe_cluster()
        return [[each.node_id for each in brokers] for brokers in (cluster.brokers, cluster.fenced)] == [active, fenced]

    async def damaged(self):
        dirs = (await self.admin.describe_log_dirs([1]))[1]
        return [] if isinstance(dirs, KafkaError) else [found for each in dirs for found in each.damage]

    async def voters(self):
        return [each.node_id for each in (await self.admin.describe_quorum()).voters]

    async def users(self):
        return list(await self.admin.describe_user_scram_credentials())

    async def limits(self):
        return [each.limits for each in await self.admin.describe_client_quotas({"user": self.name})]


class Read(NamedTuple):
    set_up: Callable
    #: Returns the arguments of the call.
    arguments: Callable
    #: Gets the lab and the result.
    is_right: Callable


class Change(NamedTuple):
    set_up: Callable
    arguments: Callable
    read_back: Callable
    #: Gets the result of `read_back`.
    has_taken_effect: Callable


def none(_lab):
    return ()


def name(lab):
    return (lab.name,)


def names(lab):
    return ([lab.name],)


def partitions(lab):
    return ([lab.partition],)


def is_empty(found):
    return not found


TABLE = {
    "open": Read(Lab.nothing, lambda _: (5000,), lambda _, got: got is None),
    "close": Read(Lab.nothing, none, lambda _, got: got is None),
    "create_topic": Change(Lab.nothing, lambda lab: (NewTopic(name=lab.name),), Lab.described, bool),
    "create_topics": Change(Lab.nothing, lambda lab: ([NewTopic(name=lab.name)],), Lab.described, bool),
    "delete_topics": Change(Lab.topic, names, Lab.described, is_empty),
    "list_topics": Read(Lab.topic, none, lambda lab, got: [each.name for each in got] == [lab.name]),
    "describe_topics": Read(Lab.topic, names, lambda lab, got: got[lab.name].partitions[0].replicas == (1, 2)),
    "wait_for_topic": Read(Lab.topic, name, lambda _, got: got.partitions[0].leader_id == 1),
    "create_partitions": Change(Lab.topic, lambda lab: (lab.name, 2), Lab.described, lambda got: len(got) == 2),
    "describe_configs": Read(
        Lab.topic,
        lambda lab: ([lab.resource],),
        lambda lab, got: ("cleanup.policy", "delete") in [(each.name, each.value) for each in got[lab.resource]],
    ),
    "alter_configs": Change(
        Lab.topic, lambda lab: (lab.resource, [ConfigChange("retention.ms", "777000")]), Lab.config, "777000".__eq__
    ),
    "list_offsets": Read(
        Lab.topic, lambda lab: ({lab.partition: LATEST},), lambda lab, got: got[lab.partition].offset == 3
    ),
    "delete_records": Change(Lab.topic, lambda lab: ({lab.partition: 2},), Lab.start, lambda got: got == 2),
    "list_groups": Read(Lab.offsets, none, lambda lab, got: [each.group_id for each in got] == [lab.name]),
    "describe_groups": Read(Lab.member, names, lambda lab, got: got[lab.name].members[0].group_instance_id == "one"),
    "delete_groups": Change(Lab.offsets, names, Lab.groups, is_empty),
    "list_group_offsets": Read(Lab.offsets, name, lambda lab, got: got[lab.partition].offset == 1),
    "alter_group_offsets": Change(
        Lab.offsets, lambda lab: (lab.name, {lab.partition: OffsetAndMetadata(2)}), Lab.committed, [2].__eq__
    ),
    "delete_group_offsets": Change(Lab.offsets, lambda lab: (lab.name, [lab.partition]), Lab.committed, is_empty),
    "remove_members": Change(Lab.member, name, Lab.members, is_empty),
    "group_lag": Read(Lab.offsets, name, lambda _, got: [each.lag for each in got] == [2]),
    "list_share_group_offsets": Read(Lab.share_offsets, name, lambda _, got: got[0].start_offset == 1),
    "alter_share_group_offsets": Change(
        Lab.share_offsets, lambda lab: (lab.name, {lab.partition: 2}), Lab.share_starts, [2].__eq__
    ),
    "delete_share_group_offsets": Change(
        Lab.share_offsets, lambda lab: (lab.name, [lab.name]), Lab.share_starts, is_empty
    ),
    "list_transactions": Read(Lab.transaction, none, lambda _, got: [each.state for each in got] == ["Ongoing"]),
    "describe_transactions": Read(Lab.transaction, names, lambda lab, got: got[lab.name].partitions == {lab.partition}),
    "fence_producers": Change(Lab.transaction, names, Lab.open_transactions, is_empty),
    "describe_producers": Read(
        Lab.transaction,
        partitions,
        lambda lab, got: {each.transaction_start for each in got[lab.partition]} == {None, 3},
    ),
    "find_hanging_transactions": Read(Lab.transaction, none, lambda _, got: got == []),
    "abort_transaction": Change(Lab.transaction, lambda lab: (lab.partition, 3), Lab.open_transactions, is_empty),
    "describe_features": Read(Lab.nothing, none, lambda _, got: "transaction.version" in [each.name for each in got]),
    "update_features": Change(Lab.nothing, lambda _: ({"transaction.version": 1},), Lab.level, lambda got: got == 1),
    "describe_cluster": Read(Lab.nothing, none, lambda _, got: len(got.brokers) == 3),
    "unregister_broker": Change(Lab.stopped_broker, lambda _: (3,), lambda lab: lab.has_brokers([1, 2], []), bool),
    "describe_log_dirs": Read(
        Lab.topic,
        none,
        lambda lab, got: [lab.partition in got[node][0].replicas for node in got] == [True, True, False],
    ),
    "list_broker_offsets": Read(Lab.topic, lambda lab: (1, [lab.partition]), lambda lab, got: got[lab.partition] == 3),
    "give_up_damaged": Change(Lab.damage, lambda lab: (1, lab.found), Lab.damaged, is_empty),
    "elect_leaders": Change(
        Lab.other_preferred_leader,
        lambda lab: (ElectionType.PREFERRED, [lab.partition]),
        Lab.described,
        lambda got: got[0].leader_id == 2,
    ),
    "alter_partition_reassignments": Change(
        Lab.stuck_move, lambda lab: ({lab.partition: None},), Lab.described, lambda got: 3 not in got[0].replicas
    ),
    "list_partition_reassignments": Read(Lab.stuck_move, none, lambda lab, got: got[lab.partition].adding == (3,)),
    "describe_quorum": Read(Lab.nothing, none, lambda _, got: len(got.voters) == 3),
    "prefer_current_broker": Read(Lab.nothing, none, lambda _, got: len(got.voters) == 3),
    "add_voter": Change(Lab.two_voters, lambda _: (3,), Lab.voters, [1, 2, 3].__eq__),
    "remove_voter": Change(Lab.nothing, lambda _: (3,), Lab.voters, [1, 2].__eq__),
    "check_access": Read(
        Lab.allowed,
        lambda lab: ([Access(lab.acl.principal, "", AclOperation.READ, AclResourceType.TOPIC, lab.name)],),
        lambda lab, got: got[0].entries == (lab.acl,),
    ),
    "list_denials": Read(Lab.nothing, none, lambda _, got: got == {1: [], 2: [], 3: []}),
    "describe_history": Read(Lab.topic, none, lambda lab, got: lab.name in [each.topic for each in got]),
    "describe_user_scram_credentials": Read(Lab.user, none, lambda lab, got: list(got) == [lab.name]),
    "alter_user_scram_credentials": Change(
        Lab.user, lambda lab: ((), [(lab.name, ScramMechanism.SCRAM_SHA_512)]), Lab.users, is_empty
    ),
    "create_acls": Change(Lab.nothing, lambda lab: ([lab.acl],), lambda lab: lab.admin.describe_acls(), bool),
    "describe_acls": Read(Lab.allowed, none, lambda lab, got: got == [lab.acl]),
    "delete_acls": Change(
        Lab.allowed, lambda lab: ([lab.acl_filter],), lambda lab: lab.admin.describe_acls(), is_empty
    ),
    "describe_client_quotas": Read(Lab.quota, none, lambda _, got: got[0].limits == {"producer_byte_rate": 1000}),
    "alter_client_quotas": Change(
        Lab.quota, lambda lab: ({"user": lab.name}, {"producer_byte_rate": None}), Lab.limits, is_empty
    ),
}
KEYWORDS = {"update_features": {"downgrade": True}, "find_hanging_transactions": {"min_duration_ms": 0}}


async def eventually(condition, timeout_s=30):
    for _ in range(timeout_s * 5):
        with suppress(KafkaError):
            if await condition():
                return True
        await asyncio.sleep(0.2)
    return False


class Failures:
    """Acts on the requests of the client whose id is `tested`."""

    def __init__(self, site):
        self.site, self.seen, self.count = site, set(), 0

    async def lose_response(self, connection, request, response):
        """Lose the first response to each kind of request."""
        result = await response
        if type(request) in self.seen:
            return result
        self.seen.add(type(request))
        self.count += 1
        connection.abort()
        raise disconnected("broker", "the response is lost")

    async def kill_controller(self, _connection, request, response):
        """Kill it before, during or after its work on each kind of request but the lookups."""
        if type(request) not in self.seen and not isinstance(request, MetadataRequest | FindCoordinatorRequest):
            self.seen.add(type(request))
            await asyncio.sleep(self.site.rng.uniform(0, 0.006))
            self.kill_active()
        return await response

    def kill_active(self):
        for machine in self.site.world.machines.values():
            if getattr(getattr(machine.running.get("controller"), "server", None), "is_active", False):
                self.count += self.site.world.kill(machine, "controller")


def run_row(method, failure, seed, monkeypatch):
    """Return the errors of the call."""
    row, site, errors, real_call = TABLE[method], Site(seed, PROPERTIES), [], Connection.call
    failures = Failures(site)

    async def call(connection, request, **options):
        if connection._settings.client_id != "tested":
            return await real_call(connection, request, **options)
        return await getattr(failures, failure)(connection, request, connection.start(request, **options))

    async def has_taken_effect(lab):
        return row.has_taken_effect(await row.read_back(lab))

    async def application(site):
        site.start_cluster(3)
        async with site.client(Admin) as admin, site.client(Admin, client_id="tested") as tested:
            lab = Lab(site, admin, "orders")
            assert await eventually(lambda: lab.has_brokers([1, 2, 3], []))
            await row.set_up(lab)
            await asyncio.sleep(0.5)
            assert isinstance(row, Read) or not await has_taken_effect(lab)
            if method in NOT_RETRIED - {"open"}:
                await tested.describe_cluster(), await tested.wait_for_topic(lab.name)
            if failure == "kill_controller" and (isinstance(row, Read) or seed % 3 == 2):
                failures.kill_active()
            try:
                result = await getattr(tested, method)(*row.arguments(lab), **KEYWORDS.get(method, {}))
            except KafkaError as error:
                result = error
            outcomes = result.values() if isinstance(result, dict) else [result]
            errors.extend(each for each in outcomes if isinstance(each, KafkaError))
            assert failures.count or method == "close"
            if method in NOT_RETRIED and errors:
                assert (failure, errors[0].code) == ("lose_response", ErrorCode.NETWORK_EXCEPTION)
            elif isinstance(row, Read):
                assert not errors
                assert row.is_right(lab, result), result
            elif errors and "no majority of the voters" in str(errors[0]):
                # The killed controller is one of the two that would remain.
                await asyncio.sleep(10)
                assert not await has_taken_effect(lab)
                await tested.remove_voter(3)
            elif errors:
                assert all("may have succeeded" in str(each) for each in errors), errors
            if isinstance(row, Change):
                assert await eventually(lambda: has_taken_effect(lab)), result

    monkeypatch.setattr(Connection, "call", call)
    site.run(application)
    return errors


def test_the_table_has_every_method():
    methods = inspect.getmembers(Admin, inspect.isfunction)
    assert {method for method, _ in methods if not method.startswith("_")} == TABLE.keys()


@pytest.mark.parametrize("method", TABLE)
def test_a_call_whose_responses_are_lost(method, monkeypatch):
    run_row(method, "lose_response", 0, monkeypatch)


@pytest.mark.parametrize("method", TABLE)
@pytest.mark.parametrize("seed", range(4))
def test_a_call_while_the_active_controller_is_killed(method, seed, monkeypatch):
    run_row(method, "kill_controller", seed, monkeypatch)
