"""The console's API for ACLs, users, quotas and the brokers' settings, on a cluster with logins."""

import pytest

from tests.e2e.commands.consoles import cluster_with_console, standalone_console
from tests.e2e.harness import blumfeld, wait_for

pytestmark = pytest.mark.release


PASSWORD = "not for the log"


@pytest.fixture(scope="module")
def directory(tmp_path_factory):
    return tmp_path_factory.mktemp("secure")


@pytest.fixture(scope="module")
def console(directory):
    with cluster_with_console(directory, "--secure", "-n", "1", "--no-registry", "--no-rest-proxy") as (_, found):
        yield found
    assert PASSWORD not in (directory / "console" / "console.log").read_text()


def eventually(read, expected):
    wait_for(lambda: read() == expected or None, repr(expected))


def user_names(console):
    return [each["name"] for each in console.get("users")["users"]]


def test_entries_are_added_checked_and_removed_one_by_one(console):
    form = {"user": "bob", "resource_type": "TOPIC", "name": "eu-", "operation": "CONSUMER", "group": "billing"}
    entries = console.get("acls/expand", prefixed="true", **form)["entries"]
    console.post("acls/add", entries=entries)
    eventually(lambda: console.get("acls", search="BOB prefixed")["total"], 3)
    checks = console.get("acls/check", **form | {"name": "eu-orders"})["checks"]
    assert [each["is_allowed"] for each in checks] == [True] * 3
    assert checks[0]["why"] == "an entry allows User:bob read on topic eu- as a prefix"

    assert "host is required" in console.post("acls/remove", 400, entries=[entries[0] | {"host": ""}])["error"]
    console.post("acls/remove", 400, entries=[entries[0] | {"operation": "ANY"}])
    assert console.post("acls/remove", entries=entries[:1]) == {"removed": 1}
    eventually(lambda: console.get("acls", search="bob", page=7)["rows"], entries[1:])


def test_a_user_is_not_replaced_by_accident_and_the_console_keeps_its_own_login(console):
    assert console.post("user/create", name="carol", password=PASSWORD) == {}
    both = {"name": "carol", "mechanisms": ["SCRAM-SHA-256", "SCRAM-SHA-512"], "is_own": False}
    eventually(lambda: both in console.get("users")["users"], True)
    assert "exists already" in console.post("user/create", 400, name="carol", password="other")["error"]
    assert "no user karol" in console.post("user/password", 400, name="karol", password=PASSWORD)["error"]
    assert "lock itself out" in console.post("user/delete", 400, name="admin")["error"]
    assert console.post("user/delete", name="carol") == {"has_acls": False}
    eventually(lambda: "carol" in user_names(console), False)


def test_quotas_take_units_and_a_null_name_is_the_default(console):
    entity = {"user": "bob", "client-id": None}
    console.post("quota/set", entity=entity, limits={"producer_byte_rate": "2Mi"})
    quota = {"entity": entity, "title": "user bob, any other client-id", "limits": {"producer_byte_rate": "2097152"}}
    eventually(lambda: console.get("quotas")["quotas"], [quota])
    assert "a number" in console.post("quota/set", 400, entity=entity, limits={"request_percentage": "1k"})["error"]
    console.post("quota/set", entity=entity, limits={"producer_byte_rate": None})
    eventually(lambda: console.get("quotas")["quotas"], [])


def test_a_setting_of_one_broker_overrides_that_of_all_brokers(console):
    def roll_time():
        entry = next(each for each in console.get("broker/settings")["configs"] if each["name"] == "log.roll.ms")
        return entry["value"], entry["source"]

    console.post("broker/configure", configs={"log.roll.ms": "2d"})
    console.post("broker/configure", broker=1, configs={"log.roll.ms": "1d"})
    eventually(roll_time, ("86400000", "DYNAMIC_BROKER"))
    console.post("broker/configure", broker=1, configs={"log.roll.ms": None})
    eventually(roll_time, ("172800000", "DYNAMIC_DEFAULT_BROKER"))
    console.post("broker/configure", 400, broker=1, configs={"log.retention.ms": "1d"})
    console.post("broker/configure", 400, configs={"node.id": "7"})
    assert console.request("GET", "/api/broker/settings?broker=9")[0] == 400


def test_a_console_with_a_login_without_rights_says_which_right_it_lacks(console, directory):
    console.post("user/create", name="dave", password="his first")
    eventually(
        lambda: [len(each["mechanisms"]) for each in console.get("users")["users"] if each["name"] == "dave"], [2]
    )
    console.post("user/password", name="dave", password=PASSWORD)
    login = ("-X", "sasl.username=dave", "-X", f"sasl.password={PASSWORD}")
    with standalone_console("--dir", str(directory), *login) as limited:
        for path in ("acls", "acls/denials", "users", "quotas", "broker/settings"):
            status, body = limited.request("GET", f"/api/{path}")
            assert status == 403
            assert "the console's login may not" in body["error"], path
        entry = console.get("acls/expand", user="dave", resource_type="CLUSTER", operation="ALL")
        assert "allow that login Alter on the cluster" in limited.post("acls/add", 403, **entry)["error"]
        limited.post("user/create", 403, name="erin", password=PASSWORD)
        limited.post("quota/set", 403, entity={"user": "dave"}, limits={"request_percentage": "1"})
        limited.post("broker/configure", 403, configs={"log.retention.ms": "1"})


def test_a_replay_says_that_it_may_not_see_whether_its_destination_is_compacted(console, directory):
    console.post("user/create", name="frank", password=PASSWORD)
    for name in ("source", "destination"):
        console.post("topic/create", name=name, partitions=1, replicas=1)
    for operation in ("READ", "WRITE"):
        form = {"user": "frank", "resource_type": "TOPIC", "name": "*", "operation": operation}
        console.post("acls/add", **console.get("acls/expand", **form))
    console.post("records/send", topic="source", value="one")
    login = ("-X", "sasl.username=frank", "-X", f"sasl.password={PASSWORD}")
    preview = blumfeld("replay", "source", "--to", "destination", "--dir", str(directory), *login)
    assert "the settings of destination cannot be read; if that topic is compacted" in preview.stderr
