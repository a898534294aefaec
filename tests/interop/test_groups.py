"""Classic consumer groups with every client: assignments and redelivery when members join, leave and crash.

Members commit after they read. So no record may be skipped, and no record may be read again after its commit was
acknowledged.
"""

import itertools
from collections.abc import Iterator

import pytest

from tests.e2e.harness import wait_for
from tests.interop.console import Console
from tests.interop.members import KINDS, Group, Kind, all_read, come_and_go, share
from tests.interop.numbers import PARTITIONS, Numbers
from tests.interop.programs import run_main
from tests.interop.retries import SESSION_EXPIRY
from tests.interop.runs import Target, need

pytestmark = [pytest.mark.release, SESSION_EXPIRY]

_names = itertools.count()


@pytest.fixture
def source(target: Target) -> Numbers:
    return Numbers(target.bootstrap, f"numbers-{next(_names)}-{id(target)}")


@pytest.fixture(params=KINDS)
def kind(request: pytest.FixtureRequest) -> Kind:
    found = KINDS[request.param]
    need(found.missing)
    return found


@pytest.fixture
def group(kind: Kind, source: Numbers) -> Iterator[Group]:
    with Group(kind, source.bootstrap, source.topic, f"group-of-{source.topic}") as found:
        yield found


def test_partitions_are_reassigned_when_members_join_leave_and_crash(group: Group, source: Numbers) -> None:
    come_and_go(group, source)


@pytest.mark.smoke
def test_a_group_resumes_at_its_committed_offsets(group: Group, source: Numbers) -> None:
    numbers = source.write(40)
    first = group.start()
    all_read(group, numbers)
    first.close()
    last = len(group.events)
    numbers = source.write(40)
    second = group.start()
    all_read(group, numbers)
    second.close()
    again = [event.fields for event in group.events[last:] if event.fields["event"] == "record"]
    assert {fields["value"] for fields in again} == set(range(40, 80))
    assert len(again) == 40


def test_a_restarted_static_member_gets_its_partitions_back(kind: Kind, group: Group, source: Numbers) -> None:
    """KIP-345: the other members see no rebalance."""
    if not kind.static:
        pytest.skip("the client has no static members")
    first, second = group.start("one"), group.start("two")
    share(first, second)
    all_read(group, source.write(40))
    before, changes = second.partitions, len(first.assignments)
    second.kill()
    numbers = source.write(40)
    back = group.start("two")
    wait_for(lambda: back.partitions == before or None, "the partitions it had")
    all_read(group, numbers)
    assert len(first.assignments) == changes
    assert group.redelivered_behind_a_commit() == []


@pytest.fixture
def tool_group(source: Numbers) -> Iterator[Group]:
    need(Console().missing())
    with Group(KINDS["confluent-kafka"], source.bootstrap, source.topic, f"group-of-{source.topic}") as found:
        yield found


def consumer_groups(source: Numbers, *arguments: str) -> list[list[str]]:
    """Run kafka-consumer-groups and return the words of each output line."""
    name = "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand"
    output = run_main(name, "--bootstrap-server", source.bootstrap, *arguments)
    return [line.split() for line in output.decode().splitlines() if line.strip()]


def test_kafkas_own_tool_shows_members_and_lag_and_moves_offsets(tool_group: Group, source: Numbers) -> None:
    group = tool_group
    member = group.start()
    member.has(PARTITIONS)
    all_read(group, source.write(40))
    named = ("--group", group.name)
    wait_for(lambda: lags(consumer_groups(source, "--describe", *named)) == [0] * PARTITIONS or None, "no lag")
    state = consumer_groups(source, "--describe", *named, "--state")[-1]
    assert state[0] == group.name
    assert "Stable" in state
    assert len(consumer_groups(source, "--describe", *named, "--members")) == 2
    assert [group.name] in consumer_groups(source, "--list")
    member.close()
    source.write(40)
    assert lags(consumer_groups(source, "--describe", *named)) == [10] * PARTITIONS
    moved = ("--reset-offsets", *named, "--topic", source.topic, "--to-offset", "5", "--execute")
    consumer_groups(source, *moved)
    assert lags(consumer_groups(source, "--describe", *named)) == [15] * PARTITIONS
    last = len(group.events)
    group.start().has(PARTITIONS)
    wait_for(lambda: len(records_after(group, last)) == 60 or None, "all records from offset 5")
    assert min(offset for _, offset in records_after(group, last)) == 5
    group.members[-1].close()
    consumer_groups(source, "--delete", *named)
    assert [group.name] not in consumer_groups(source, "--list")


def lags(lines: list[list[str]]) -> list[int]:
    """Return the lag of each partition, in partition order."""
    header = next(line for line in lines if "LAG" in line)
    rows = [line for line in lines if line[0] not in ("GROUP", "Consumer") and len(line) >= len(header) - 3]
    by_partition = {int(row[header.index("PARTITION")]): int(row[header.index("LAG")]) for row in rows}
    return [by_partition[number] for number in sorted(by_partition)]


def records_after(group: Group, position: int) -> set[tuple[int, int]]:
    """Return (partition, offset) of the records read after the event at `position`."""
    fields = [event.fields for event in group.events[position:] if event.fields["event"] == "record"]
    return {(record["partition"], record["offset"]) for record in fields}
