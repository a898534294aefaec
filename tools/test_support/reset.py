"""Removes the open transactions, groups, topics and subjects that a test has left in a cluster."""

from collections.abc import Callable

from client.admin.transactions import OPEN_STATES
from client.schemas.registry import SchemaRegistry
from cluster.errors import ErrorCode
from tools.mirror.schema_ids import SCHEMAS_TOPIC
from tools.test_support.groups import EVICTABLE, evict
from tools.test_support.topics import TopicAdmin, checked
from tools.test_support.waiting import wait_until


async def reset(
    admin: TopicAdmin, registry: Callable[[], SchemaRegistry] | None, timeout_ms: int, *, keep_topics: bool
) -> None:
    """With `keep_topics`, empty topics and all subjects stay. The subjects also stay without a `registry`.

    Raises KafkaError, SchemaRegistryError, TimeoutError.
    """

    async def delete_groups() -> str | None:
        groups = await admin.list_groups()
        for group in groups:
            if group.type.lower() in EVICTABLE:
                await evict(admin, group.group_id)
        for name, error in (await admin.delete_groups([group.group_id for group in groups])).items():
            if error is not None and error.code is ErrorCode.NON_EMPTY_GROUP:
                return f"the group {name} still has members -> close its consumers"
            checked(error)
        return None

    async def end_transactions() -> str | None:
        """An open transaction would block the readers of the next test."""
        found = await admin.list_transactions(states=OPEN_STATES)
        ongoing = [each.transactional_id for each in found if each.state == "Ongoing"]
        for result in (await admin.fence_producers(ongoing)).values():
            checked(result)
        return f"{found[0].transactional_id} still has a transaction -> close its producer" if found else None

    await wait_until(end_transactions, timeout_ms)
    await wait_until(delete_groups, timeout_ms)
    known = await admin.topics_of_any_broker()
    doomed = {topic_id: name for topic_id, name in known.items() if name != SCHEMAS_TOPIC}
    if keep_topics:
        for name in doomed.values():
            await admin.clear(name)
        return

    async def still_known() -> str | None:
        left = doomed.keys() & await admin.topics_of_any_broker()
        return f"a broker still knows the topic {doomed[min(left)]}" if left else None

    if doomed:
        for error in (await admin.delete_topics(set(doomed.values()))).values():
            if error is not None and error.code is not ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
                raise error
        await wait_until(still_known, timeout_ms)
    if registry is not None and SCHEMAS_TOPIC in known.values():
        _delete_subjects(registry())


def _delete_subjects(registry: SchemaRegistry) -> None:
    """A schema is newer than those that it imports, and must be deleted before them."""
    versions = [registry.version(name, number) for name in registry.subjects() for number in registry.versions(name)]
    for each in sorted(versions, key=lambda each: each.id, reverse=True):
        registry.delete(each.subject, each.version)
        registry.delete(each.subject, each.version, permanent=True)
