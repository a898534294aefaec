"""The console's API and `blumfeld watch`, on real clusters. The page itself is tested in tests/console."""

import json
import socket
import time

import psutil
import pytest
from confluent_kafka import Consumer, Producer

from node.runtime import node_lock
from tests.e2e.commands.consoles import cluster_with_console, standalone_console
from tests.e2e.harness import blumfeld, wait_for

pytestmark = pytest.mark.release


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    with cluster_with_console(tmp_path_factory.mktemp("lab"), "--set=group.initial.rebalance.delay.ms=0") as found:
        yield found


def fill(cluster, topic, values, **fields):
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "message.max.bytes": 40_000_000})
    for value in values:
        producer.produce(topic, value, **fields)
    assert producer.flush(60) == 0


def test_a_topic_is_created_configured_and_listed_with_its_size(lab):
    cluster, console = lab
    console.post("topic/create", name="orders", partitions=2, replicas=3, configs={"retention.ms": "100000000"})
    assert "TOPIC_ALREADY_EXISTS" in console.post("topic/create", 404, name="orders", partitions=1, replicas=1)["error"]
    console.post("topic/configure", name="orders", configs={"retention.ms": None, "segment.ms": "700000"})
    console.post("topic/configure", 400, name="orders", configs={"segment.ms": "soon"})

    def overridden():
        return {
            each["name"]: each["value"] for each in console.get("topic", name="orders")["configs"] if each["overridden"]
        }

    wait_for(lambda: overridden() == {"segment.ms": "700000"} or None, "the new config")
    fill(cluster, "orders", [bytes(5000)])

    def size():
        return next((each["size_bytes"] for each in console.get("topics")["topics"] if each["name"] == "orders"), 0)

    wait_for(lambda: (size() or 0) > 5000 or None, "the topic's size")


def test_a_mirrored_topic_is_shown_with_its_source(lab):
    _, console = lab
    console.post("topic/create", name="copy", partitions=1, replicas=3, configs={"blumfeld.mirror.source": "c/t@old:1"})
    expected = "a read-only mirrored topic from old:1 (cluster c); the lag is unknown"
    assert console.get("topic", name="copy")["mirror"] == [expected]


def test_a_search_continues_from_its_cursor_without_skipping_or_repeating(lab):
    cluster, console = lab
    cluster.create_topic("paged", partitions=3)
    for partition in range(3):
        fill(cluster, "paged", [b"%d" % number for number in range(partition, 300, 3)], partition=partition)
    found, cursor = [], None
    while True:
        page = console.post("records/search", topic="paged", text="1", cursor=cursor, **{"from": "beginning"})
        found, cursor = found + [int(record["value"]["text"]) for record in page["records"]], page["cursor"]
        if not page["remaining"]:
            break
    assert sorted(found) == [number for number in range(300) if "1" in str(number)]
    console.post("records/send", topic="paged", key="k", value="ff 01", hex=True, headers={"h": "1"}, partition=2)
    [record] = console.post("records/search", topic="paged", header="h=1", cursor=cursor)["records"]
    assert (record["offset"], record["key"]["text"], record["value"]["hex"]) == (100, "k", "ff01")
    assert console.post("records/search", topic="paged")["records"][-1] == record
    assert console.post("records/search", topic="paged", **{"from": f"@{record['timestamp']}"})["records"] == [record]
    assert console.post("records/search", topic="paged", **{"from": "100"})["records"] == [record]


@pytest.mark.parametrize("text", ["", "1"])
def test_older_pages_neither_skip_nor_repeat_although_timestamps_go_back_and_forth(lab, text):
    cluster, console = lab
    cluster.create_topic(topic := f"older{text}", partitions=3)
    producer = Producer({"bootstrap.servers": cluster.bootstrap})
    now_ms = round(time.time() * 1000)
    for number in range(200):
        producer.produce(topic, str(number), partition=number % 3, timestamp=now_ms + number * 37 % 101)
    assert producer.flush(60) == 0
    pages = [console.post("records/search", topic=topic, text=text)]
    while pages[-1]["before"]:
        pages.append(console.post("records/search", topic=topic, text=text, before=pages[-1]["before"]))
    found = [int(record["value"]["text"]) for page in pages for record in page["records"]]
    assert sorted(found) == [number for number in range(200) if text in str(number)]


def test_records_are_exported_and_sent_again_with_all_their_bytes(lab):
    cluster, console = lab
    cluster.create_topic("exact")
    fill(cluster, "exact", [b"a", b"b" * 20_000, b"c"], key=b"\xff", headers=[("h", b"1"), ("h", None)])
    assert console.post("record/resend", topic="exact", partition=0, offset=1, to="exact")["offset"] == 3
    exported = console.post("records/export", topic="exact", records=[[0, 3], [0, 1], [0, 0], [0, 9]])
    lines = [json.loads(line) for line in exported["text"].splitlines()]
    assert [(each["offset"], each["value"]) for each in lines] == [(3, "b" * 20_000), (1, "b" * 20_000), (0, "a")]
    assert (lines[0]["key_base64"], [each["value"] for each in lines[0]["headers"]]) == ("/w==", ["1", None])
    assert exported["missing"] == 1
    console.post("topic/empty", name="exact")
    assert "no longer" in console.post("records/export", 400, topic="exact", records=[[0, 1]])["error"]
    assert console.post("records/search", topic="exact", cursor={0: 1})["deleted"] == 3


def test_a_record_of_a_topic_that_was_created_again_is_not_sent_again(lab):
    cluster, console = lab
    cluster.create_topic("again")
    fill(cluster, "again", [b"old"])
    place = {"topic": "again", "partition": 0, "offset": 0, "to": "again"}
    place["topic_id"] = console.post("records/search", topic="again")["topic_id"]
    assert console.post("record/resend", **place)["offset"] == 1
    console.post("topic/delete", name="again")
    cluster.create_topic("again")
    fill(cluster, "again", [b"new"])
    assert "created again" in console.post("record/resend", 409, **place)["error"]


def test_a_filter_says_that_it_could_not_decode_a_record(lab):
    cluster, console = lab
    cluster.create_topic("undecodable")
    fill(cluster, "undecodable", [b"\0\0\0\7\7unknown"])
    assert "stored bytes of 1 record" in console.post("records/search", topic="undecodable", field="id=7")["warning"]
    assert console.post("records/search", topic="undecodable", header="h")["warning"] is None


def test_a_record_of_30_mb_is_shortened(lab):
    cluster, console = lab
    cluster.create_topic("large", replicas=1, max_message_bytes="40000000")
    fill(cluster, "large", [b"x" * 30_000_000])
    [record] = wait_for(lambda: console.post("records/search", topic="large")["records"] or None, "the record")
    assert (record["value"]["size"], len(record["value"]["text"])) == (30_000_000, 16 * 1024)


def test_a_tombstone_goes_to_the_partition_that_has_its_key(lab):
    cluster, console = lab
    blumfeld("topic", "create", "hashed", "--partitions", "3", "-b", cluster.bootstrap)
    # librdkafka puts this key in partition 0, and Java's client in partition 1.
    console.post("records/send", topic="hashed", key="a", value="old", partition=0)
    assert console.post("records/send", topic="hashed", key="a", tombstone=True)["partition"] == 0


def test_reading_or_writing_a_missing_topic_does_not_create_it(lab):
    cluster, console = lab
    console.post("records/search", 404, topic="missing")
    console.post("records/send", 404, topic="missing", value="a")
    assert "missing" not in blumfeld("topic", "list", "-b", cluster.bootstrap).stdout


def test_the_offsets_of_a_group_move_only_while_it_has_no_members(lab):
    cluster, console = lab
    cluster.create_topic("bills")
    fill(cluster, "bills", [b"a"] * 10)
    consumer = Consumer(
        {"bootstrap.servers": cluster.bootstrap, "group.id": "a/b <i>", "auto.offset.reset": "earliest"}
    )
    consumer.subscribe(["bills"])
    assert len(consumer.consume(10, timeout=30)) == 10
    group = console.get("group", name="a/b <i>")
    assert (len(group["members"]), bool(group["why"])) == (1, True)
    assert "members" in console.post("group/seek", 400, name="a/b <i>", topic="bills", to="3")["error"]
    consumer.close()
    preview = console.post("group/seek", name="a/b <i>", topic="bills", to="3", dry_run=True)
    assert console.get("group", name="a/b <i>")["total_lag"] == 0
    assert console.post("group/seek", name="a/b <i>", topic="bills", to="3") == preview
    wait_for(lambda: [each["lag"] for each in console.get("groups")["groups"]] == [7] or None, "the group's lag")
    console.post("topic/empty", name="bills")
    assert "includes 7 offsets of bills/0 that the log deleted" in console.get("group", name="a/b <i>")["in_words"][-1]
    previewed = {"name": "a/b <i>", "topic": "bills", "to": "end"}
    assert console.post("group/seek", **previewed, offsets={"0": 5})["moves"] == [{"partition": 0, "from": 3, "to": 10}]
    for offsets in {"0": 11}, {"1": 0}:
        assert "since the preview" in console.post("group/seek", 409, **previewed, offsets=offsets)["error"]
    assert "own state" in console.post("topic/delete", 400, name="__consumer_offsets")["error"]


def test_a_transaction_is_listed_while_it_is_open(lab):
    cluster, console = lab
    cluster.create_topic("payments")
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "transactional.id": "pay"})
    producer.init_transactions(30)
    producer.begin_transaction()
    producer.produce("payments", b"a")
    producer.flush(30)
    [listed] = console.get("transactions")["transactions"]
    assert (listed["transactional_id"], listed["partitions"]) == ("pay", ["payments/0"])
    producer.commit_transaction(30)
    wait_for(lambda: not console.get("transactions")["transactions"] or None, "the end of the transaction")


def test_cross_origin_and_malformed_requests_change_nothing(lab):
    cluster, console = lab
    kill = '{"node": 1, "action": "kill"}'
    assert console.request("GET", "/api/node?node=1&action=kill")[0] in (404, 405)
    assert console.request("POST", "/api/node", kill, {"Origin": "http://other.test"})[0] == 403
    assert console.request("POST", "/api/node", kill, {"Host": "other.test"})[0] == 403
    assert console.request("POST", "/api/node", kill, {"Content-Type": "text/plain"})[0] == 415
    for body in ("", "[]", "[" * 100_000, '{"node": 9, "action": "kill"}', '{"node": 1, "action": "burn"}'):
        assert console.request("POST", "/api/node", body)[0] == 400
    assert console.request("GET", "/../app.py")[0] == 404
    with standalone_console("-b", cluster.bootstrap) as remote:
        assert "--dir" in remote.post("node", 400, node=1, action="kill")["error"]
    assert cluster.node(1).pid is not None


@pytest.mark.parametrize(("fault", "remedy"), [("pause", "resume"), ("cut", "rejoin")])
def test_the_overview_follows_a_node_that_stops_responding(lab, fault, remedy):
    cluster, console = lab
    cluster.create_topic(fault)
    leader = cluster.leader(fault)
    wait_for(lambda: console.get("overview", filter=fault)["partitions"]["rows"] or None, "the topic")
    console.post("node", node=leader, action=fault)

    def failed_over():
        view = console.get("overview", filter=fault)
        [row], node = view["partitions"]["rows"], view["nodes"][leader - 1]
        return (row["leader"] not in (-1, leader) and node["broker"] == "down" and node["process"] != "running") or None

    wait_for(failed_over, "a new leader")
    watched = blumfeld("watch", fault, "--once", "-b", cluster.bootstrap).stdout
    assert f"broker {leader} is down" in watched
    assert "under-replicated" in next(line for line in watched.splitlines() if line.startswith(f"{fault}/0"))
    console.post("node", node=leader, action=remedy)
    wait_for(lambda: console.get("status")["verdict"] == "healthy" or None, "a healthy cluster")


def test_a_request_outlives_the_broker_that_the_console_prefers(lab):
    cluster, console = lab
    # The console keeps its preference until that broker fails, so one of these is it.
    for node_id in (1, 2, 3):
        console.get("overview")
        cluster.kill(node_id)
        try:
            console.get("groups")
        finally:
            cluster.start(node_id)


def test_a_killed_console_starts_again_at_the_next_request(lab):
    cluster, console = lab
    console.get("status")
    [server] = psutil.Process(node_lock.owner(cluster.local.directory / "console")).children()
    server.kill()
    server.wait(60)
    assert console.get("status")["bootstrap_servers"]


def test_an_unreachable_cluster_is_reported_with_advice():
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        with standalone_console("-b", f"127.0.0.1:{closed.getsockname()[1]}") as console:
            status = console.get("status")
    assert status["verdict"] == "unreachable"
    assert "blumfeld up" in status["problems"][0]


def test_the_console_of_a_secured_cluster_needs_its_token_and_stops_with_the_cluster(tmp_path):
    with cluster_with_console(tmp_path, "--secure", "-n", "1") as (_, console):
        assert console.request("GET", "/api/status", headers={"Authorization": ""})[0] == 401
        assert console.get("status")["verdict"] == "healthy"
        with standalone_console("--dir", str(tmp_path)) as second:
            assert second.token not in ("", console.token)
    with pytest.raises(ConnectionRefusedError):
        console.request("GET", "/")
