"""`blumfeld apply` and `export` work on Apache Kafka, with a registry that has Confluent's API."""

import json
import random
import subprocess

import pytest

from blumfeld import SchemaRegistry
from blumfeld.sync import Admin
from blumfeld.testing import local_cluster
from tests.e2e.commands.declared_effects import Place, check_copy, check_effects
from tests.e2e.commands.declared_files import check_cluster, draw
from tests.e2e.harness import BLUMFELD, blumfeld
from tests.interop.apache_kafka import running_kafka

pytestmark = pytest.mark.release

SCRAM_MODULE = "org.apache.kafka.common.security.scram.ScramLoginModule"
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
        # This listener has no SASL, so the passwords cannot be compared.
        left = run("apply", "f.yaml", "--check", check=False)["steps"]
        assert [each["confirm"] for each in left] == [f"{name}/password" for name in file["services"]]
        with Admin(bootstrap_servers=servers) as admin:
            check_cluster(admin, SchemaRegistry(url), tmp_path, *files)
    exported = run("export", "exported.yaml")
    assert all(exported[each] for each in ("topics", "services", "queues", "subjects"))
    assert exported["left_out"] == []
    checked = run("apply", "exported.yaml", "--check")
    assert all("(inherited)" in each["change"] for each in checked["steps"])
    assert (checked["refusals"], checked["not_in_file"]) == ([], [])


@pytest.mark.parametrize("is_open", [False, True])
def test_after_exit_code_0_clients_can_do_what_the_file_declares(tmp_path, is_open):
    settings = SETTINGS | {
        "super.users": "User:ANONYMOUS;User:admin",
        "allow.everyone.if.no.acl.found": str(is_open).lower(),
        "sasl.enabled.mechanisms": "SCRAM-SHA-512",
        "listener.name.sasl.scram-sha-512.sasl.jaas.config": f"{SCRAM_MODULE} required;",
    }
    listeners, admin = (
        {"PLAINTEXT": "PLAINTEXT", "SASL": "SASL_PLAINTEXT"},
        "SCRAM-SHA-512=[name=admin,password=secret]",
    )
    with running_kafka(tmp_path, settings, listeners, [admin]) as places, local_cluster(1) as copy:
        login = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "SCRAM-SHA-512", "sasl.username": "admin"}
        login |= {"sasl.password": "secret", "bootstrap.servers": places["SASL"]}
        place, topics = Place(login, tmp_path, is_open=is_open, has_dead_letters=False), []
        for seed in range(2):
            rng, place.variables = random.Random(seed), {}
            topics += check_effects(rng, f"s{seed}-", place, has_few_permissions=seed == 1)
        check_copy(rng, place, Place({"bootstrap.servers": copy.bootstrap_servers}, tmp_path), topics)
