"""`blumfeld apply` and `export` work on Apache Kafka, with a registry that has Confluent's API."""

import json
import random
import subprocess

import pytest

from blumfeld import SchemaRegistry
from blumfeld.sync import Admin
from tests.e2e.commands.declared_files import check_cluster, draw
from tests.e2e.harness import BLUMFELD, blumfeld
from tests.interop.apache_kafka import running_kafka

pytestmark = pytest.mark.release

SETTINGS = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
}


@pytest.fixture
def places(tmp_path_factory):
    with running_kafka(tmp_path_factory.mktemp("kafka"), SETTINGS) as listeners:
        command = [*BLUMFELD, "registry", "-b", listeners["PLAINTEXT"], "--port", "0"]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as registry:
            try:
                yield listeners["PLAINTEXT"], registry.stdout.readline().split()[-1]
            finally:
                registry.kill()


def test_pairs_of_files_are_applied_and_the_export_has_no_drift(places, tmp_path, monkeypatch):
    def run(command, file, *words, **options):
        place = ("-b", servers, "--registry", url, "--timeout", "60s", "--format", "json")
        return json.loads(blumfeld(command, str(tmp_path / file), *place, *words, **options).stdout)

    monkeypatch.setenv("PASSWORD", "a password")
    servers, url = places
    for seed in range(3):
        rng = random.Random(seed)
        files = [draw(rng, f"s{seed}-", tmp_path, generation=each) for each in (0, 1)]
        for file in files:
            (tmp_path / "f.yaml").write_text(json.dumps(file))
            steps = run("apply", "f.yaml", "--check", check=False)["steps"]
            assert run("apply", "f.yaml", *(f"--confirm={each['confirm']}" for each in steps if each["confirm"]))[
                "applied"
            ]
        assert run("apply", "f.yaml", "--check")["steps"] == []
        with Admin(bootstrap_servers=servers) as admin:
            check_cluster(admin, SchemaRegistry(url), tmp_path, *files)
    exported = run("export", "exported.yaml")
    assert all(exported[each] for each in ("topics", "services", "queues", "subjects"))
    assert exported["left_out"] == []
    assert run("apply", "exported.yaml", "--check") == {
        "steps": [],
        "refusals": [],
        "not_in_file": [],
        "applied": False,
    }
