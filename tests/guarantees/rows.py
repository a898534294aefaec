"""One story for each failure in the table of guarantees.

A site has three nodes with the settings of `blumfeld up`. `site.down(ways)` takes nodes down at the same time, each in
its way: "stop", "kill", "power", or "disk", which also loses the disk. `site.up` does not wait for the nodes.
"""

import asyncio
import re
from contextlib import suppress

from client.admin.cluster import ElectionType
from client.admin.health import check_health
from cluster.errors import KafkaError
from tests.guarantees.application import Application, until

NODES = (1, 2, 3)
UNFLUSHED = {"flush.messages": str(2**63 - 1)}
#: Longer than the controllers need for an election and for fencing.
SLOW_START_S = 5
#: The default of log.retention.check.interval.ms.
RETENTION_CHECK_S = 300
WARNING_WAIT_S = 30


async def started(site, configs=None):
    application = Application(site.client)
    await application.create(configs or {})
    application.start()
    await application.progress()
    # A power cut then leaves logs that are shorter, but look whole.
    for node in NODES:
        site.sync(node)
    await application.progress()
    return application


async def in_sync(application, count=3):
    async def is_in_sync():
        with suppress(KafkaError):
            topics = await application.admin.list_topics(internal=True, timeout_ms=2000)
            return topics and all(len(each.isr) == count for topic in topics for each in topic.partitions.values())

    await until(is_in_sync)


async def one_node_fails(site):
    application = await started(site)
    for node, way in zip(NODES, ("kill", "power", "disk"), strict=True):
        await site.down({node: way})
        await application.progress()
        await in_sync(application, 2)
        site.up(node)
        await in_sync(application)
    await application.check()


async def one_node_is_cut_off(site):
    application = await started(site)
    site.cut_off(1)
    await application.check()


async def two_nodes_lose_power(site):
    application = await started(site)
    await site.down({2: "power", 3: "power"})
    await site.down({1: "stop"})
    site.up(2, 3)
    await asyncio.sleep(SLOW_START_S)
    site.up(1)
    await application.check()


async def all_nodes_are_killed(site):
    application = await started(site)
    await application.crash_in_a_transaction()
    await site.down(dict.fromkeys(NODES, "kill"))
    site.up(*NODES)
    await application.check()


async def all_nodes_lose_power(site):
    application = await started(site)
    await application.crash_in_a_transaction()
    await site.down(dict.fromkeys(NODES, "power"))
    site.up(1, 2)
    await application.check()
    site.up(3)
    await in_sync(application)


async def all_nodes_lose_power_without_flushing(site):
    application = await started(site, UNFLUSHED)
    await application.crash_in_a_transaction()
    on_one_disk = list(application.acknowledged)
    site.sync(1)
    await site.down(dict.fromkeys(NODES, "power"))
    site.up(2, 3)
    await asyncio.sleep(SLOW_START_S)
    site.up(1)
    await application.check_orders(on_one_disk)


async def the_last_two_nodes_are_killed(site):
    application = await started(site)
    await site.down({1: "kill"})
    await in_sync(application, 2)
    await asyncio.sleep(SLOW_START_S)
    await site.down({2: "kill", 3: "kill"})
    site.up(2, 3)
    await application.check()


async def one_clock_is_days_ahead(site):
    application = await started(site)
    await application.check()
    site.shift_clock(1, 8 * 86_400_000)
    await asyncio.sleep(RETENTION_CHECK_S + SLOW_START_S)
    site.shift_clock(1, 0)
    await site.down({2: "stop"})
    await application.check()


async def one_clock_is_days_behind(site):
    application = await started(site)
    site.shift_clock(1, -8 * 86_400_000)
    await application.progress()
    await application.check()
    assert not application.refusals


async def one_file_has_wrong_settings(site):
    application = await started(site)
    await site.down({1: "stop"})
    site.edit_file(
        1, {"log.retention.ms": "1", "log.retention.check.interval.ms": "500", "log.cleanup.policy": "compact,delete"}
    )
    site.up(1)
    await in_sync(application)
    await application.admin.elect_leaders(ElectionType.PREFERRED)
    await asyncio.sleep(SLOW_START_S)
    warnings = (await check_health(application.admin, 10_000)).warnings()
    assert any("'1' in the file of broker 1" in each for each in warnings), warnings
    await application.check()


async def one_port_is_hidden_from_the_other_nodes(site):
    application = await started(site)
    site.hide_port(1)
    await asyncio.sleep(3 * SLOW_START_S)
    await application.progress()
    # The preferred leader is in sync again, and would get its partitions back within this time.
    await asyncio.sleep(2 * SLOW_START_S)
    health = await check_health(application.admin, 10_000)
    assert {each.leader_id for each in health.partitions} == {2, 3}
    assert any("broker 2 cannot reach broker 1" in each for each in health.warnings()), health.warnings()
    await application.check()


async def one_broker_reaches_no_other_broker(site):
    application = await started(site)
    for node in (2, 3):
        site.hide_port(node, sources=(1,))
    await asyncio.sleep(SLOW_START_S)
    await application.check()
    health = await check_health(application.admin, 10_000)
    assert {each.leader_id for each in health.partitions} <= {2, 3}


async def a_disk_has_a_foreign_folder(site):
    application = await started(site)
    await site.down({1: "stop"})
    site.put_file(1, "backup-20261229", "archive.tar")
    site.up(1)
    await in_sync(application)
    await application.check()
    assert site.has_file(1, "backup-20261229/archive.tar")


ROWS = (
    one_node_fails,
    one_node_is_cut_off,
    two_nodes_lose_power,
    all_nodes_are_killed,
    the_last_two_nodes_are_killed,
    all_nodes_lose_power,
    all_nodes_lose_power_without_flushing,
    one_clock_is_days_ahead,
    one_clock_is_days_behind,
    one_file_has_wrong_settings,
    one_port_is_hidden_from_the_other_nodes,
    one_broker_reaches_no_other_broker,
    a_disk_has_a_foreign_folder,
)

_FENCED = "fencing broker"
_RESTARTED = "the replicas are back after a crash"
#: For each row, what the nodes' warnings must say, as regular expressions.
WARNINGS = {
    one_node_fails: (f"{_FENCED} 1", f"{_FENCED} 2", "broker 3 is back with an empty or different disk"),
    one_node_is_cut_off: (f"{_FENCED} 1", "no majority of the controllers .* from here 1@"),
    two_nodes_lose_power: (f"{_FENCED} 2", f"{_FENCED} 3"),
    all_nodes_are_killed: (_RESTARTED,),
    the_last_two_nodes_are_killed: (f"{_FENCED} 1", _RESTARTED),
    all_nodes_lose_power: (_RESTARTED,),
    all_nodes_lose_power_without_flushing: (_RESTARTED,),
    one_clock_is_days_ahead: (r"the clock of broker 1 is \d+ s ahead",),
    one_clock_is_days_behind: (r"the clock of broker 1 is \d+ s behind",),
    one_file_has_wrong_settings: ("log.retention.ms is '1' in the file of broker 1",),
    one_port_is_hidden_from_the_other_nodes: ("leadership of .* cannot reach broker 1",),
    one_broker_reaches_no_other_broker: ("broker 1 cannot reach broker 2",),
    a_disk_has_a_foreign_folder: ("backup-20261229 is no log of this broker",),
}


async def until_named_in(read_warnings, row):
    """Call this after the row. A failure that lasts is logged after some seconds, and the row may end sooner."""

    def missing():
        warnings = read_warnings()
        return [each for each in WARNINGS[row] if not any(re.search(each, line) for line in warnings)]

    for _ in range(WARNING_WAIT_S):
        if missing():
            await asyncio.sleep(1)
    assert not missing(), f"no warning has {missing()}:\n" + "\n".join(read_warnings())
