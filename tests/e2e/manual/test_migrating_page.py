"""Runs the commands of docs/migrating.md for a rehearsal, a move in steps with a registry, and a standby's way back."""

import asyncio
import json
import re
import shlex
from subprocess import PIPE
from urllib.request import Request, urlopen

import pytest
from click.testing import CliRunner

from blumfeld import SchemaReference, SchemaRegistry, SchemaText
from blumfeld.sync import Producer
from cli.mirror.command import mirror
from cluster.ids import TopicPartition
from tests.e2e.copies.backed_up_topics import write
from tests.e2e.copies.mirror_sides import command, commands_of, copy, side, with_mirror
from tests.e2e.copies.mirroring import batches, following
from tests.e2e.harness import blumfeld, wait_for
from tools.mirror import id_search
from tools.mirror import switch as switching
from tools.mirror.follower import Mirror

pytestmark = pytest.mark.release


class Pair:
    def __init__(self, old, new):
        self.old, self.new = old, new

    def words(self, line):
        line = re.sub("(kafka|main)-1:9092", self.old.servers, line)
        return shlex.split(re.sub("(new|standby)-1:9092", self.new.servers, line))

    def run(self, line):
        name, *words = self.words(line)
        if name == "mirror":
            result = CliRunner().invoke(mirror, words)
            assert result.exit_code == 0, result.output
            return result.output
        return blumfeld(name, *words)

    def refusal(self, *words):
        result = command(self.old, self.new, "--switch", *words)
        assert result.exit_code == 1, result.output
        return result.output

    def is_equal(self, topic):
        return batches(self.old.config, {topic: 1}) == batches(self.new.config, {topic: 1})


@pytest.fixture
def pair(tmp_path_factory, monkeypatch):
    monkeypatch.setattr(switching, "_QUIET_S", 0)
    for old in side(tmp_path_factory):
        for new in side(tmp_path_factory):
            yield Pair(old, new)


def registry_url(where):
    return json.loads((where.cluster.local.directory / "cluster.json").read_text())["schema_registry_url"]


def register(where, topic, field):
    """Return the id of a schema with this field."""
    schema = json.dumps({"type": "record", "name": "R", "fields": [{"name": field, "type": "int", "default": 0}]})
    body, headers = json.dumps({"schema": schema}).encode(), {"Content-Type": "application/json"}
    with urlopen(Request(f"{registry_url(where)}/subjects/{topic}-value/versions", body, headers)) as response:
        return json.load(response)["id"]


def test_a_rehearsal_leaves_nothing_behind(pair):
    force, delete = commands_of("A rehearsal")
    key = pair.old.fill("orders")
    pair.old.commit("audit", key, 4)
    copy(pair.old, pair.new, "*")
    pair.run(force)
    write(pair.new.config, "orders", range(50))
    pair.new.commit("audit", key, 60)
    write(pair.old.config, "orders", range(20))
    assert "orders was switched, but the source has records" in pair.refusal()
    pair.run(delete)
    pair.run(commands_of("The steps")[-1])
    assert pair.is_equal("orders")
    assert pair.new.admin.list_group_offsets("audit")[key].offset == 4


def test_what_a_rehearsal_left_in_topics_with_an_idle_source_stops_the_switch(pair):
    written, read, _ = (pair.old.fill(topic) for topic in ("written", "read", "unused"))
    pair.old.commit("audit", read, 4)
    with_mirror(pair.old, pair.new, "*", Mirror.copy_groups)
    pair.run("mirror --from kafka-1:9092 -b new-1:9092 --switch --force")
    write(pair.new.config, written.topic, range(5))
    pair.new.commit("audit", read, 9)
    assert "written was switched with --force, and has records that the source lacks" in pair.refusal()
    assert "the group audit is further there than at the source" in pair.refusal("--exclude-topic", "written")
    switch = commands_of("The steps")[-1]
    pair.run(f"{switch} --topic unused")
    for topic in ("written", "read"):
        pair.new.delete(topic)
    wait_for(lambda: not pair.new.admin.list_group_offsets("audit") or None, "deleted offsets")
    pair.run(switch)
    assert (pair.is_equal("written"), pair.new.admin.list_group_offsets("audit")[read].offset) == (True, 4)
    write(pair.new.config, written.topic, range(5))
    pair.new.commit("audit", read, 9)
    pair.run(switch)


def test_a_move_in_steps_keeps_every_schema_id(pair):
    first, last = commands_of("One application at a time")
    for topic in ("orders", "weather"):
        pair.old.fill(topic)
    schemas = [("orders", "cents"), ("orders", "euros"), ("weather", "celsius")]
    register(pair.old, *schemas[0])
    with following(*pair.words(commands_of("The steps")[1])) as follower:
        pair.run(first)
        write(pair.new.config, "orders", range(5))
        write(pair.old.config, "weather", range(5))
        assert [register(pair.old, *each) for each in schemas] == [1, 2, 3]
        pair.run(last)
        assert follower.wait(120) == 0
    assert pair.is_equal("weather")
    assert [register(pair.new, *each) for each in [("orders", "yen"), *schemas]] == [4, 1, 2, 3]

    # The source's registry was not stopped.
    pair.old.fill("late")
    assert [register(pair.old, "late", field) for field in ("a", "b")] == [4, 5]
    assert "id 4 of late-value is another schema, id 5 of late-value is unknown" in pair.refusal("--topic", "late")


def bury(where, topic, middle):
    """Write a value that the samples of the partition's ends do not reach."""
    where.fill(topic)
    with Producer(where.config) as producer:
        for values in ([b"x" * 1000] * 200, [middle], [b"x" * 1000] * 200):
            for value in values:
                producer.send(topic, value, partition=0)
            producer.flush()


@pytest.fixture
def searched_offsets(monkeypatch):
    """The offsets at which the search has fetched. Each of its steps has time for one batch."""
    offsets, read = [], id_search.IdSearch._read

    async def read_slowly(search, partition, offset, end_offset):
        offsets.append(offset)
        await asyncio.sleep(0.02)
        return await read(search, partition, offset, end_offset)

    monkeypatch.setattr(id_search, "_STEP_MS", 20)
    monkeypatch.setattr(id_search, "_FETCH_BYTES", 1)
    monkeypatch.setattr(id_search.IdSearch, "_read", read_slowly)
    return offsets


def test_a_clash_stops_the_switch_however_long_the_search_takes_until_its_record_is_deleted(pair, searched_offsets):
    assert register(pair.old, "orders", "cents") == register(pair.new, "weather", "celsius")
    bury(pair.old, "buried", b"\0\0\0\0\1\2")
    for _ in range(2):
        assert "in buried, id 1 of orders-value is another schema" in pair.refusal("--topic", "buried")
    pair.old.admin.delete_records({TopicPartition("buried", 0): searched_offsets[-1] + 1})
    pair.run(f"{commands_of('The steps')[-1]} --topic buried")


def test_a_clash_in_a_value_of_eight_bytes_stops_the_switch(pair):
    assert register(pair.old, "orders", "cents") == register(pair.new, "weather", "celsius")
    bury(pair.old, "buried", b"\0\0\0\0\1\x80\x80\1")
    assert command(pair.old, pair.new, "--switch", "--topic", "buried").exit_code == 1


def test_eight_bytes_that_their_schema_cannot_rule_out_leave_the_switch_undecided(pair):
    assert register(pair.old, "shared", "id") == register(pair.new, "shared", "id")
    order = json.dumps({"type": "record", "name": "Order", "fields": [{"name": "id", "type": "R"}]})
    body = json.dumps({"schema": order, "references": [{"name": "R", "subject": "shared-value", "version": 1}]})
    url = f"{registry_url(pair.old)}/subjects/orders-value/versions"
    urlopen(Request(url, body.encode(), {"Content-Type": "application/json"})).close()
    bury(pair.old, "buried", b"\0\0\0\0\2\x80\x80\1")
    refused = command(pair.old, pair.new, "--switch", "--topic", "buried")
    assert (refused.exit_code, "--skip-schemas" in refused.output) == (13, True)
    assert command(pair.old, pair.new, "--switch", "--topic", "buried", "--skip-schemas").exit_code == 0


def test_a_switch_searches_only_what_the_following_mirror_has_left(pair, searched_offsets):
    assert register(pair.old, "orders", "cents") == register(pair.new, "weather", "celsius")
    key = pair.old.fill("clean")
    bury(pair.old, "buried", b"\0\0\0\0\1\2")
    copy(pair.old, pair.new, "clean")
    line = f"{commands_of('The steps')[1]} --exclude-topic _schemas"
    with following(*pair.words(line), stderr=PIPE) as follower, follower.stderr:
        assert any(b"in buried, id 1" in line for line in follower.stderr)
    register(pair.old, "orders", "euros")
    with Producer(pair.old.config) as producer:
        tail = producer.send(key.topic, b"last").result().offset
    pair.run(f"{commands_of('The steps')[-1]} --topic clean")
    assert searched_offsets == [tail]


@pytest.mark.parametrize("ids_max", [0, 1])
def test_records_are_searched_again_for_an_id_that_differs_only_later(pair, monkeypatch, ids_max):
    async def search(mirror):
        while not (problem := await mirror.search_schema_ids()) and mirror.id_search.remaining:
            pass
        assert not problem

    monkeypatch.setattr(id_search, "_IDS_MAX", ids_max)
    assert register(pair.old, "orders", "cents") == register(pair.new, "weather", "celsius")
    bury(pair.old, "buried", b"\0\0\0\0\2\2")
    with_mirror(pair.old, pair.new, "buried", search)
    register(pair.old, "orders", "euros")
    assert "in buried, id 2 of orders-value is unknown" in pair.refusal("--topic", "buried")


def test_beside_a_registry_in_use_only_topics_without_a_clash_are_switched(pair):
    for topic in ("shared", "orders"):
        pair.old.fill(topic)
    assert register(pair.old, "shared", "id") == register(pair.new, "shared", "id")
    assert register(pair.old, "orders", "cents") == register(pair.new, "weather", "celsius")
    assert "a registry of its own" in pair.refusal()
    assert "id 2 of orders-value is another schema" in pair.refusal("--exclude-topic", "_schemas")
    pair.old.fill("failed")
    with Producer(pair.old.config) as producer:
        producer.send("failed", b"\0\0\0\0\2\2").result()
    assert "id 2 of orders-value is another schema" in pair.refusal("--topic", "failed")
    bury(pair.old, "buried", b"\0\0\0\0\2\2")
    assert "id 2 of orders-value is another schema" in pair.refusal("--topic", "buried")
    switch = commands_of("The steps")[-1]
    assert "the two registries differ in id 2" in pair.run(f"{switch} --topic shared")
    bury(pair.old, "numbers", (2 << 24).to_bytes(8))
    pair.run(f"{switch} --topic numbers")
    pair.run(f"{switch} --exclude-topic _schemas --skip-schemas")
    assert pair.is_equal("orders")


def test_a_schema_whose_import_differs_at_the_destination_stops_the_switch(pair):
    pair.old.fill("orders")
    order = json.dumps({"type": "record", "name": "Order", "fields": [{"name": "amount", "type": "R"}]})
    for where, field in ((pair.old, "cents"), (pair.new, "celsius")):
        register(where, "shared", field)
        schema = SchemaText("AVRO", order, [SchemaReference("R", "shared-value", 1)])
        assert SchemaRegistry(registry_url(where)).register("orders-value", schema) == 2
    assert "id 2 of orders-value is another schema" in pair.refusal("--topic", "orders")


def test_a_standby_takes_over_gives_back_and_is_renewed(pair):
    empty_main, follow_standby, switch_back, empty_standby, follow_main = commands_of("A standby's way back")
    main, standby = pair.old, pair.new
    key = main.fill("orders")
    main.commit("audit", key, 4)
    with_mirror(main, standby, "*", Mirror.copy_groups)
    main.cluster.kill(1)
    pair.run(*commands_of("A standby, and a source that is gone"))
    write(standby.config, "orders", range(10))
    standby.commit("audit", key, 15)
    main.cluster.start(1)
    pair.run(empty_main)
    with following(*pair.words(follow_standby)):
        pair.run(switch_back)
    assert main.admin.list_group_offsets("audit")[key].offset == 15
    write(main.config, "orders", range(10))
    main.commit("audit", key, 25)
    assert "to renew a standby" in pair.refusal()
    pair.run(empty_standby)
    with following(*pair.words(follow_main)):
        offsets = main.admin.list_group_offsets("audit")
        wait_for(lambda: standby.admin.list_group_offsets("audit") == offsets or None, "the group's offset", 120)
    assert (pair.is_equal("orders"), standby.end_offset(key)) == (True, 30)
