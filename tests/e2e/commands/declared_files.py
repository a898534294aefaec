"""Draws files for `blumfeld apply`, and says what a cluster must have after them, without the code under test."""

import json

from blumfeld import ConfigResource, ResourceType

GRANTED = {"write": ("WRITE", "DESCRIBE", "CREATE"), "read": ("READ", "DESCRIBE"), "groups": ("READ",)}
CONFIGS = {
    "retention.ms": ["-1", "86400000", "604800000"],
    "cleanup.policy": ["delete", "compact", "compact,delete"],
    "max.message.bytes": ["500000", "2000000"],
}


def avro(*fields, name="Order"):
    return json.dumps({"type": "record", "name": name, "fields": list(fields)})


def draw(rng, prefix, directory, *, generation):
    """A file of the second generation has no fewer partitions than one of the first, and compatible schemas."""

    def some(names):
        return [f"{prefix}{each}" for each in names if rng.random() < 0.7]

    def configs(choices):
        return {key: rng.choice(values) for key, values in choices.items() if rng.random() < 0.6}

    def service():
        grants = {grant: some(["a", "b", "c*"]) for grant in GRANTED}
        denied = [{"deny": "delete", "topic": each} for each in some("a")]
        quotas = configs({"producer_byte_rate": [10**7, 10**8]})
        return {**grants, "acls": denied, "quotas": quotas, "password": {"variable": "PASSWORD"}}

    def subject(name):
        schemas = []
        for number in range(2 * generation, 2 * generation + rng.randint(1, 2)):
            fields = [{"name": f"f{each}", "type": "int", "default": 0} for each in range(number)]
            (directory / f"{name}.{number}.avsc").write_text(avro(*fields))
            schemas.append(f"{name}.{number}.avsc")
        return {"compatibility": rng.choice(["BACKWARD", "FULL", "NONE"]), "schemas": schemas}

    return {
        "topics": {
            name: {"partitions": generation + rng.randint(1, 2), "configs": configs(CONFIGS)} for name in some("abc")
        },
        "services": {name: service() for name in some(["x", "y"])},
        "queues": {name: {"configs": configs({"share.delivery.count.limit": ["3", "7"]})} for name in some("qrs")},
        "subjects": {name: subject(name) for name in some(["s", "t"])},
    }


def check_cluster(admin, registry, directory, *files):
    """Each file has been applied in turn: the last one wins, and what it omits stays."""
    topics, services, queues, subjects = {}, {}, {}, {}
    for file in files:
        for kept, section, key in (
            (topics, "topics", "configs"),
            (services, "services", "quotas"),
            (queues, "queues", "configs"),
        ):
            for name, each in file[section].items():
                kept[name] = {**each, key: kept.get(name, {}).get(key, {}) | each[key]}
        for name, each in file["subjects"].items():
            subjects[name] = {**each, "schemas": subjects.get(name, {}).get("schemas", []) + each["schemas"]}
    for name, topic in topics.items():
        assert len(admin.describe_topics([name])[name].partitions) == topic["partitions"]
    for kind, wanted in ((ResourceType.TOPIC, topics), (ResourceType.GROUP, queues)):
        for resource, entries in admin.describe_configs([ConfigResource(kind, name) for name in wanted]).items():
            assert wanted[resource.name]["configs"].items() <= {each.name: each.value for each in entries}.items()
    acls = admin.describe_acls() if services else []
    for name, service in services.items():
        entries = {("DENY", "TOPIC", each["topic"], "DELETE") for each in service["acls"]}
        for grant, operations in GRANTED.items():
            kind = "GROUP" if grant == "groups" else "TOPIC"
            entries |= {("ALLOW", kind, each, operation) for each in service[grant] for operation in operations}
        assert entries == {_entry(each) for each in acls if each.principal == f"User:{name}"}
        assert len(admin.describe_user_scram_credentials([name])[name]) == 2
        assert [each.limits for each in admin.describe_client_quotas({"user": name})] == [service["quotas"]][
            : bool(service["quotas"])
        ]
    for name, subject in subjects.items():
        assert registry.compatibility(name) == subject["compatibility"]
        stored = [json.loads(registry.version(name, each).schema.text) for each in registry.versions(name)]
        assert stored == [json.loads((directory / each).read_text()) for each in subject["schemas"]]


def _entry(acl):
    name = acl.resource_name + "*" * (acl.pattern_type.name == "PREFIXED")
    return acl.permission.name, acl.resource_type.name, name, acl.operation.name
