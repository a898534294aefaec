"""The table of ordinary work: each command, each admin method and each route of the registry, in an order that works.

The steps share one cluster, whose topic `orders` has 100 partitions. Some steps fail, as they do in ordinary use.
"""

import json
from typing import NamedTuple

#: Marks a command that should fail.
FAILS = "! "


class Command(NamedTuple):
    """A line for the shell. $PORT and the next 19 ports are free."""

    line: str


class AdminCall(NamedTuple):
    """A call in Python, with the client's public names. ALL are the partitions of `orders`."""

    line: str


class Request(NamedTuple):
    """A method and a path, and the name of a body in BODIES. {guid} is that of the latest response that had one."""

    line: str


def _steps(kind, text):
    return [kind(line.strip()) for line in text.strip().splitlines()]


def _avro(*names):
    fields = [{"name": name, "type": "int", "default": 0} for name in names]
    return json.dumps({"type": "record", "name": "Order", "fields": fields})


def _protobuf(body):
    return {"schemaType": "PROTOBUF", "schema": f'syntax = "proto3";\nmessage Order {{ {body} }}'}


#: The files in the working directory of the commands.
FILES = {
    "v1.avsc": _avro("a"),
    "v2.avsc": _avro("a", "b"),
    "orders.txt": "".join(f'key-{number}:{{"cents": {number}}}\n' for number in range(2000)),
}
BODIES = {
    "v1": {"schema": _avro("a")},
    "v2": {"schema": _avro("a", "b")},
    "incompatible": {"schema": '"string"'},
    "invalid": {"schema": "{"},
    "json": {"schemaType": "JSON", "schema": '{"type": "object"}'},
    "flat": _protobuf("string id = 1;"),
    "nested": _protobuf("message Line { int32 n = 1; } Line line = 1; map<string, string> tags = 2;"),
    "map-first": _protobuf("map<string, string> tags = 1; message Line { int32 n = 1; } Line line = 2;"),
    "full": {"compatibility": "FULL"},
    "read-write": {"mode": "READWRITE"},
}
#: Writes to every partition of `orders`.
_FILL = "blumfeld produce orders -k : --file orders.txt"
#: Succeeds if a server runs for four seconds.
_BRIEFLY = 'briefly() { timeout 4 "$@"; [ $? = 124 ]; }; briefly'

#: The first step starts the cluster.
START = Command(
    "blumfeld up --detach --dir lab --port $CLUSTER_PORT --registry-port $REGISTRY_PORT --no-console --no-rest-proxy "
    "--tiered --faults --set authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer "
    "--set super.users=User:ANONYMOUS --set broker.session.timeout.ms=6000"
)

_TOPICS_AND_RECORDS = f"""
    blumfeld topic create orders -p 100 -r 3 --format json
    ! blumfeld topic create orders
    blumfeld topic create users -p 3 --set cleanup.policy=compact
    blumfeld topic create jobs -p 3
    blumfeld topic create copies -p 3 --set remote.storage.enable=true
    {_FILL}
    blumfeld produce users -k : --file orders.txt
    blumfeld produce jobs --file orders.txt --transactional-id writer
    ! blumfeld produce missing --file orders.txt --timeout 2s
    blumfeld consume orders --from beginning -e --json
    blumfeld consume orders --group billing --from beginning -n 2000 -q
    blumfeld consume users --latest --csv
    blumfeld consume orders --where '@.value.cents > 1000' --count-by cents
    blumfeld group config workers --set share.auto.offset.reset=earliest
    blumfeld topic create dlq.jobs --set errors.deadletterqueue.group.enable=true
    blumfeld group config workers --set errors.deadletterqueue.topic.name=dlq.jobs
    blumfeld consume jobs --share workers -n 10 -q
    blumfeld replay orders --to copies --where '@.value.cents < 10' --send
    blumfeld cat -L -J -b $KAFKA_BOOTSTRAP_SERVERS
    blumfeld topic list --format json
    blumfeld topic describe orders --format json
    ! blumfeld topic describe missing
    blumfeld topic alter orders --set retention.ms=30d
    blumfeld topic add-partitions jobs -p 4
    blumfeld topic compact users
    blumfeld topic reassign jobs -p 0 --to 3,2,1
    blumfeld topic elect jobs
    blumfeld topic give-up orders --dry-run
    blumfeld group list --format json
    blumfeld group describe billing workers --format json
    blumfeld group lag billing workers --format json
    blumfeld group wait billing --consumed -t orders
    blumfeld group seek billing --to beginning
    blumfeld group evict billing
    blumfeld group redrive workers --dry-run
    blumfeld transaction list --format json
    blumfeld transaction describe writer --format json
    blumfeld transaction hanging --format json
    blumfeld transaction abort writer
    blumfeld verify --duration 2s --format json
"""

_SCHEMAS_AND_SECURITY = """
    blumfeld schema register bills-value v1.avsc
    blumfeld schema check bills-value v2.avsc
    blumfeld schema register bills-value v2.avsc
    blumfeld schema diff bills-value
    blumfeld schema level bills-value --set FULL
    blumfeld schema list --format json
    blumfeld schema show bills-value --format json
    blumfeld schema delete bills-value --version 1
    blumfeld user create alice --password alicealice
    blumfeld user list --format json
    blumfeld acl add --allow-principal alice --producer --topic orders --format json
    blumfeld acl check alice --producer --topic orders --format json
    blumfeld acl list --format json
    blumfeld acl denials --format json
    blumfeld acl remove --principal alice --format json
    blumfeld quota set producer_byte_rate=1M --user alice
    blumfeld quota list --format json
    blumfeld user delete alice
    blumfeld export declared.yaml --format json
    blumfeld apply declared.yaml --format json
"""

_ADMIN = """
    open(10_000)
    prefer_current_broker()
    describe_cluster()
    describe_quorum()
    describe_features()
    update_features({"share.version": 1}, validate_only=True)
    describe_history(topic="orders")
    describe_log_dirs()
    create_topic(NewTopic(name="one", partitions=100))
    create_topics([NewTopic(name="one"), NewTopic(name="two")])
    wait_for_topic("two")
    create_partitions("two", 20)
    create_partitions("two", 10)
    list_topics()
    describe_topics(["orders", "missing"])
    alter_configs(ConfigResource(ResourceType.TOPIC, "two"), [ConfigChange("retention.ms", "3600000")])
    describe_configs([ConfigResource(ResourceType.TOPIC, "two")])
    delete_topics(["one", "two", "missing"])
    list_offsets(dict.fromkeys(ALL, -1))
    list_broker_offsets(1, ALL)
    describe_producers(ALL)
    delete_records(dict.fromkeys(ALL, 1))
    delete_records({ALL[0]: 10**9, TopicPartition("users", 0): 1, TopicPartition("missing", 0): 1})
    alter_partition_reassignments({each: [3, 2, 1] for each in ALL[:10]})
    list_partition_reassignments()
    elect_leaders(ElectionType.PREFERRED, ALL[:10])
    give_up_damaged(1, DamagedOffsets(partition=ALL[0], first_offset=0, last_offset=1, is_lost=False))
    alter_group_offsets("other", dict.fromkeys(ALL, OffsetAndMetadata(1)))
    list_group_offsets("other")
    group_lag("other")
    list_groups()
    describe_groups(["billing", "workers", "missing"])
    remove_members("billing")
    delete_group_offsets("other", ALL[:50])
    delete_groups(["other", "missing"])
    alter_share_group_offsets("readers", dict.fromkeys(ALL, 1))
    list_share_group_offsets("readers")
    delete_share_group_offsets("readers", ["orders"])
    list_transactions()
    describe_transactions(["writer", "missing"])
    find_hanging_transactions()
    fence_producers(["writer"])
    abort_transaction(ALL[0], 0)
    alter_user_scram_credentials([NewScramCredential(user="bob", password="bobbobbob")])
    describe_user_scram_credentials()
    create_acls([Acl(resource_type=AclResourceType.TOPIC, resource_name="orders", pattern_type=PatternType.LITERAL, \
principal="User:bob", host="*", operation=AclOperation.READ, permission=Permission.ALLOW)])
    describe_acls()
    check_access([Access("User:bob", "127.0.0.1", AclOperation.WRITE, AclResourceType.TOPIC, "orders")])
    list_denials()
    delete_acls([AclFilter(principal="User:bob")])
    alter_client_quotas({"user": "bob"}, {"producer_byte_rate": 1e6})
    describe_client_quotas()
    remove_voter(3)
    add_voter(3)
    unregister_broker(9)
"""

_REGISTRY = """
    GET /
    POST / v1
    GET /schemas/types
    GET /v1/metadata/id
    GET /v1/metadata/version
    GET /associations/resources/cluster/orders
    GET /associations/resources/orders
    GET /associations/subjects/a
    POST /subjects/a/versions v1
    POST /subjects/a/versions v2
    POST /subjects/a/versions incompatible
    POST /subjects/a/versions invalid
    POST /subjects/json/versions json
    POST /subjects/flat/versions flat
    POST /subjects/nested/versions nested
    POST /subjects/map-first/versions map-first
    POST /subjects/:.test:a/versions v1
    POST /subjects/a v1
    POST /subjects/a incompatible
    POST /subjects/nested nested
    POST /subjects/map-first map-first
    POST /subjects/map-first/versions?normalize=true map-first
    POST /compatibility/subjects/a/versions v2
    POST /compatibility/subjects/a/versions/latest incompatible
    GET /schemas
    GET /schemas/ids/1
    GET /schemas/ids/999
    GET /schemas/ids/1/schema
    GET /schemas/ids/1/subjects
    GET /schemas/ids/1/versions
    GET /subjects
    GET /subjects/a/metadata?key=owner&value=me
    GET /subjects/a/versions
    GET /subjects/a/versions/latest
    GET /schemas/guids/{guid}
    GET /schemas/guids/{guid}/ids
    GET /subjects/a/versions/1/schema
    GET /subjects/a/versions/1/referencedby
    PUT /config full
    GET /config
    DELETE /config
    PUT /config/a full
    GET /config/a
    DELETE /config/a
    PUT /mode read-write
    GET /mode
    DELETE /mode
    PUT /mode/a read-write
    GET /mode/a
    DELETE /mode/a
    GET /contexts
    DELETE /contexts/test
    DELETE /subjects/a/versions/1
    DELETE /subjects/a
    DELETE /subjects/a?permanent=true
"""

_COPIES_AND_DELETIONS = f"""
    blumfeld backup saved
    blumfeld backup saved --check
    blumfeld up --detach --dir second -n 1 --port $PORT --no-console --no-registry --no-rest-proxy
    blumfeld restore saved --dir second -r 1
    blumfeld down --dir second
    blumfeld down --dir second --purge --yes
    blumfeld up --detach --dir third -n 1 --port $PORT --no-console --no-registry --no-rest-proxy
    blumfeld mirror --from $KAFKA_BOOTSTRAP_SERVERS --dir third --topic orders -r 1 --skip-acls --dry-run
    blumfeld mirror --from $KAFKA_BOOTSTRAP_SERVERS --dir third --topic orders -r 1 --skip-acls --switch
    blumfeld down --dir third
    blumfeld salvage show third/node-1/data
    ! blumfeld salvage read --json third/node-1/data/orders-0/*.log
    blumfeld salvage aside third/node-1/data
    blumfeld store file://$PWD/lab/store
    blumfeld topic delete-records orders --before -5
    {_FILL} -q
    blumfeld topic clear orders
    blumfeld topic delete jobs orders
    blumfeld topic create orders -p 100
    blumfeld salvage records third/node-1/data --topic orders
    blumfeld salvage list
    blumfeld salvage undo jobs --to jobs
    blumfeld group delete billing
"""

_NODES = f"""
    blumfeld cluster status --wait --format json
    blumfeld cluster config --set log.cleaner.backoff.ms=14000
    blumfeld cluster config retention
    blumfeld quorum status --format json
    blumfeld quorum remove 3
    blumfeld quorum add 3
    blumfeld feature list --format json
    blumfeld feature update transaction.version 1 --downgrade
    blumfeld doctor --format json
    blumfeld explain orders/0 --format json
    blumfeld watch --once
    blumfeld logs 1
    blumfeld config check lab/node-1/server.properties
    blumfeld config keys retention
    blumfeld completion bash
    blumfeld fault add delay Fetch --delay 10ms
    blumfeld fault list --json
    ! blumfeld fault wait 1 --timeout 1s
    blumfeld fault clear
    {_BRIEFLY} blumfeld console --port $PORT
    {_BRIEFLY} blumfeld registry --port $PORT
    {_BRIEFLY} blumfeld rest-proxy --port $PORT
    {_BRIEFLY} blumfeld serve third/node-1/server.properties
    blumfeld run -n 1 -- blumfeld topic list
    blumfeld demo --port $PORT
    blumfeld node add
    blumfeld cluster balance
    blumfeld cluster drain 4
    blumfeld node remove 4
    ! blumfeld cluster remove 9
    ! blumfeld cluster unregister 3
    ! blumfeld cluster give-up 3 --dry-run
    ! blumfeld cluster give-up-history --yes
    blumfeld cluster reset --keep-topics --yes --dir lab
    blumfeld cluster reset --yes --dir lab
"""

#: These steps inject failures, whose warnings depend on timing. `failures.py` compares the warnings of failures.
_DISTURBANCES = """
    blumfeld node stop 3
    blumfeld node start 3
    blumfeld node pause 3
    blumfeld node resume 3
    blumfeld node cut 3
    blumfeld node rejoin 3
    blumfeld chaos --duration 3s --interval 1s --fault stop --seed 1
    blumfeld node kill 3
"""

_AFTERWARDS = """
    blumfeld down
    blumfeld salvage metadata lab/node-1/data copied --node 2
"""

ORDINARY = [
    START,
    *_steps(Command, _TOPICS_AND_RECORDS + _SCHEMAS_AND_SECURITY.lstrip("\n")),
    *_steps(AdminCall, _ADMIN),
    *_steps(Request, _REGISTRY),
    *_steps(Command, _COPIES_AND_DELETIONS + _NODES.lstrip("\n")),
]
LAST = [*_steps(Command, _DISTURBANCES), *_steps(Command, _AFTERWARDS)]
