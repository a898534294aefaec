"""The REST proxy produces and consumes for real clusters, and loses no record silently."""

import base64
import gzip
import json
import os
import re
import shutil
import signal
import ssl
import subprocess
import sys
import threading
import time
from contextlib import closing, contextmanager, suppress
from http.client import HTTPConnection
from itertools import count, groupby, islice
from urllib.parse import urlsplit

import httpx
import psutil
import pytest

from blumfeld.sync import Admin, Producer
from node.runtime import node_lock
from testkit.local.cluster import load
from testkit.local.free_ports import free_ports
from tests.e2e.harness import blumfeld, read_all, wait_for
from tests.e2e.processes import resident_bytes
from tests.e2e.rest.rest_proxies import PAGE, Proxy
from tests.e2e.shell import run
from tools.rest.routes import ROUTES

AVRO = {
    "type": "record",
    "name": "Order",
    "fields": [
        {"name": "note", "type": ["null", "string"]},
        {"name": "at", "type": {"type": "long", "logicalType": "timestamp-millis"}},
    ],
}


def in_base64(data):
    return base64.b64encode(data).decode()


@contextmanager
def local_proxy(directory, *options, nodes=1):
    where = ("--dir", str(directory))
    servers = ("--no-console", "--registry-port", "0", "--rest-proxy-port", "0")
    blumfeld("up", "-n", str(nodes), "--detach", "--port", str(free_ports(nodes)), *servers, *options, *where)
    try:
        trust = ssl.create_default_context(cafile=directory / "ca.pem") if "--secure" in options else True
        with closing((found := Proxy(load(directory).rest_proxy_url, directory, verify=trust)).http):
            yield found
    finally:
        blumfeld("down", *where)
    assert "Traceback" not in (directory / "rest-proxy" / "rest-proxy.log").read_text()


def server_pid(directory):
    (server,) = psutil.Process(node_lock.owner(directory / "rest-proxy")).children()
    return server.pid


@pytest.fixture(scope="module")
def proxy(tmp_path_factory):
    with local_proxy(tmp_path_factory.mktemp("cluster"), "--set=auto.create.topics.enable=false") as found:
        yield found


@pytest.mark.skipif(not shutil.which("curl"), reason="needs curl")
def test_the_commands_of_the_manual_lead_from_curl_to_a_consumer(tmp_path):
    commands = "\n".join(re.findall(r"```sh\n(.*?)```", PAGE, re.DOTALL))
    output = run(tmp_path, "blumfeld", "run", "--", "sh", "-ec", commands, no_proxy="*")
    assert output.count('"key":"ann","value":{"id": 1, "cents": 1250}') == 2
    assert output.count('"key":"eve","value":{"id":3}') >= 2
    assert re.search(r"orders +0 +3 +3 +0", output)


@pytest.mark.parametrize(
    ("format_name", "key", "value", "schema"),
    [
        ("json", {"id": 1}, ["ü", 1.5, None], None),
        ("binary", in_base64(b"\0\xff"), in_base64(b"\xfe"), None),
        ("text", "ü", 'a "line"\n', None),
        ("avro", "ann", {"note": {"string": "a"}, "at": 1_700_000_000_000}, json.dumps(AVRO)),
        ("protobuf", "ann", {"id": 7}, 'syntax = "proto3"; message Order { int32 id = 1; }'),
        ("jsonschema", "ann", {"id": 7}, '{"type": "object", "required": ["id"]}'),
    ],
)
def test_each_format_returns_what_was_sent(proxy, format_name, key, value, schema):
    topic = proxy.topic()
    record = {"key": key, "value": value, "timestamp": 1234, "headers": [{"key": "h", "value": in_base64(b"1")}]}
    written = proxy.post(topic, [record, {"value": None}], format_name, value_schema=schema).json()
    assert [each["offset"] for each in written["offsets"]] == [0, 1]
    assert (written["value_schema_id"] is None) == (schema is None)
    first, second = proxy.stored(topic, format=format_name)
    assert first == {**record, "topic": topic, "partition": 0, "offset": 0}
    assert (second["key"], second["value"]) == (None, None)


def test_other_readers_get_the_avro_value_of_a_schema_id_and_a_string_key(proxy):
    topic, value = proxy.topic(), {"note": "a", "at": 0}
    schema_id = proxy.post(topic, [{"value": value}], "avro", value_schema=json.dumps(AVRO)).json()["value_schema_id"]
    assert proxy.post(topic, [{"key": "ann", "value": value}], "avro", value_schema_id=schema_id).status_code == 200
    lines = blumfeld("consume", topic, "--from", "1", "-e", "--json", "--dir", str(proxy.directory)).stdout
    assert json.loads(lines)["key"] == "ann"
    assert "1970-01-01" in lines


GOOD = {"key": "k", "value": {"note": None, "at": 1}}


@pytest.mark.parametrize(
    ("bad", "code"),
    [
        ({**GOOD, "partition": 1}, 40402),
        ({**GOOD, "partition": "first"}, 42206),
        ({**GOOD, "timestamp": 10**15}, 42206),
        ({**GOOD, "headers": [{"key": "h", "value": "no base64!"}]}, 42206),
        ({**GOOD, "vaule": 1}, 42206),
        ({**GOOD, "key": None}, 42206),
        ({**GOOD, "key": {"id": 1}}, 42201),
        ({**GOOD, "value": {"note": 1, "at": 1}}, 42203),
        ({**GOOD, "value": {"note": "x" * 3000, "at": 1}}, 413),
    ],
    ids=lambda each: str(each)[-40:],
)
def test_one_bad_record_keeps_the_whole_request_from_being_written(proxy, bad, code):
    topic = "strict"
    if topic not in proxy.call("GET", "/topics"):
        configs = ("--set", "cleanup.policy=compact", "--set", "max.message.bytes=2000")
        blumfeld("topic", "create", topic, "-p", "1", *configs, "--dir", str(proxy.directory))
    refusal = proxy.post(topic, [GOOD, bad], "avro", value_schema=json.dumps(AVRO)).json()
    assert (refusal["error_code"], refusal["record"]) == (code, 1)
    assert proxy.call("GET", f"/topics/{topic}/partitions/0/offsets") == {"beginning_offset": 0, "end_offset": 0}


def test_wrong_requests_get_the_codes_of_confluent(proxy):
    topic, one = proxy.topic(), [{"value": "YQ=="}]
    uri = proxy.instance("codes", name="one")
    assert proxy.post("absent", one).json()["error_code"] == 40401
    assert proxy.post(topic, one, "avro").json()["error_code"] == 42202
    assert proxy.post(topic, one, "avro", value_schema="{").json()["error_code"] == 42205
    assert proxy.post(topic, one, "xml").status_code == 415
    assert proxy.code("POST", f"/topics/{topic}/records", content=b"{") == 400
    assert proxy.code("POST", f"/topics/{topic}/records", content=b" " * 5 * 2**20) == 413
    assert proxy.post(topic, [{"value": "no base64!"}], "binary").json()["error_code"] == 400
    assert proxy.code("GET", f"/topics/{topic}/partitions/1") == 40402
    assert proxy.code("POST", "/consumers/codes", {"name": "one"}) == 40902
    assert proxy.code("POST", "/consumers/codes", {"auto.offset.reset": "soon"}) == 42204
    assert proxy.code("GET", "/consumers/codes/instances/two/records") == 40403
    assert proxy.code("GET", f"{uri}/records") == 40903
    assert proxy.code("GET", f"{uri}/records", headers={"accept": "application/vnd.kafka.avro.v2+json"}) == 40601
    assert proxy.code("PUT", "/topics") == 405


ONE = {"records": [{"value": 1}]}
AT = {"topic": "refusing", "partition": 0}


@pytest.mark.parametrize(
    ("path", "body"),
    [
        ("/topics/refusing", {**ONE, "key": "k"}),
        ("/topics/refusing", {**ONE, "partition": 0}),
        ("/topics/refusing", {**ONE, "value_schema": '"int"'}),
        ("/topics/refusing", {"records": [{"value": 1, "headers": [{"key": "h", "vaule": "MQ=="}]}]}),
        ("/topics/refusing?key=k", ONE),
        ("/topics/refusing/partitions/0", {"records": [{"value": 1, "partition": 1}]}),
        ("/topics/refusing/records?kye=k", 1),
        ("/topics/refusing/records?headers=a:b", 1),
        ("V3", {"value": {"id": 2}}),
        ("V3", {"value": {"type": "JSON"}}),
        ("V3", {"value": {"type": "JSON", "data": 1, "dta": 1}}),
        ("V3", {"value": {"type": "JSON", "data": 1, "schema_id": 1}}),
        ("V3", {"value": {"type": "AVRO", "data": 1, "schema": '"int"', "schema_version": 1}}),
        ("/consumers/refusing", {"auto.commit.enabled": "false"}),
        ("I/subscription", {"topics": ["refusing"], "pattern": "a.*"}),
        ("I/assignments", {"partition": [AT]}),
        ("I/assignments", {"partitions": [{**AT, "offset": 1}]}),
        ("I/offsets", {"offset": [{**AT, "offset": 1}]}),
        ("I/positions", {"offsets": [], "timestamp": []}),
        ("I/positions/end", {"topics": ["refusing"]}),
    ],
    ids=str,
)
def test_what_the_proxy_does_not_understand_is_refused(proxy, path, body):
    if "refusing" not in proxy.call("GET", "/topics"):
        blumfeld("topic", "create", "refusing", "-p", "2", "--dir", str(proxy.directory))
    if path == "V3":
        path = f"{proxy.call('GET', '/v3/clusters')['data'][0]['topics']['related']}/refusing/records"
    elif path.startswith("I"):
        path = proxy.instance("refusing") + path[1:]
    assert proxy.code("POST", path, body) // 100 == 422
    assert proxy.stored("refusing") == []


def test_a_body_is_not_stored_compressed_and_a_key_is_not_repaired(proxy):
    path, text = f"/topics/{proxy.topic()}/records", {"content-type": "text/plain"}
    assert proxy.code("POST", path, content=gzip.compress(b"a"), headers=text | {"content-encoding": "gzip"}) == 415
    assert proxy.code("POST", f"{path}?key=%FF", 1) == 400
    proxy.call("POST", f"{path}?token=of-the-sender", 1)


def test_a_schema_must_be_one_of_the_topics_subject(proxy):
    topic, other, one = proxy.topic(), proxy.topic(), [{"value": 1}]
    own_id = proxy.post(topic, one, "avro", value_schema='"long"').json()["value_schema_id"]
    other_id = proxy.post(other, one, "avro", value_schema='"int"').json()["value_schema_id"]
    for format_name, fields in [
        ("avro", {"value_schema": '"int"'}),
        ("avro", {"value_schema_id": other_id}),
        ("avro", {"value_schema_id": own_id, "value_schema": '"int"'}),
    ]:
        assert proxy.post(topic, one, format_name, **fields).json()["error_code"] == 42207, fields
    assert proxy.post(topic, one, "avro", value_schema_id=own_id, value_schema='"long"').status_code == 200


def test_a_schema_id_decides_the_encoding_whatever_the_media_type_is(proxy):
    topic, schema, one = proxy.topic(), 'syntax = "proto3"; message Order { int32 id = 1; }', [{"value": {"id": 7}}]
    schema_id = proxy.post(topic, one, "protobuf", value_schema=schema).json()["value_schema_id"]
    assert proxy.post(topic, one, "avro", value_schema_id=schema_id).status_code == 200
    first, second = proxy.stored(topic, format="binary")
    assert first["value"] == second["value"]


def test_protobuf_fields_have_both_names(proxy):
    topic, schema = proxy.topic(), 'syntax = "proto3"; message Order { int32 order_id = 1; }'
    assert proxy.post(topic, [{"value": {"orderId": 7}}], "protobuf", value_schema=schema).status_code == 200
    assert proxy.stored(topic, format="protobuf")[0]["value"] == {"orderId": 7, "order_id": 7}


def test_a_chunk_of_fluent_bit_is_taken_and_records_without_keys_are_spread(proxy):
    topic = proxy.topic("-p", "6")
    line = {"value": {"@timestamp": 1767225600.123456, "log": "x" * 40}}
    assert len(proxy.post(topic, [line] * 50_000).json()["offsets"]) == 50_000
    offsets = proxy.post(topic, [{"value": "x" * 200}] * 700).json()["offsets"]
    assert max(len(list(run)) for _, run in groupby(each["partition"] for each in offsets)) < 100


def test_v3_describes_topics_partitions_and_replicas_by_its_links(proxy):
    name = proxy.topic("-p", "2")
    (cluster,) = proxy.call("GET", "/v3/clusters")["data"]
    (topic,) = (each for each in proxy.call("GET", cluster["topics"]["related"])["data"] if each["topic_name"] == name)
    assert (topic["partitions_count"], topic["replication_factor"], topic["is_internal"]) == (2, 1, False)
    partition = proxy.call("GET", topic["partitions"]["related"])["data"][1]
    leader = proxy.call("GET", partition["leader"]["related"])
    assert (leader["partition_id"], leader["broker_id"], leader["is_leader"]) == (1, 1, True)
    assert proxy.call("GET", partition["replicas"]["related"])["data"] == [leader]
    for each in (cluster, topic, partition, leader):
        assert proxy.call("GET", each["metadata"]["self"]) == each
    assert proxy.code("GET", "/v3/clusters/other/topics") == 404


def test_addresses_and_events_suit_a_reverse_proxy(proxy):
    headers = {"host": "app.test", "x-forwarded-proto": "https", "x-forwarded-prefix": "/kafka/"}
    created = proxy.call("POST", "/consumers/behind", {"name": "a"}, headers=headers)
    assert created["base_uri"] == "https://app.test/kafka/consumers/behind/instances/a"
    with proxy.http.stream("GET", f"/topics/{proxy.topic()}/events") as response:
        assert response.headers["x-accel-buffering"] == "no"


def test_an_instance_seeks_by_time_and_in_all_partitions(proxy):
    topic = proxy.topic()
    for second in range(3):
        proxy.write(topic, [second], timestamp=1000 * second)
    uri, partition = assigned(proxy, topic), {"topic": topic, "partition": 0}
    proxy.call("POST", f"{uri}/positions", {"timestamps": [{**partition, "timestamp": "1970-01-01T00:00:01Z"}]})
    assert proxy.read(uri, max_bytes=0) == [1, 2]
    proxy.call("POST", f"{uri}/positions/beginning", {"partitions": []})
    assert proxy.read(uri, count=1) == [0]
    proxy.call("POST", f"{uri}/positions", {"timestamps": [{**partition, "timestamp": "2200-01-01T00:00:00Z"}]})
    proxy.write(topic, [3])
    assert proxy.read(uri) == [3]


def test_readers_of_compressed_records_cost_bounded_memory(proxy):
    topic = proxy.topic()
    with Producer(bootstrap_servers=load(proxy.directory).bootstrap_servers, compression_type="zstd") as producer:
        for _ in range(400):
            producer.send(topic, bytes(500_000))
    assert proxy.call("GET", f"/topics/{topic}/partitions/0/offsets")["end_offset"] == 400
    before = resident_bytes(server_pid(proxy.directory))
    uris = [assigned(proxy, topic, format="binary") for _ in range(5)]
    assert all(proxy.read(uri, count=1) for uri in uris)
    assert resident_bytes(server_pid(proxy.directory)) - before < 60 * 2**20
    for uri in uris:
        proxy.call("DELETE", uri)


def test_the_cluster_and_all_routes_are_described(proxy):
    topic = proxy.topic("--set", "retention.ms=5000")
    partition = {"partition": 0, "leader": 1, "replicas": [{"broker": 1, "leader": True, "in_sync": True}]}
    described = proxy.call("GET", f"/topics/{topic}")
    assert (described["configs"]["retention.ms"], described["partitions"]) == ("5000", [partition])
    assert proxy.call("GET", f"/topics/{topic}/partitions/0") == partition
    assert proxy.call("GET", "/brokers") == {"brokers": [1]}
    assert sum(map(len, proxy.call("GET", "/openapi.json")["paths"].values())) == len(ROUTES)


def test_v3_takes_objects_that_follow_each_other(proxy):
    topic = proxy.topic()
    path = f"/v3/clusters/{proxy.call('GET', '/v3/clusters')['data'][0]['cluster_id']}/topics/{topic}/records"
    objects = [
        {"key": {"type": "STRING", "data": "a"}, "value": {"type": "AVRO", "schema": '"int"', "data": 1}},
        {"value": {"data": 2}, "timestamp": "2026-01-31T12:00:00Z", "headers": [{"name": "h", "value": "MQ=="}]},
    ]
    response = proxy.http.post(path, content="".join(map(json.dumps, objects)))
    first, second = map(json.loads, response.text.splitlines())
    assert (first["error_code"], first["key"], second["offset"]) == (200, {"type": "STRING", "size": 1}, 1)
    assert second["timestamp"] == "2026-01-31T12:00:00.000Z"
    assert [(each["key"], each["value"]) for each in proxy.stored(topic, format="avro")] == [("a", 1), (None, 2)]


def test_an_instance_seeks_and_commits_the_offset_after_the_given_one(proxy):
    topic = proxy.topic()
    partition = {"topic": topic, "partition": 0}
    proxy.write(topic, range(5))
    uri = proxy.instance(topic, **{"auto.commit.enable": "false"})
    proxy.call("POST", f"{uri}/assignments", {"partitions": [partition]})
    assert proxy.code("POST", f"{uri}/subscription", {"topics": [topic]}) == 40903
    assert (proxy.read(uri, count=2), proxy.committed(uri, topic)) == ([0, 1], [])
    proxy.call("POST", f"{uri}/offsets")
    assert proxy.committed(uri, topic) == [2], "records that wait in the proxy are not committed"
    proxy.call("POST", f"{uri}/offsets", {"offsets": [{**partition, "offset": 3}]})
    assert proxy.committed(uri, topic) == [4]
    proxy.call("POST", f"{uri}/positions", {"offsets": [{**partition, "offset": 3}]})
    assert proxy.read(uri, max_bytes=1) == [3]
    proxy.call("POST", f"{uri}/positions/beginning", {"partitions": [partition]})
    assert proxy.read(uri) == [0, 1, 2, 3, 4]
    proxy.write(topic, [5])
    proxy.call("POST", f"{uri}/positions/end", {"partitions": [partition]})
    proxy.write(topic, [6])
    assert proxy.read(uri) == [6]


def test_a_first_read_waits_for_its_group_and_an_idle_member_stalls_no_other(proxy):
    topic = proxy.topic("-p", "2")
    for partition in (0, 1):
        proxy.write(topic, [partition], partition=partition)
    idle = proxy.instance(topic)
    proxy.call("POST", f"{idle}/subscription", {"topic_pattern": f"{topic[:20]}.*"})
    wait_for(lambda: proxy.call("GET", f"{idle}/assignments")["partitions"] or None, "the first assignment")
    other = proxy.instance(topic, topic)
    assert sorted(proxy.read(other) + proxy.read(idle)) == [0, 1]


def test_nothing_of_a_response_that_was_not_sent_is_committed(proxy):
    topic = proxy.topic()
    uri = proxy.instance(topic, topic)
    proxy.write(topic, ["first"])
    assert proxy.read(uri) == ["first"]
    with proxy.raw_get(f"{urlsplit(uri).path}/records?timeout=60000"):
        group = ("group", "lag", topic, "--dir", str(proxy.directory))
        wait_for(lambda: re.search(r" 0 +1 +1 +0", blumfeld(*group).stdout), "the commit of the first response")
    proxy.write(topic, ["second"])
    proxy.call("DELETE", uri)
    assert proxy.read(proxy.instance(topic, topic)) == ["second"]


def test_deleting_an_instance_does_not_commit_a_response_that_may_have_been_lost(proxy):
    topic = proxy.topic()
    uri = proxy.instance(topic, topic)
    for value in ("confirmed by the next read", "last"):
        proxy.write(topic, [value])
        assert proxy.read(uri) == [value]
    proxy.call("DELETE", uri)
    assert proxy.read(proxy.instance(topic, topic)) == ["last"]


def assigned(proxy, topic, **settings):
    uri = proxy.instance(topic, **settings)
    proxy.call("POST", f"{uri}/assignments", {"partitions": [{"topic": topic, "partition": 0}]})
    return uri


@contextmanager
def waiting_read(proxy, uri, topic, offset):
    """Yield the connection of a read that has begun, as its automatic commit of `offset` shows."""
    observer = proxy.instance(topic)
    with proxy.raw_get(f"{urlsplit(uri).path}/records?timeout=60000") as raw:
        wait_for(lambda: proxy.committed(observer, topic) == [offset] or None, "the automatic commit")
        yield raw


def test_a_commit_leaves_out_the_records_of_a_read_for_which_it_has_waited(proxy):
    topic = proxy.topic()
    uri = assigned(proxy, topic)
    proxy.write(topic, ["handled"])
    assert proxy.read(uri) == ["handled"]
    with waiting_read(proxy, uri, topic, 1), closing(HTTPConnection(urlsplit(uri).netloc, timeout=90)) as committing:
        committing.request("GET", "/")
        committing.getresponse().read()
        committing.request("POST", f"{urlsplit(uri).path}/offsets")
        proxy.call("GET", "/brokers")
        proxy.write(topic, ["not handled"])
        assert committing.getresponse().status == 200
    assert proxy.committed(uri, topic) == [1]


@pytest.mark.parametrize("size", [1, 400_000], ids=["fetching", "paused"])
def test_no_offset_of_a_deleted_topic_is_committed_for_a_new_one(proxy, size):
    topic, where = proxy.topic(), ("--dir", str(proxy.directory))
    uri = assigned(proxy, topic, **{"auto.commit.enable": False})
    proxy.write(topic, ["old", "old", *["x" * size] * 8])
    assert proxy.read(uri, count=1) == ["old"]
    with Admin(bootstrap_servers=load(proxy.directory).bootstrap_servers) as admin:
        admin.delete_topics([topic])
    wait_for(lambda: topic not in proxy.call("GET", "/topics") or None, "the deletion")
    blumfeld("topic", "create", topic, "-p", "1", *where)
    proxy.write(topic, ["new"])
    proxy.call("POST", f"{uri}/offsets")
    assert proxy.committed(uri, topic) in ([], [0])
    assert proxy.read(uri) == ["new"]


def test_a_commit_that_is_held_up_keeps_back_no_record_and_is_not_lost(proxy):
    topic, where = proxy.topic(), ("--dir", str(proxy.directory))
    uri = assigned(proxy, topic)
    proxy.write(topic, range(2))
    assert proxy.read(uri, count=1) == [0]
    blumfeld("node", "pause", "1", *where)
    try:
        assert proxy.read(uri) == [1]
    finally:
        blumfeld("node", "resume", "1", *where)
    blumfeld("cluster", "status", "--wait", "--timeout", "60s", *where)
    proxy.call("GET", f"{uri}/records?timeout=0")
    proxy.call("DELETE", uri)
    assert proxy.committed(proxy.instance(topic), topic) == [2]


def test_a_pattern_can_be_sent_again_and_one_without_a_match_ends_the_reading(proxy):
    topic = proxy.topic()
    proxy.write(topic, range(3))
    uri = proxy.instance(topic)
    for value in (0, 1):
        proxy.call("POST", f"{uri}/subscription", {"topic_pattern": topic})
        assert proxy.read(uri, count=1) == [value]
    proxy.call("POST", f"{uri}/subscription", {"topic_pattern": "no such topic"})
    assert (proxy.read(uri, timeout=0), proxy.committed(uri, topic)) == ([], [2])


def test_a_proxy_that_is_stopped_answers_its_reads_and_leaves_its_groups(proxy):
    topic = proxy.topic()
    proxy.write(topic, [1])
    uri = proxy.instance(topic, topic)
    assert proxy.read(uri) == [1]
    with proxy.raw_get(f"/topics/{topic}/events") as stream, waiting_read(proxy, uri, topic, 1) as raw:
        assert stream.recv(12) == b"HTTP/1.1 200"
        server = psutil.Process(server_pid(proxy.directory))
        server.terminate()
        with raw.makefile("rb") as response:
            assert b'"error_code":50003' in response.read()
        server.wait(60)
    assert re.search(f"{topic} +Empty", blumfeld("group", "list", "--dir", str(proxy.directory)).stdout)


def test_a_record_that_cannot_be_decoded_is_named_and_can_be_passed(proxy):
    topic = proxy.topic()
    proxy.post(topic, [{"value": each} for each in ("1", "no JSON", "3")], "text")
    uri = proxy.instance(topic, topic)
    assert proxy.read(uri) == [1]
    for _ in range(2):
        refusal = proxy.http.get(f"{uri}/records").json()
        assert (refusal["error_code"], refusal["offset"]) == (42207, 1)
    assert proxy.read(uri, undecodable="binary") == [in_base64(b"no JSON"), 3]


def test_a_read_without_an_instance_passes_aborted_records_and_names_deleted_ones(proxy):
    topic = proxy.topic()
    with Producer(bootstrap_servers=load(proxy.directory).bootstrap_servers, transactional_id=topic) as producer:
        producer.begin()
        producer.send(topic, b"0")
        producer.flush()
        producer.abort()
    proxy.write(topic, [1])
    assert [each["value"] for each in proxy.stored(topic, timeout=20_000)] == [1]
    blumfeld("topic", "delete-records", topic, "--before", "1", "--dir", str(proxy.directory))
    assert proxy.code("GET", f"/topics/{topic}/partitions/0/records?offset=0") == 40903


def test_a_stream_resumes_where_it_broke_off_and_names_what_was_deleted(proxy):
    topic = proxy.topic("-p", "2")
    proxy.write(topic, ["before"], partition=1)
    with proxy.events(topic) as events:
        start_id = next(events)["id"]
        proxy.write(topic, range(3), partition=0)
        event = next(events)
    proxy.write(topic, [3], partition=1)
    with proxy.events(topic, event["id"]) as events:
        assert sorted(json.loads(each["data"])["value"] for each in islice(events, 1, 4)) == [1, 2, 3]
    blumfeld("topic", "delete-records", topic, "-p", "0", "--before", "2", "--dir", str(proxy.directory))
    with proxy.events(topic, start_id) as events:
        assert next(events) == {"event": "gap", "data": '{"partition":0,"first_offset":0,"next_offset":2}'}
    assert proxy.code("GET", f"/topics/{proxy.topic('-p', '2')}/events", headers={"last-event-id": start_id}) == 40903


def test_a_stream_that_is_not_read_costs_bounded_memory(proxy):
    topic = proxy.topic()
    with Producer(bootstrap_servers=load(proxy.directory).bootstrap_servers) as producer:
        for _ in range(400):
            producer.send(topic, bytes(500_000))
    assert proxy.stored(topic, format="binary")
    before = resident_bytes(server_pid(proxy.directory))
    with proxy.raw_get(f"/topics/{topic}/events?from=beginning&format=binary") as raw:
        assert raw.recv(12) == b"HTTP/1.1 200"
        time.sleep(3)
        assert resident_bytes(server_pid(proxy.directory)) - before < 60 * 2**20


@pytest.mark.parametrize(
    "headers",
    [
        {"origin": "https://other.example"},
        {"sec-fetch-site": "cross-site"},
        {"referer": "http://other.example/", "user-agent": "Mozilla/5.0"},
        {"host": "rebound.example:80", "user-agent": "Mozilla/5.0"},
    ],
    ids=str,
)
def test_a_web_page_is_refused(proxy, headers):
    assert proxy.code("POST", "/topics/any/records", {}, headers=headers) == 40301


def test_requests_run_as_their_user_on_a_secured_cluster_and_on_a_node_with_the_setting(tmp_path):
    where, ann, bob = ("--dir", str(tmp_path)), ("ann", "secret-of-ann"), ("bob", "secret-of-bob")
    with local_proxy(tmp_path, "--secure") as proxy:
        topic = proxy.topic()
        for user, password in (ann, bob):
            run(tmp_path, "sh", "-c", f"echo {password} | blumfeld user create {user} --dir .")
        rights = ("--producer", "--consumer", "--topic", topic, "--group", "billing")
        blumfeld("acl", "add", "--allow-principal", "User:ann", *rights, *where)
        path = f"/topics/{topic}/records"
        assert [proxy.code("POST", path, 1, auth=each) for each in (None, ("ann", "wrong"), bob)] == [
            40101,
            40101,
            40301,
        ]
        proxy.http.auth = bob
        assert proxy.post(topic, [{"value": 1}], "avro", value_schema='"int"').json()["error_code"] == 40301
        proxy.http.auth = ann
        assert proxy.post(topic, [{"value": 1}], "avro", value_schema='"int"').status_code == 200
        uri = proxy.instance("billing", topic, format="avro")
        assert proxy.code("GET", f"{uri}/records", auth=bob) == 40403
        assert proxy.read(uri) == [1]
        assert proxy.code("GET", f"{proxy.instance('other', topic)}/records?timeout=60000") == 40301

        proxy.http.auth = ann = ("ann", "new-secret-of-ann")
        run(tmp_path, "sh", "-c", f"echo {ann[1]} | blumfeld user create ann --dir .")
        for action in ("stop", "start"):
            blumfeld("node", action, "1", *where)
        wait_for(lambda: proxy.http.get(f"{uri}/records").status_code == 404 or None, "the end of the instance")

    url, origin = f"https://127.0.0.1:{free_ports(1)}", "https://app.example"
    settings = (f"listener={url}", f"client.config={tmp_path}/client.properties", f"allowed.origins={origin}")
    blumfeld(
        "up",
        "--detach",
        "--no-console",
        "--no-registry",
        "--no-rest-proxy",
        *(f"--set=blumfeld.rest.{each}" for each in settings),
        *where,
    )
    try:
        with httpx.Client(
            verify=ssl.create_default_context(cafile=tmp_path / "ca.pem"), trust_env=False, timeout=60
        ) as http:

            def preflight():
                with suppress(httpx.ConnectError):
                    return http.options(url + path, headers={"origin": origin})

            assert wait_for(preflight, "the node's proxy").headers["access-control-allow-origin"] == origin
            codes = [
                http.post(url + path, json=2, auth=each, headers={"origin": origin}).status_code
                for each in (None, bob, ann)
            ]
            assert codes == [401, 403, 200]
    finally:
        blumfeld("down", *where)


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ("--host 0.0.0.0 -X security.protocol=SASL_PLAINTEXT -X sasl.mechanism=PLAIN", "passwords need TLS"),
        ("-X acks=1", "does not take the client setting acks"),
        ("--allow-origin *", "is not an origin"),
    ],
)
def test_unsafe_settings_open_no_port(options, message):
    refused = blumfeld("rest-proxy", "-b", "127.0.0.1:1", "--port", "0", *options.split(), check=False)
    assert (refused.stdout, message in refused.stderr) == ("", True), refused.stderr


def test_v3_creates_a_topic_once_and_refuses_a_wrong_one(proxy):
    path = f"/v3/clusters/{load(proxy.directory).cluster_id}/topics"
    body = {"topic_name": "made", "partitions_count": 2, "configs": [{"name": "retention.ms", "value": 5000}]}
    assert proxy.http.post(path, json=body | {"validate_only": True}).status_code == 200
    response = proxy.http.post(path, json=body)
    assert (response.status_code, response.json()) == (201, proxy.call("GET", response.headers["location"]))
    assert proxy.call("GET", "/topics/made")["configs"]["retention.ms"] == "5000"
    placed = proxy.call("POST", path, {"topic_name": "placed", "replicas_assignments": {"0": [1], "1": [1]}})
    assert response.json()["partitions_count"] == placed["partitions_count"] == 2
    counted = {"replicas_assignments": {"0": [1], "1": [1]}, "partitions_count": 2, "replication_factor": 1}
    for wrong in ({"partitions_count": 3}, {"replication_factor": 2}):
        assert proxy.code("POST", path, {"topic_name": "counted"} | counted | wrong) == 40002
    assert proxy.call("POST", path, {"topic_name": "counted"} | counted)["partitions_count"] == 2
    for wrong in (body, {"topic_name": "a b"}, {"replication_factor": 2}, {"configs": [{"name": "a", "value": "1"}]}):
        assert proxy.code("POST", path, {"topic_name": "wrong"} | wrong) == 40002
    for wrong in (
        {"topic_name": None},
        {"partitions": 2},
        {"replicas_assignments": {"1": [1]}},
        {"validate_only": "y"},
    ):
        assert proxy.code("POST", path, {"topic_name": "wrong"} | wrong) == 42206


def test_a_proxy_without_the_flag_creates_no_topic(proxy):
    command = [sys.executable, "-P", "-m", "blumfeld", "rest-proxy", "--port", "0", "--dir", proxy.directory]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as server:
        try:
            url = f"{server.stdout.readline().split()[-1]}/v3/clusters/{load(proxy.directory).cluster_id}/topics"
            response = proxy.http.post(url, json={"topic_name": "refused"})
        finally:
            server.kill()
    assert (response.status_code, "--allow-topic-creation" in response.text) == (405, True)


def test_no_acknowledged_record_is_lost_or_missed_while_leaders_and_the_proxy_are_killed(tmp_path):
    with local_proxy(tmp_path, nodes=3) as proxy:
        topic, acknowledged, handled, is_done = proxy.topic("-p", "3"), set(), set(), threading.Event()

        def produce():
            for number in count():
                values = [f"{number}-{each}" for each in range(10)]
                with suppress(httpx.TransportError):
                    if proxy.post(topic, [{"key": each, "value": each} for each in values]).status_code == 200:
                        acknowledged.update(values)
                if is_done.wait(0.02):
                    return

        def consume():
            while (
                not (is_done.is_set() and not producer.is_alive() and acknowledged <= handled) and not gives_up.is_set()
            ):
                with suppress(httpx.TransportError, AssertionError):
                    uri = proxy.instance(topic, topic, **{"auto.commit.enable": False})
                    try:
                        while not (gives_up.is_set() or (not producer.is_alive() and acknowledged <= handled)):
                            handled.update(proxy.read(uri, timeout=200))
                            proxy.call("POST", f"{uri}/offsets")
                    finally:
                        proxy.call("DELETE", uri)

        def progress():
            goal = len(acknowledged) + 100
            wait_for(lambda: len(acknowledged) > goal or None, "further writes", 90)

        gives_up = threading.Event()
        producer, consumer = threading.Thread(target=produce), threading.Thread(target=consume)
        producer.start()
        consumer.start()
        try:
            wait_for(lambda: handled or None, "the first records", 90)
            for node_id in ("1", "2", "3"):
                blumfeld("node", "kill", node_id, "--dir", str(tmp_path))
                progress()
                blumfeld("node", "start", node_id, "--dir", str(tmp_path))
                if node_id == "2":
                    os.kill(server_pid(tmp_path), signal.SIGKILL)
                    progress()
                blumfeld("cluster", "status", "--wait", "--timeout", "60s", "--dir", str(tmp_path))
            is_done.set()
            consumer.join(120)
        finally:
            is_done.set()
            gives_up.set()
            producer.join()
            consumer.join()
        stored = read_all(load(tmp_path).bootstrap_servers, topic, 3)
        assert acknowledged <= {json.loads(value) for records in stored.values() for _, value in records}
        assert acknowledged <= handled


def test_an_instance_with_default_settings_skips_no_record_of_a_partition_without_a_commit(proxy):
    topic = proxy.topic()
    proxy.write(topic, [1])
    uri = proxy.call("POST", f"/consumers/{topic}", {"format": "json"})["base_uri"]
    proxy.call("POST", f"{uri}/subscription", {"topics": [topic]})
    assert proxy.read(uri, timeout=20_000) == [1]
