"""One round of the soak. It takes new names through every server, and deletes them or leaves them to expire."""

import json
import socket
import time
from contextlib import contextmanager
from urllib.request import ProxyHandler, Request, build_opener

from blumfeld import (
    Acl,
    AclFilter,
    AclOperation,
    AclResourceType,
    ElectionType,
    NewScramCredential,
    NewTopic,
    OffsetAndMetadata,
    PatternType,
    Permission,
    TopicPartition,
)
from blumfeld.sync import Admin, Consumer, Producer, ShareConsumer
from controller.metadata_log import ENTRIES_MAX
from testkit.local.cluster import HOST

#: A topic that lasts for the whole run.
LASTING = "lasting"
#: The topics whose leaders change.
_MOVED = (LASTING, "__consumer_offsets", "__transaction_state", "__share_group_state")
_PARTITIONS = 3
_RECORDS = 30
#: Two entries for each of a topic, a user, an ACL, a quota and a change of leaders.
_ENTRIES_PER_ROUND = 10
_CONNECTIONS_PER_NODE = 20
_TIMEOUT_S = 60
_OPENER = build_opener(ProxyHandler({}))


def _partition_counts(count):
    prefixes = ("offsets.topic", "transaction.state.log", "share.coordinator.state.topic")
    return {f"{prefix}.num.partitions": count for prefix in prefixes}


#: Everything that a round leaves behind is gone after about a minute, the shortest retention of offsets.
SETTINGS = {
    **_partition_counts(_PARTITIONS),
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
    "sasl.enabled.mechanisms": "SCRAM-SHA-512",
    "auto.create.topics.enable": "false",
    "group.initial.rebalance.delay.ms": 0,
    "group.consumer.min.heartbeat.interval.ms": 200,
    "group.consumer.heartbeat.interval.ms": 200,
    "group.share.min.heartbeat.interval.ms": 200,
    "group.share.heartbeat.interval.ms": 200,
    "offsets.retention.minutes": 1,
    "offsets.retention.check.interval.ms": 5000,
    "producer.id.expiration.ms": 20_000,
    "producer.id.expiration.check.interval.ms": 5000,
    "transactional.id.expiration.ms": 20_000,
    "transaction.remove.expired.transaction.cleanup.interval.ms": 5000,
    "log.retention.check.interval.ms": 5000,
    "log.segment.delete.delay.ms": 5000,
    "log.cleaner.backoff.ms": 5000,
    "log.cleaner.delete.retention.ms": 20_000,
    # Deleted segments would be kept for a day, and records that an election has truncated for a week.
    "blumfeld.deleted.records.ms": 60_000,
    "blumfeld.deleted.segments.bytes": 0,
}


def http(method, url, body=None):
    data = None if body is None else json.dumps(body).encode()
    request = Request(url, data, {"Content-Type": "application/json"}, method=method)
    with _OPENER.open(request, timeout=_TIMEOUT_S) as response:
        return response.read()


class Rounds:
    """`cluster` has the listeners PLAINTEXT and USERS. Any failure of a step is raised."""

    def __init__(self, cluster, console_url):
        self._cluster = cluster
        self._console_url = console_url
        self._settings = {"bootstrap.servers": cluster.bootstrap}
        self._admin = Admin(self._settings)
        short = {"segment.ms": "10000", "retention.ms": "20000"}
        self._admin.create_topic(NewTopic(name=LASTING, partitions=_PARTITIONS, replication_factor=3, configs=short))

    def close(self):
        self._admin.close()

    def fill_metadata_log(self):
        """Make the rounds' changes of metadata until the controllers drop old ones. Rounds alone would take an hour."""
        for number in range(ENTRIES_MAX // _ENTRIES_PER_ROUND):
            with self._topic(name := f"fill-{number}"), self._user(name):
                self._change_leaders(number % _PARTITIONS)

    def run(self, number):
        with self._topic(name := f"soak-{number}"):
            self._connect()
            self._produce(name)
            self._consume(name)
            with self._user(name):
                self._log_in(name)
            self._register_schema(name, number)
            self._use_rest_proxy(name)
            for path in ("overview", "topics", "groups", f"topic?name={name}", f"group?name={name}-classic"):
                http("GET", f"{self._console_url}api/{path}")
            _check(self._admin.delete_groups([f"{name}-share"]))
        self._change_leaders(number % _PARTITIONS)

    @contextmanager
    def _topic(self, name):
        tiered = {"remote.storage.enable": "true", "segment.ms": "100"}
        self._admin.create_topic(NewTopic(name=name, partitions=_PARTITIONS, replication_factor=3, configs=tiered))
        yield
        _check(self._admin.delete_topics([name]))

    def _connect(self):
        for port in self._cluster.ports("PLAINTEXT") * _CONNECTIONS_PER_NODE:
            with socket.create_connection((HOST, port), _TIMEOUT_S) as connection:
                # ApiVersions in version 0, without a client id.
                connection.sendall(bytes.fromhex("0000000a 0012 0000 00000001 ffff"))
                assert connection.recv(4096)

    def _produce(self, name):
        with Producer({"bootstrap.servers": self._cluster.local.proxy_servers}, client_id=name) as producer:
            for index in range(_RECORDS):
                producer.send(name, b"plain", key=str(index))
                producer.send(LASTING, b"plain", key=str(index))
        with Producer(self._settings, client_id=name, transactional_id=name) as producer:
            with producer.transaction():
                producer.send(name, b"committed")
                producer.send(LASTING, b"committed")
            producer.begin()
            producer.send(LASTING, b"aborted")
            producer.flush()
            producer.abort()

    def _consume(self, name):
        for protocol in ("classic", "consumer"):
            group = f"{name}-{protocol}"
            own = {"group.id": group, "group.protocol": protocol, "client.id": name, "auto.offset.reset": "earliest"}
            with Consumer(self._settings | own) as consumer:
                consumer.subscribe([name])
                _repeat_until(lambda consumer=consumer: consumer.poll(200), f"records for {group}")
                consumer.commit()
            # This offset outlasts the round's topic, and has to expire.
            offsets = {TopicPartition(LASTING, 0): OffsetAndMetadata(0)}
            _check(self._admin.alter_group_offsets(group, offsets))
        starts = {TopicPartition(name, index): 0 for index in range(_PARTITIONS)}
        _check(self._admin.alter_share_group_offsets(f"{name}-share", starts))
        with ShareConsumer(self._settings, group_id=f"{name}-share", client_id=name) as consumer:
            consumer.subscribe(name)
            for job in _repeat_until(lambda: consumer.poll(200), "records for the share group"):
                with job:
                    pass

    @contextmanager
    def _user(self, name):
        admin, credential = self._admin, NewScramCredential(user=name, password=name)
        writing = Acl(
            principal=f"User:{name}",
            permission=Permission.ALLOW,
            operation=AclOperation.WRITE,
            resource_type=AclResourceType.TOPIC,
            resource_name=name,
            pattern_type=PatternType.LITERAL,
            host="*",
        )
        _check(admin.alter_user_scram_credentials([credential]))
        _check(admin.create_acls([writing]))
        admin.alter_client_quotas({"user": name}, {"producer_byte_rate": 1_000_000})
        yield
        admin.alter_client_quotas({"user": name}, {"producer_byte_rate": None})
        _check(admin.delete_acls([AclFilter(principal=f"User:{name}")]))
        _check(admin.alter_user_scram_credentials(deleted=[(name, credential.mechanism)]))

    def _log_in(self, name):
        login = {
            "bootstrap.servers": self._cluster.servers("USERS"),
            "security.protocol": "SASL_SSL",
            "ssl.ca.location": str(self._cluster.local.directory / "ca.pem"),
            "sasl.mechanism": "SCRAM-SHA-512",
            "sasl.username": name,
            "sasl.password": name,
        }
        with Producer(login) as producer:
            producer.send(name, b"from a user").result()

    def _register_schema(self, name, number):
        subject = f"{self._cluster.local.schema_registry_url}/subjects/{name}-value"
        schema = {"type": "record", "name": f"Round{number}", "fields": [{"name": "id", "type": "int"}]}
        http("POST", f"{subject}/versions", {"schema": json.dumps(schema)})
        http("GET", f"{subject}/versions/latest")
        http("DELETE", subject)
        http("DELETE", f"{subject}?permanent=true")

    def _use_rest_proxy(self, name):
        url = self._cluster.local.rest_proxy_url
        instance = f"{url}/consumers/{name}-rest/instances/{name}"
        http("POST", f"{url}/topics/{name}/records", {"id": 1})
        http("POST", f"{url}/consumers/{name}-rest", {"name": name, "auto.offset.reset": "earliest"})
        http("POST", f"{instance}/subscription", {"topics": [name]})
        _repeat_until(lambda: json.loads(http("GET", f"{instance}/records?timeout=200")), "records from the REST proxy")
        http("DELETE", instance)

    def _change_leaders(self, partition):
        targets = {}
        for name, topic in self._admin.describe_topics(_MOVED).items():
            first, *others = topic.partitions[partition].replicas
            targets[TopicPartition(name, partition)] = [*others, first]
        _check(self._admin.alter_partition_reassignments(targets))
        _check(self._admin.elect_leaders(ElectionType.PREFERRED, targets), tolerated="ELECTION_NOT_NEEDED")


def _check(results, tolerated=None):
    for result in results.values():
        if isinstance(result, Exception) and result.code.name != tolerated:
            raise result


def _repeat_until(poll, what):
    deadline = time.monotonic() + _TIMEOUT_S
    while not (found := poll()):
        assert time.monotonic() < deadline, f"no {what} in {_TIMEOUT_S} s"
    return found
