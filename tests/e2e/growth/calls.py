"""How each method of the clients is called. The blocking clients pass their calls on to these."""

import asyncio
import inspect
import re

from client.admin.admin import Admin, ConfigChange, ConfigResource, NewTopic, ResourceType
from client.admin.cluster import ElectionType
from client.admin.users import NewScramCredential
from client.consumer.consumer import Consumer
from client.offsets import LATEST, OffsetAndMetadata
from client.producer.producer import Producer
from client.share.consumer import ShareConsumer
from client.table.table import Table
from cluster.security.acls import Access, AclFilter, AclOperation, AclResourceType
from tests.e2e.growth.sites import checked, commit_all, create_groups, create_topics, write_records

_CLIENTS = Admin, Producer, Consumer, ShareConsumer, Table
#: A name has the methods that its entry covers, and may end with a remark in parentheses.
ENTRIES = {}


def all_calls():
    return [
        f"{client.__name__}.{name}"
        for client in _CLIENTS
        for name, _ in inspect.getmembers(client, callable)
        if not name.startswith("_")
    ]


def covered_calls():
    for name in ENTRIES:
        client, methods = name.partition(" (")[0].split(".")
        yield from (f"{client}.{method}" for method in methods.split(", "))


def _add(name, program):
    """`program(site, counted)` is an async function."""
    ENTRIES[name] = lambda site, counted: asyncio.run(program(site, counted))


def _entry(name):
    return lambda program: _add(name, program)


def _admin(method, arguments=lambda site, new: (), *, before=None, after=None, **options):
    async def program(site, counted):
        new = site.new_name()
        async with Admin(site.config) as other, Admin(site.config) as admin:
            if before is not None:
                await before(site, other, new)
            with counted:
                checked(await getattr(admin, method)(*arguments(site, new), **options))
            if after is not None:
                await after(site, other, new)

    _add(f"Admin.{method}", program)


def _new_topics(site, new):
    return [NewTopic(name=name, partitions=1, replication_factor=1) for name in site.names(new)]


def _filters(site, new):
    return [AclFilter(resource_name=topic, principal=f"User:{new}") for topic in site.topics]


def _reads(site):
    return [Access("User:reader", "", AclOperation.READ, AclResourceType.TOPIC, topic) for topic in site.topics]


for _method in (
    *("describe_acls", "describe_client_quotas", "describe_cluster", "describe_features", "describe_history"),
    *("describe_log_dirs", "describe_quorum", "describe_user_scram_credentials", "find_hanging_transactions"),
    *("list_denials", "list_groups", "list_partition_reassignments", "list_topics", "list_transactions"),
    *("prefer_current_broker", "close"),
):
    _admin(_method)
_admin("open", lambda *_: [30_000])
_admin("create_topics", lambda site, new: [_new_topics(site, new)], validate_only=True)
_admin("create_topic", lambda site, new: [NewTopic(name=new, partitions=site.size)], validate_only=True)
_admin("create_partitions", lambda site, _: ["wide", 2 * site.size], validate_only=True)
_admin(
    "delete_topics",
    lambda site, new: [site.names(new)],
    before=lambda site, admin, new: create_topics(admin, _new_topics(site, new)),
)
_admin("describe_topics", lambda site, _: [["wide", *site.topics]])
_admin("wait_for_topic", lambda *_: ["wide"])
_admin("describe_configs", lambda site, _: [[ConfigResource(ResourceType.TOPIC, each) for each in site.topics]])
_admin(
    "alter_configs", lambda *_: [ConfigResource(ResourceType.TOPIC, "scratch"), [ConfigChange("retention.ms", "-1")]]
)
_admin("list_offsets", lambda site, _: [dict.fromkeys(site.partitions, LATEST)])
_admin("delete_records", lambda site, _: [dict.fromkeys(site.partitions, 0)])
_admin("describe_producers", lambda site, _: [site.partitions])
_admin("describe_transactions", lambda site, _: [site.ids])
_admin("fence_producers", lambda site, _: [site.ids])
_admin("describe_groups", lambda site, _: [site.groups])
_admin("group_lag", lambda *_: ["all"])
_admin("list_group_offsets", lambda *_: ["all"])
_admin("remove_members", lambda *_: ["all"])
_admin("alter_group_offsets", lambda site, _: ["all", dict.fromkeys(site.partitions, OffsetAndMetadata(1))])
_admin("delete_group_offsets", lambda site, new: [new, site.partitions], before=commit_all)
_admin(
    "delete_groups",
    lambda site, new: [site.names(new)],
    before=lambda site, admin, new: create_groups(site, admin, site.names(new)),
)
_admin("list_share_group_offsets", lambda *_: ["queue"])
_admin("alter_share_group_offsets", lambda site, _: ["queue", dict.fromkeys(site.partitions, 0)])
_admin(
    "delete_share_group_offsets",
    lambda site, new: [new, ["wide", *site.topics]],
    before=lambda site, admin, new: admin.alter_share_group_offsets(new, dict.fromkeys(site.partitions, 0)),
)
_admin(
    "create_acls",
    lambda site, new: [site.acls(new)],
    after=lambda site, admin, new: admin.delete_acls(_filters(site, new)),
)
_admin(
    "delete_acls",
    lambda site, new: [_filters(site, new)],
    before=lambda site, admin, new: admin.create_acls(site.acls(new)),
)
_admin("check_access", lambda site, _: [_reads(site)])
_admin("alter_client_quotas", lambda _, new: [{"user": new}, {"producer_byte_rate": 1e9}])
_admin(
    "alter_user_scram_credentials",
    lambda site, _: [[NewScramCredential(user=user, password="other") for user in site.users]],
)


@_entry("Admin.alter_partition_reassignments, elect_leaders, list_broker_offsets")
async def _(site, counted):
    async with Admin(site.config) as admin:
        topics = await admin.describe_topics(["wide", *site.topics])
        replicas = {each: topics[each.topic].partitions[each.partition].replicas for each in site.partitions}
        with counted:
            checked(await admin.alter_partition_reassignments(replicas))
            await admin.elect_leaders(ElectionType.PREFERRED, site.partitions)
            await admin.list_broker_offsets(1, site.partitions)


@_entry("Producer.send, flush, close (without waiting)")
async def _(site, counted):
    with counted:
        async with Producer(site.config) as producer:
            await asyncio.gather(*(producer.send(topic, "{}", partition=number) for topic, number in site.partitions))
            await producer.flush()


@_entry("Producer.send (one after another, while all batches linger)")
async def _(site, counted):
    with counted:
        async with Producer(site.config, linger_ms=60_000) as producer:
            for topic, number in site.partitions:
                await producer.send(topic, "{}", partition=number)


@_entry("Producer.send (to topics that it creates)")
async def _(site, counted):
    topics = site.names(site.new_name())
    with counted:
        async with Producer(site.config) as producer:
            await asyncio.gather(*(producer.send(topic, "{}") for topic in topics))
    async with Admin(site.config) as admin:
        checked(await admin.delete_topics(topics))


@_entry("Producer.partitions_for, send_and_wait")
async def _(site, counted):
    with counted:
        async with Producer(site.config, linger_ms=0) as producer:
            for topic, number in site.partitions:
                await producer.partitions_for(topic)
                await producer.send_and_wait(topic, "{}", partition=number)


@_entry("Producer.begin, abort, transaction, send_offsets, commit")
async def _(site, counted):
    new = site.new_name()
    async with Producer(site.config, transactional_id=new) as producer, Consumer(site.config, group_id=new) as consumer:
        with counted:
            await producer.begin()
            for topic, number in site.partitions:
                await producer.send(topic, "{}", partition=number)
            await producer.abort()
            async with producer.transaction():
                for topic, number in site.partitions:
                    await producer.send(topic, "{}", partition=number)
                await producer.send_offsets(dict.fromkeys(site.partitions, 1), consumer.group_metadata)


def _consumer(site, **settings):
    return Consumer(site.config, group_id=site.new_name(), auto_offset_reset="earliest", **settings)


async def _read_all(site, consumer):
    """Poll until each partition has returned a record, and return the records."""
    unread, records = set(site.partitions), []
    while unread:
        records += (polled := list(await consumer.poll(1000)))
        unread -= {(record.topic, record.partition) for record in polled}
    return records


for _protocol in ("classic", "consumer"):

    @_entry(f"Consumer.subscribe, poll, commit, unsubscribe, close ({_protocol})")
    async def _(site, counted, protocol=_protocol):
        with counted:
            async with _consumer(site, group_protocol=protocol) as consumer:
                consumer.subscribe(re.compile("wide|t-.*"))
                await _read_all(site, consumer)
                await consumer.commit()
                await consumer.unsubscribe()


@_entry("Consumer.partitions_for, beginning_offsets, end_offsets, offsets_for_times, committed")
async def _(site, counted):
    async with _consumer(site) as consumer:
        with counted:
            for topic in site.topics:
                await consumer.partitions_for(topic)
            await consumer.beginning_offsets(site.partitions)
            await consumer.end_offsets(site.partitions)
            await consumer.offsets_for_times(dict.fromkeys(site.partitions, 1))
            await consumer.committed(site.partitions)


@_entry("Consumer.assign, getmany, position, high_watermark, lag, health, consumed, rewind, commit_async")
async def _(site, counted):
    with counted:
        async with _consumer(site) as consumer:
            consumer.assign(site.partitions)
            await _read_all(site, consumer)
            for partition in site.partitions:
                await consumer.position(partition)
                consumer.high_watermark(partition)
                consumer.lag(partition)
            consumer.health()
            consumer.commit_async(consumer.consumed())
            consumer.rewind()
            await consumer.getmany(1000)


@_entry("Consumer.pause, resume, seek, seek_to_beginning, seek_to_end, seek_to_committed, store_offsets")
async def _(site, counted):
    async with _consumer(site, enable_auto_offset_store=False, max_poll_records=100_000) as consumer:
        consumer.assign(site.partitions)
        records = await _read_all(site, consumer)
        with counted:
            for record in records:
                consumer.store_offsets(record)
            for partition in site.partitions:
                consumer.pause(partition)
                consumer.seek(partition, 0)
                consumer.seek_to_end(partition)
                consumer.seek_to_committed(partition)
                consumer.seek_to_beginning(partition)
                consumer.resume(partition)


for _method in ("run", "run_batches"):

    @_entry(f"Consumer.{_method}, stop")
    async def _(site, counted, method=_method):
        unread = await write_records(site)

        async def handle(given):
            unread.difference_update(record[:3] for record in ([given] if method == "run" else given))
            if not unread:
                consumer.stop()

        with counted:
            async with _consumer(site) as consumer:
                consumer.subscribe(["wide", *site.topics])
                await getattr(consumer, method)(handle)


@_entry("ShareConsumer.subscribe, poll, next_record, commit, stop, close")
async def _(site, counted):
    new = site.new_name()
    async with Admin(site.config) as admin:
        await admin.alter_configs(
            ConfigResource(ResourceType.GROUP, new), [ConfigChange("share.auto.offset.reset", "earliest")]
        )
    with counted:
        async with ShareConsumer(site.config, group_id=new) as consumer:
            consumer.subscribe(["wide", *site.topics])
            unread = set(site.partitions) - {((first := await consumer.next_record()).topic, first.partition)}
            first.accept()
            while unread:
                for record in await consumer.poll():
                    unread.discard((record.topic, record.partition))
                    record.accept()
            await consumer.commit()
            consumer.stop()


@_entry("ShareConsumer.run, health")
async def _(site, counted):
    unread = set(site.partitions)

    async def handle(job):
        unread.discard((job.topic, job.partition))
        if not unread:
            consumer.health(), consumer.stop()

    with counted:
        async with ShareConsumer(site.config, group_id=site.new_name()) as consumer:
            consumer.subscribe(["wide", *site.topics])
            await consumer.run(handle)


@_entry("Table.open, get, keys, values, items, close")
async def _(site, counted):
    with counted:
        async with Table(site.config, "wide") as table:
            assert len([table.get(key) for key in table.keys()]) == len([*table.values()]) == len([*table.items()])  # noqa: SIM118


#: The methods without an entry, by the reason.
LEFT_OUT = {
    "it sends one request about one node, partition or feature": (
        *("Admin.add_voter", "Admin.remove_voter", "Admin.unregister_broker", "Admin.update_features"),
        *("Admin.abort_transaction", "Admin.give_up_damaged"),
    ),
    "it sets a flag, or drops one record": (
        *("Consumer.skip", "Consumer.stop_on", "Consumer.wakeup", "ShareConsumer.stop_on"),
    ),
}
