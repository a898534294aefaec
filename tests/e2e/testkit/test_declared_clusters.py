"""`up`, `run` and the fixtures take the file of `blumfeld apply`."""

import re
import sys

import pytest

from tests.e2e.harness import blumfeld, free_ports
from tests.e2e.shell import run
from tests.e2e.testkit.user_projects import pytest_on
from tests.releases import ROOT

FILE = """
topics:
  orders: {partitions: 2, replicas: 3, configs: {min.insync.replicas: 2}}
services:
  shop: {write: orders, password: {variable: SHOP_PASSWORD}}
queues:
  jobs: {configs: {share.delivery.count.limit: 3}}
subjects:
  orders-value: {schemas: order.avsc}
"""
TESTS = """
import pytest
from blumfeld import AclFilter, ConfigChange, ConfigResource, KafkaError, NewScramCredential, ResourceType
from blumfeld import ScramMechanism
from blumfeld.sync import Admin, Producer

pytestmark = pytest.mark.blumfeld(nodes=1, secure=True)

@pytest.mark.parametrize("turn", [1, 2])
def test_each_test_finds_the_declared_state(blumfeld_clean, turn):
    shop = blumfeld_clean.service("shop")
    with Producer(shop.settings) as producer:
        producer.send("orders", b"tea", partition=1).result()
        with pytest.raises(KafkaError):
            producer.send("bills", b"tea").result()
    assert len(blumfeld_clean.read("orders", 1)) == 1
    [denial] = blumfeld_clean.denials()
    assert 'add to the service shop in blumfeld.yaml:  write: ["bills"]' in str(denial)
    with Admin(blumfeld_clean.administrator.settings) as admin:
        jobs, key = ConfigResource(ResourceType.GROUP, "jobs"), "share.auto.offset.reset"
        assert admin.describe_client_quotas() == []
        assert [each.value for each in admin.describe_configs([jobs], names=[key])[jobs]] == ["earliest"]
        admin.alter_client_quotas({"user": "shop"}, {"consumer_byte_rate": 1})
        admin.alter_configs(jobs, [ConfigChange(key, "latest")])
        admin.create_partitions("orders", 3)
        admin.delete_acls([AclFilter(principal="User:shop")])
        for mechanism in ScramMechanism:
            changed = NewScramCredential(user="shop", password="another", mechanism=mechanism)
            assert admin.alter_user_scram_credentials([changed]) == {"shop": None}

def test_an_unknown_service_is_named(blumfeld_cluster):
    with pytest.raises(Exception, match="no service 'shp'.*shop"):
        blumfeld_cluster.service("shp")
"""


@pytest.fixture
def file(tmp_path):
    (tmp_path / "order.avsc").write_text('"string"')
    (tmp_path / "blumfeld.yaml").write_text(FILE)
    return str(tmp_path / "blumfeld.yaml")


def test_the_fixtures_restore_the_declared_state_and_suggest_the_missing_line(tmp_path, file):
    assert "3 passed" in pytest_on(tmp_path, TESTS, "-o", "blumfeld_file=blumfeld.yaml")


def test_run_gives_its_command_the_permissions_of_a_declared_service(file):
    command = f"{sys.executable} -m blumfeld"
    script = f"echo tea | {command} produce orders -p 1 && echo written && {command} consume orders --from beginning -e"
    done = blumfeld("run", "-n", "1", "--secure", "--file", file, "--user", "shop", "sh", "-c", script, check=False)
    assert (done.returncode, done.stdout) == (4, "written\n"), done.stderr
    assert 'read: ["orders"]' in done.stderr


def test_up_applies_the_file_and_stops_the_cluster_if_a_step_needs_a_confirmation(tmp_path, file):
    place = ("--dir", str(tmp_path / "lab"))
    up = ("up", "--detach", "--no-console", "--no-rest-proxy", "--registry-port", "0", "--file", file, *place)
    try:
        blumfeld(*up, "--port", str(free_ports(3)))
        blumfeld("apply", file, "--check", "--skip", "services", *place)
        assert "no authorizer" in blumfeld("apply", file, *place, check=False).stdout
        blumfeld("down", *place)
        (tmp_path / "blumfeld.yaml").write_text(FILE.replace("partitions: 2", "partitions: 3"))
        assert "most keys move" in blumfeld(*up, check=False).stderr
        assert "Connection refused" in blumfeld("topic", "list", *place, check=False).stderr
    finally:
        blumfeld("down", *place, check=False)


def test_the_examples_of_the_manual_run_as_written(tmp_path):
    blocks = dict(re.findall(r"```(\w+)\n(.*?)```", (ROOT / "docs/apply.md").read_text(), re.DOTALL))
    for name, text in (("blumfeld.yaml", blocks["yaml"]), ("pytest.ini", blocks["ini"]), ("order.avsc", '"string"')):
        (tmp_path / name).write_text(text)
    assert "1 passed" in pytest_on(tmp_path, blocks["python"])
    output = run(
        tmp_path, "blumfeld", "run", "--secure", "sh", "-ec", blocks["sh"], SHOP_PASSWORD="a", BILLING_PASSWORD="b"
    )
    assert "wrote 1 topic, 3 services, 1 queue, 1 subject" in output
