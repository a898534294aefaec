"""A cluster that has a given number of everything."""

import asyncio
import itertools
import json
from contextlib import contextmanager

from client.admin.admin import Admin, NewTopic
from client.admin.users import NewScramCredential
from client.offsets import OffsetAndMetadata
from client.producer.producer import Producer
from client.schemas.registry import SchemaText
from cluster.errors import KafkaError
from cluster.ids import TopicPartition
from cluster.security.acls import Acl, AclOperation, AclResourceType, PatternType, Permission
from tests.e2e.harness import running_cluster
from tools.registry_target import RegistryTarget
from tools.target import Target

SCHEMA = json.dumps({"type": "record", "name": "Order", "fields": [{"name": "id", "type": "int"}]})
_SETTINGS = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
    "broker.session.timeout.ms": "30000",
    "group.initial.rebalance.delay.ms": "0",
    "default.replication.factor": "2",
    "offsets.topic.replication.factor": "2",
    "transaction.state.log.replication.factor": "2",
    "share.coordinator.state.topic.replication.factor": "2",
    "offsets.topic.num.partitions": "3",
    "transaction.state.log.num.partitions": "3",
    "share.coordinator.state.topic.num.partitions": "3",
}


class Site:
    """Has `size` topics, groups, transactional ids, subjects, users, ACLs and quotas.

    The topics `wide`, `table` (compacted), `dlq.queue` and `scratch` have `size` partitions.
    Each partition of `topics` and of `wide` has records. Each group has offsets in one topic, and the group `all` and
    the share group `queue` have them in all of these partitions.
    """

    def __init__(self, cluster, size, files):
        self.cluster, self.size, self.files = cluster, size, files
        self.config = {"bootstrap.servers": cluster.bootstrap}
        target = Target(bootstrap_servers=cluster.bootstrap, timeout_ms=60_000, settings={})
        self.registry = RegistryTarget(target=target, directory=cluster.local.directory)
        self.topics, self.groups, self.ids, self.users = map(self.names, ("t", "g", "x", "u"))
        self.partitions = [*self.partitions_of("wide"), *(TopicPartition(topic, 0) for topic in self.topics)]
        self._numbers = itertools.count()

    def names(self, prefix):
        return [f"{prefix}-{number:03}" for number in range(self.size)]

    def new_name(self):
        return f"new{next(self._numbers):03}"

    def partitions_of(self, topic):
        return [TopicPartition(topic, number) for number in range(self.size)]

    def acls(self, user):
        literal, read, allow = PatternType.LITERAL, AclOperation.READ, Permission.ALLOW
        return [
            Acl(
                resource_type=AclResourceType.TOPIC,
                resource_name=topic,
                pattern_type=literal,
                principal=f"User:{user}",
                host="*",
                operation=read,
                permission=allow,
            )
            for topic in self.topics
        ]

    def prepare(self, work):
        """Run `work(site, admin)`, which is not counted."""

        async def run():
            async with Admin(self.config) as admin:
                return await work(self, admin)

        return asyncio.run(run())


def checked(results):
    """Raise the first error among the results of a call on several resources."""
    for result in results.values() if isinstance(results, dict) else ():
        if isinstance(result, KafkaError):
            raise result
    return results


async def create_topics(admin, topics):
    checked(await admin.create_topics(topics))
    await admin.wait_for_topic(topics[-1].name)


async def write_records(site, _admin=None):
    """Append a record to each partition. Return the topic, partition and offset of each."""
    async with Producer(site.config) as producer:
        sends = [
            await producer.send(topic, json.dumps({"id": number}), key=f"key-{number}", partition=number)
            for topic, number in site.partitions
        ]
        return {(sent.topic, sent.partition, sent.offset) for sent in [await send for send in sends]}


async def commit_all(site, admin, group):
    checked(await admin.alter_group_offsets(group, dict.fromkeys(site.partitions, OffsetAndMetadata(1))))


async def create_groups(site, admin, groups):
    offsets = ({TopicPartition(topic, 0): OffsetAndMetadata(1)} for topic in site.topics)
    await asyncio.gather(*map(admin.alter_group_offsets, groups, offsets))


async def create_users(admin, users):
    checked(
        await admin.alter_user_scram_credentials([NewScramCredential(user=user, password="secret") for user in users])
    )


async def _fill(site, admin):
    wide = {
        "wide": {},
        "scratch": {},
        "dlq.queue": {"errors.deadletterqueue.group.enable": "true"},
        "table": {"cleanup.policy": "compact"},
    }
    await create_topics(admin, [NewTopic(name=name, partitions=site.size, configs=it) for name, it in wide.items()])
    await create_topics(admin, [NewTopic(name=name, partitions=1) for name in site.topics])
    await write_records(site)
    await create_groups(site, admin, site.groups)
    await commit_all(site, admin, "all")
    checked(await admin.alter_share_group_offsets("queue", dict.fromkeys(site.partitions, 0)))
    checked(await admin.fence_producers(site.ids))
    checked(await admin.create_acls(site.acls("reader")))
    await create_users(admin, site.users)
    await asyncio.gather(*(admin.alter_client_quotas({"user": it}, {"producer_byte_rate": 1e9}) for it in site.users))
    registry = site.registry.open()
    for subject in site.names("s"):
        registry.register(subject, SchemaText("AVRO", SCHEMA, ()))


@contextmanager
def running_site(directory, size):
    with running_cluster(directory / "cluster", settings=_SETTINGS) as cluster:
        site = Site(cluster, size, directory)
        site.prepare(_fill)
        yield site


def running_copy(directory):
    """Return the context of an empty cluster that can take all that a site has."""
    one_replica = {key: "1" for key in _SETTINGS if key.endswith("replication.factor")}
    return running_cluster(directory, nodes=1, settings=_SETTINGS | one_replica)
