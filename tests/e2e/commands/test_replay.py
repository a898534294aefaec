"""`blumfeld replay` and the console's scans on a real cluster: no record is sent twice, and none is hidden."""

import asyncio
import json
import os
import re
import subprocess
import sys
import time
from contextlib import aclosing
from pathlib import Path

import duckdb
import pytest

from blumfeld import Avro
from blumfeld.sync import Consumer, Producer
from cluster.errors import KafkaError
from cluster.ids import TopicPartition
from tests.e2e.commands.consoles import cluster_with_console
from tests.e2e.harness import blumfeld, wait_for
from tools.registry_target import RegistryTarget
from tools.replay import replay
from tools.replay.ledger import Ledger
from tools.search.decoding import RecordDecoding
from tools.target import Target

pytestmark = pytest.mark.release


PAGE = (Path(__file__).parents[3] / "docs" / "records.md").read_text()
AN_HOUR_AGO_MS = round(time.time() * 1000) - 3_600_000


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    directory = tmp_path_factory.mktemp("lab")
    with cluster_with_console(directory, "-n", "1") as (cluster, console):
        yield cluster, console, lambda *words: blumfeld(*words, "--dir", str(directory), check=False)


def dead_letters(cluster, origin, values, *, prefix="__connect.errors.", partitions=1, **options):
    """Create `origin` and `dlq.origin`. The error of a dead letter is `odd` or `even`, and its number."""
    cluster.create_topic(origin, partitions=partitions, replicas=1)
    cluster.create_topic(f"dlq.{origin}", replicas=1, **{"errors.deadletterqueue.group.enable": "true"})
    with Producer(bootstrap_servers=cluster.bootstrap, **options) as producer:
        for number, value in enumerate(values):
            error = f"{'odd' if number % 2 else 'even'} {number}"
            own = {"topic": origin, "partition": str(partitions - 1), "offset": str(number), "group": origin}
            own |= {"exception.message": error, "exception": error}
            headers = {prefix + name: text for name, text in own.items()} | {"trace": "7"}
            producer.send(
                f"dlq.{origin}", value, headers=headers, timestamp_ms=None if value is None else AN_HOUR_AGO_MS
            )


def records(cluster, topic, partition=0):
    """Return the committed records, once no transaction is open."""
    key, found = TopicPartition(topic, partition), []
    with Consumer(bootstrap_servers=cluster.bootstrap, isolation_level="read_uncommitted") as uncommitted:
        end = uncommitted.end_offsets([key])[key]
    with Consumer(bootstrap_servers=cluster.bootstrap, isolation_level="read_committed") as consumer:
        consumer.assign([key])
        consumer.seek(key, 0)
        wait_for(lambda: found.extend(consumer.poll(20)) or consumer.position(key) >= end or None, "the records")
    return found


def values(cluster, topic, partition=0):
    return [record.value for record in records(cluster, topic, partition)]


def scan(console, path, **arguments):
    step = console.post(path, **arguments)
    while not step["is_done"]:
        step = console.post("scan/advance", scan=step["scan"])
    return step


def test_a_filtered_run_hides_no_other_dead_letter_and_a_second_run_repeats_none(lab):
    cluster, _, command = lab
    dead_letters(cluster, "jobs", [b"\xff%d" % number for number in range(4)], partitions=2)
    preview = command("replay", "dlq.jobs")
    rows = re.findall(r"^(\d) +(\d) +jobs +(.*)", preview.stdout, re.MULTILINE)
    assert rows == [
        ("2", "0", "even #"),
        ("2", "0", "odd #"),
    ]
    misspelled = command("replay", "dlq.jobs", "--where", "@.headers.tarce != 1", "--send")
    assert (misspelled.returncode, "nothing is sent" in misspelled.stderr) == (2, True)
    assert "no dead letter has this error, origin and group" in command("replay", "dlq.jobs", "--origin", "jbos").stderr
    assert values(cluster, "jobs", 1) == []

    assert command("replay", "dlq.jobs", "--error", "odd", "--send").stdout.endswith("sent 2 records\n")
    assert command("replay", "dlq.jobs", "--send").stdout.endswith("sent 2 records\n")
    sent = records(cluster, "jobs", 1)
    assert [each.value for each in sent] == [b"\xff1", b"\xff3", b"\xff0", b"\xff2"]
    assert {(each.headers, each.timestamp > AN_HOUR_AGO_MS) for each in sent} == {((("trace", b"7"),), True)}


def test_runs_that_fail_are_cancelled_or_overtaken_send_each_record_once(lab, monkeypatch):
    cluster, expected = lab[0], [b"%d" % number for number in range(9)]
    dead_letters(cluster, "mails", expected)
    monkeypatch.setattr(replay, "RECORDS_PER_TRANSACTION", 2)
    target, add = Target(bootstrap_servers=cluster.bootstrap, timeout_ms=30_000, settings={}), Ledger.add

    async def run(in_transaction=None):
        """`in_transaction` runs once, when the first records and their entries are in the logs but not committed."""

        async def add_and_disturb(ledger, producer, sent):
            monkeypatch.setattr(Ledger, "add", add)
            entries = await add(ledger, producer, sent)
            await producer.flush()
            await in_transaction()
            return entries

        if in_transaction is not None:
            monkeypatch.setattr(Ledger, "add", add_and_disturb)
        decoding = RecordDecoding(RegistryTarget(target=target))
        async with replay.open_replay(target.config(), decoding, replay.Choice(topic="dlq.mails")) as running:
            for steps in (running.survey(), running.send()):
                async with aclosing(steps):
                    async for _ in steps:
                        pass
        return running.sent

    async def fail():
        raise ZeroDivisionError

    async def main():
        with pytest.raises(ZeroDivisionError):
            await run(fail)

        async def cancel():
            task.cancel()

        await asyncio.wait([task := asyncio.create_task(run(cancel))])
        assert task.cancelled()

        async def overtake():
            assert await run() == 8

        with pytest.raises(KafkaError, match="another replay"):
            await run(overtake)
        assert await run() == 0

    asyncio.run(main())
    assert values(cluster, "mails") == expected


def test_letters_that_the_origin_refuses_are_named_and_no_other_record_is_aborted(lab):
    cluster, _, command = lab
    sizes = [5000 if number in (0, 25) else 400 for number in range(60)]
    dead_letters(cluster, "small", [b"v" * size for size in sizes])
    command("topic", "alter", "small", "--set", "max.message.bytes=1000")
    for sent in (58, 0):
        done = command("replay", "dlq.small", "--send")
        assert (done.returncode, done.stdout.endswith(f"sent {sent} records\n")) == (1, True)
        assert re.findall(r"at offset (\d+) is not sent: .*MESSAGE_TOO_LARGE", done.stderr) == ["0", "25"]
    assert len(command("consume", "small", "--until", "end").stdout.split()) == 58


def test_csv_is_typed_and_dead_letters_are_repaired_with_their_own_schema(lab, tmp_path):
    cluster, console, command = lab
    fields = [{"name": "id", "type": "long"}, {"name": "city", "type": "string"}]
    bills = Avro(cluster.local.schema_registry_url, {"type": "record", "name": "Bill", "fields": fields})
    dead_letters(cluster, "bills", [{"id": 2**60 + n, "city": "Bnon"} for n in range(2)], value_serializer=bills)
    place = {"topic": "dlq.bills", "partition": 0, "offset": 0}
    text = console.get("replay/value", **place)["text"]
    assert scan(console, "replay/send-one", **place, value=text.replace("Bnon", "Brno"), is_changed=True)["sent"] == 1
    for pipe, problem in ("sed s/city/town/", "no longer fits its schema"), ("sed d", "0 lines for 1 value"):
        failed = command("replay", "dlq.bills", "--pipe", pipe, "--send")
        assert (failed.returncode, problem in failed.stderr) == (1, True)
    assert command("replay", "dlq.bills", "--pipe", "sed s/Bnon/Bonn/", "--send").returncode == 0
    (tmp_path / "bills.csv").write_text("id,city\n7,10115\n")
    command("produce", "bills", "--file", str(tmp_path / "bills.csv"), "--subject", "dlq.bills-value")
    printed = command("consume", "bills", "--until", "end", "--where", "@.value.id > 0").stdout.splitlines()
    expected = [(2**60, "Brno"), (2**60 + 1, "Bonn"), (7, "10115")]
    assert [tuple(json.loads(line).values()) for line in printed] == expected


def test_replay_and_redrive_send_originals_and_leave_out_what_the_other_has_sent(lab):
    cluster, console, command = lab
    dead_letters(cluster, "queue", [None] * 2, prefix="__dlq.errors.")
    with Producer(bootstrap_servers=cluster.bootstrap) as producer:
        for value in (b"a", b"b"):
            producer.send("queue", value, timestamp_ms=AN_HOUR_AGO_MS)
    command("group", "config", "queue", "--set", "errors.deadletterqueue.topic.name=dlq.queue")
    assert scan(console, "replay/send-one", topic="dlq.queue", partition=0, offset=1)["sent"] == 1
    assert "sent 1 dead letter" in command("group", "redrive", "queue").stdout
    assert [each["waiting"] for each in scan(console, "replay/preview", topic="dlq.queue")["groups"]] == [0, 0]
    assert values(cluster, "queue") == [b"a", b"b", b"b", b"a"]


def test_the_console_sends_only_what_its_preview_has_shown(lab):
    cluster, console, _ = lab
    dead_letters(cluster, "shown", [b"0", b"1"])
    plan = scan(console, "replay/preview", topic="dlq.shown")
    headers = {"__connect.errors.topic": "shown", "__connect.errors.exception.message": "odd 3"}
    console.post("records/send", topic="dlq.shown", value="later", headers=headers)
    request = {
        "topic": "dlq.shown",
        "ends": plan["ends"],
        "kinds": [it["kind"] for it in plan["groups"] if it["error"] == "odd #"],
    }
    assert "created again" in console.post("replay/send", 409, **request, topic_id="other")["error"]
    assert scan(console, "replay/send", **request, topic_id=plan["topic_id"])["sent"] == 1
    assert values(cluster, "shown") == [b"1"]


def test_a_compacted_topic_is_a_table_behind_transactions_and_can_be_emptied(lab):
    cluster, console, command = lab
    console.post("topic/create", name="table", partitions=1, replicas=1, configs={"cleanup.policy": "compact"})
    with Producer(bootstrap_servers=cluster.bootstrap, transactional_id="table") as producer:
        for value, end in ("committed", producer.commit), ("aborted", producer.abort), ("open", producer.flush):
            producer.begin()
            producer.send("table", value, key="k")
            producer.flush()
            end()
        table = scan(console, "records/latest", topic="table")
        assert [each["value"]["text"] for each in table["records"]] == ["committed"]
        assert table["notes"] == ["an open transaction holds back 1 offset"]
        counted = command("consume", "table", "--count-by", "@.value", "--json", "--timeout", "3s")
        assert (counted.returncode, counted.stdout) == (1, "")
        assert "an open transaction holds back 1 offset" in counted.stderr
        searched = command("consume", "table", "--until", "end", "--key", "k", "--timeout", "3s")
        assert (searched.returncode, searched.stdout) == (1, "committed\n")
        assert "an open transaction holds back 1 offset" in searched.stderr
        producer.commit()
    assert values(cluster, "table") == [b"committed", b"open"]
    console.post("topic/empty", name="table")
    assert scan(console, "records/latest", topic="table")["records"] == []
    assert "before --until have been deleted from table/0" in command("consume", "table", "--until", "1").stderr


def test_the_searches_of_the_manual_run(lab, tmp_path, monkeypatch):
    cluster = lab[0]
    for name in ("orders", "large-orders"):
        cluster.create_topic(name, replicas=1)
    script = re.search(r"```sh\n(.*?)```", PAGE, re.DOTALL)[1]
    (tmp_path / "orders.csv").write_text("id,status,cents\n19,paid,700\n190,failed,9000\n19,refunded,700\n")
    output = subprocess.check_output(
        ["sh", "-ec", f'blumfeld() {{ command blumfeld "$@" -b {cluster.bootstrap}; }}\n{script}'],
        env={**os.environ, "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"},
        cwd=tmp_path,
        text=True,
        timeout=120,
    )
    assert re.search(r"^1 +failed$", output, re.MULTILINE)
    rows = (tmp_path / "table.csv").read_text().splitlines()
    assert [row.split(",", 4)[4] for row in rows[1:]] == ['190,"failed",9000', '19,"refunded",700']
    monkeypatch.chdir(tmp_path)
    query = re.search(r"```sql\n(.*?)```", PAGE, re.DOTALL)[1]
    with duckdb.connect(config={"autoinstall_known_extensions": False}) as database:
        assert sorted(database.sql(query).fetchall()) == [("failed", 9000), ("refunded", 700)]
    assert values(cluster, "large-orders") == [b'{"id":"190","status":"failed","cents":9000}']


@pytest.mark.parametrize("loss", ["clear", "delete --yes"])
@pytest.mark.parametrize("has_failed", [False, True])
def test_a_ledger_that_lacks_a_run_is_named_although_another_topic_was_replayed_since(tmp_path, loss, has_failed):
    def run(line):
        return blumfeld(*line.split(), "--dir", str(tmp_path), check=False)

    def is_named_by_a_backup():
        output = run(f"backup {tmp_path / 'backup'}").stdout
        assert "backed up" in output
        return "what replays of dlq.jobs have sent" in output

    with cluster_with_console(tmp_path, "-n", "1") as (cluster, _):
        dead_letters(cluster, "jobs", [b"0", b"1"])
        dead_letters(cluster, "other", [b"0"])
        assert run("replay dlq.jobs --error even --send").returncode == 0
        if has_failed:
            assert run("replay dlq.jobs --pipe false --send").returncode == 1
        assert (is_named_by_a_backup(), "_blumfeld_replays" in run("replay dlq.jobs").stderr) == (False, False)
        assert "may now send those records again" in run(f"topic {loss} _blumfeld_replays").stderr
        assert run("replay dlq.other --send").returncode == 0
        is_named, warnings = is_named_by_a_backup(), run("replay dlq.jobs --send").stderr
        assert (is_named, ("lacks the last run" if has_failed else "--in-doubt") in warnings) == (True, True)


def test_run_in_another_group_passes_over_a_replayed_record_and_only_a_terminal_is_asked(lab):
    cluster, _, command = lab
    for topic in "sales", "sales.dead":
        cluster.create_topic(topic, replicas=1)
    handled, broken = {"billing": [], "totals": []}, {b"20"}

    def work(group, until):
        def handle(record):
            if group == "billing" and record.value in broken:
                raise ValueError("unknown currency")
            handled[group].append(record.value)
            if record.value == until:
                consumer.stop()

        with Consumer(bootstrap_servers=cluster.bootstrap, group_id=group) as consumer:
            consumer.subscribe("sales")
            consumer.run(handle, retries=0, concurrency=1, dead_letter_topic="sales.dead", handle_signals=False)

    def sell(*amounts):
        with Producer(bootstrap_servers=cluster.bootstrap) as producer:
            for amount in amounts:
                producer.send("sales", amount, key=b"shop")
        for group in handled:
            work(group, amounts[-1])

    sell(b"20", b"30")
    broken.clear()
    line = [sys.executable, "-P", "-m", "blumfeld", "replay", "sales.dead", "--send", "-b", cluster.bootstrap]
    script = subprocess.run(line, input="all-groups\n", capture_output=True, text=True, timeout=60)
    assert (script.returncode, "failed in billing would also reach totals" in script.stderr) == (2, True)
    assert values(cluster, "sales") == [b"20", b"30"]

    keyboard, terminal = os.openpty()
    with open(keyboard, "wb", buffering=0) as keys, open(terminal, "rb") as stdin:
        keys.write(b"failed-group\n")
        asked = subprocess.run(line, stdin=stdin, capture_output=True, text=True, timeout=60)
    assert asked.stdout.endswith("sent 1 record\n"), asked.stderr
    assert command("replay", "sales.dead", "--send", "--for", "all-groups").stdout.endswith("sent 0 records\n")
    sell(b"40")
    assert handled == {"billing": [b"30", b"20", b"40"], "totals": [b"20", b"30", b"40"]}
