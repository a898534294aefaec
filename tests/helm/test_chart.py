"""The chart renders what Kubernetes accepts, and its pods start with the intended settings."""

import json
import os
import re
import shutil
import signal
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import kubernetes_validate
import pytest
import yaml
from click.testing import CliRunner

from cli.container.settings import read_container
from cli.main import main
from client import VERSION
from cluster.config.further_brokers import further_brokers
from cluster.config.listed_topics import TopicToCreate, parse_listed_topics
from cluster.config.node import node_config
from cluster.config.properties import BrokerProperties
from tests.helm.containers import environment, expand, pod_fields
from tests.releases import LAST_RELEASE

pytestmark = pytest.mark.skipif(not shutil.which("helm"), reason="run it with: make job NAME=chart")

DEPLOY = Path(__file__).parents[2] / "deploy"
CHART = DEPLOY / "chart"
TLS, AUTH = {"tls": {"existingSecret": "tls"}}, {"auth": {"existingSecret": "users"}}
EXTERNAL_TLS = {"enabled": True, "tls": {"existingSecret": "external-tls"}}
SECRETS = {
    "tls": {"tls.key": "KEY", "tls.crt": "CERTIFICATE", "ca.crt": "CA"},
    "external-tls": {"tls.key": "PUBLIC KEY", "tls.crt": "PUBLIC CERTIFICATE"},
    "users": {"node": 'a "b" \\ $(POD) c', "admin": "d, e; f\n", "first.last-name": "g"},
    "store": {"key": "hidden"},
    "more-settings": {"KAFKA_NUM_PARTITIONS": "7"},
    "s3-keys": {"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "key"},
}
PLACEMENT = {
    "nodeSelector": {"disk": "ssd"},
    "tolerations": [{"key": "kafka", "operator": "Exists"}],
    "topologySpreadConstraints": [{"maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule"}],
    "affinity": {"nodeAffinity": {}},
    "priorityClassName": "high",
}
EVERYTHING = {
    **TLS,
    **AUTH,
    "image": {"tag": "1", "pullSecrets": ["pull"]},
    "brokers": {"count": 4, "storage": {"className": "fast"}, **PLACEMENT},
    "controllers": {"dedicated": True},
    "settings": {"blumfeld.brokers": 2},
    "external": {**EXTERNAL_TLS, "annotations": {"name": "$(POD).example.com"}},
    "topics": [{"name": "orders", "configs": {"retention.bytes": 1 << 30}}],
    "registry": {"enabled": True},
    "restProxy": {"enabled": True, "allowedOrigins": ["https://app.example.com"]},
    "console": {"enabled": True, "existingSecret": "token", "readOnly": True, "hosts": ["console.example.com"]},
    "metrics": {"enabled": True, "podMonitor": {"enabled": True}},
    "extraEnv": [{"name": "STORE_KEY", "valueFrom": {"secretKeyRef": {"name": "store", "key": "key"}}}],
    "extraEnvFrom": [{"secretRef": {"name": "store"}}],
    "extraVolumes": [{"name": "more", "emptyDir": {}}],
    "extraVolumeMounts": [{"name": "more", "mountPath": "/more"}],
    "podLabels": {"team": "events"},
    "podAnnotations": {"note": "text"},
    "serviceAccountName": "events",
}


def helm(values, *arguments):
    arguments = arguments or ("template", "blumfeld", CHART, "--api-versions=batch/v1/Job")
    command = ["helm", *arguments, "--kube-version=1.28.0", "-f", "-"]
    return subprocess.run(command, input=json.dumps(values), capture_output=True, text=True)


def objects(text):
    return {(each["kind"], each["metadata"]["name"]): each for each in yaml.safe_load_all(text) if each}


def render(values, *arguments):
    done = helm(values, *arguments)
    assert done.returncode == 0, done.stderr
    return objects(done.stdout)


@pytest.fixture
def start(tmp_path):
    """Run a pod's start script up to its `exec`, and return the node's settings."""
    (tmp_path / "python").write_text(f"#!{sys.executable} -IS\nimport json, os\nprint(json.dumps(dict(os.environ)))")
    (tmp_path / "python").chmod(0o755)
    (tmp_path / "dev/shm").mkdir(parents=True)
    for name, keys in SECRETS.items():
        (directory := tmp_path / "run/blumfeld" / name).mkdir(parents=True)
        for key, value in keys.items():
            (directory / key).write_text(value)

    def start(rendered, pod):
        (container,) = rendered["StatefulSet", pod.rpartition("-")[0]]["spec"]["template"]["spec"]["containers"]
        variables = environment(container, pod_fields(pod, "events", "worker", "fd00::1"), SECRETS, rendered)
        *shell, script = container["command"]
        for path in ("/dev/shm", "/run/blumfeld"):
            script = script.replace(path, f"{tmp_path}{path}")
        command, path = [*shell, expand(script, variables)], {"PATH": f"{tmp_path}:{os.environ['PATH']}"}
        with subprocess.Popen(command, env=variables | path, stdout=subprocess.PIPE, start_new_session=True) as process:
            variables = json.loads(process.stdout.read())
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
        variables = {name: value.replace(str(tmp_path), "") for name, value in variables.items()}
        settings = read_container(variables, tmp_path).node
        assert not [each for each in settings.warnings if "unknown key" in each]
        return settings.values

    return start


def config(settings):
    return node_config(BrokerProperties.of(settings))


def test_the_manifest_is_a_rendering_of_the_defaults():
    """After a change of the chart, run `make manifest`."""
    assert objects((DEPLOY / "kubernetes.yaml").read_text()) == render({}, "template", "blumfeld", CHART, "--no-hooks")


@pytest.mark.parametrize("values", [{}, EVERYTHING, {"registry": {"enabled": True}, "console": {"enabled": True}}])
def test_the_chart_passes_lint_and_the_kubernetes_schema_and_renders_the_same_twice(values):
    assert (lint := helm(values, "lint", "--strict", CHART)).returncode == 0, lint.stdout
    assert helm(values).stdout == helm(values).stdout
    for (kind, _), each in render(values).items():
        if kind != "PodMonitor":
            kubernetes_validate.validate(each, "1.28", strict=True)


@pytest.mark.parametrize(
    ("values", "message"),
    [
        ({"replicaCount": 3}, "replicaCount"),
        ({"brokers": {"replicas": 3}}, "replicas"),
        ({"brokers": {"count": "three"}}, "count"),
        ({"brokers": {"storage": {"size": "20GB"}}}, "size"),
        ({"controllers": {"count": 2}}, "count"),
        ({"tls": {"enabled": True}}, "enabled"),
        ({"topics": [{"name": "a b"}]}, "name"),
        ({"settings": {"log": {"retention": 1}}}, "log"),
        ({"settings": {"listeners": "PLAINTEXT://:1"}}, "the chart sets listeners"),
        ({"settings": {"log.retention.ms": 2**63 - 1}}, "put it in quotes"),
        ({"brokers": {"count": 1}}, "lower controllers.count"),
        ({"topics": [{"name": "a", "replicas": 4}]}, "more replicas than the 3 brokers"),
        ({"external": {"enabled": True, "type": "LoadBalancer"}}, "external.host"),
        ({"external": {"enabled": True}, "brokers": {"count": 11}, "settings": {"blumfeld.brokers": 2}}, "collide"),
        ({**AUTH, "registry": {"enabled": True}}, "only over HTTPS"),
        ({**AUTH, "restProxy": {"enabled": True}}, "only over HTTPS"),
        ({"metrics": {"podMonitor": {"enabled": True}}}, "needs metrics.enabled"),
        ({"fullnameOverride": "a.b"}, "not a DNS label"),
        ({"brokers": {"count": None}, "controllers": {"dedicated": True}}, "count"),
        ({"controllers": {"count": None}}, "count"),
        ({"external": {"enabled": True, "port": None}}, "port"),
        ({"external": EXTERNAL_TLS}, "set tls.existingSecret too"),
        ({"tls": None}, "specifications of the schema"),
        ({"settings": {"blumfeld.brokers": "two"}}, "blumfeld.brokers"),
        ({"settings": {"blumfeld.brokers": 0}}, "blumfeld.brokers"),
        ({"extraEnv": [{"name": "KAFKA_BLUMFELD_BROKERS", "value": "2"}]}, "set blumfeld.brokers in settings"),
        ({"extraEnv": [{"name": "KAFKA_LISTENERS", "value": "1"}]}, "already sets KAFKA_LISTENERS"),
        ({"external": {"enabled": True}}, "set auth.existingSecret"),
        ({**AUTH, "external": {"enabled": True}}, "unencrypted; set tls.existingSecret"),
        ({"extraEnv": [{"name": "KAFKA_NODE_ID", "value": "1"}]}, "already sets KAFKA_NODE_ID"),
        ({"external": {"enabled": True, "host": "kafka.example.com:9094"}}, "external.host"),
        ({"external": {"enabled": True, "host": "${POD}.example.com"}}, "external.host"),
        ({"external": {"enabled": True, "host": ".example.com"}}, "external.host"),
        ({"external": {"enabled": True, "port": 65535}}, "external.port"),
        ({"topics": [{"name": "a"}, {"name": "a", "partitions": 2}]}, "a is listed twice"),
        ({"podLabels": {"app": "events"}}, "podLabels"),
    ],
)
def test_wrong_values_are_refused(values, message):
    done = helm(values)
    assert done.returncode
    assert message in done.stderr


def test_a_list_or_map_that_is_left_blank_is_empty():
    """In a file of values, a key whose entries are all commented out is null, and Helm then removes its default."""
    names = ("settings", "topics", "extraEnv", "extraEnvFrom", "extraVolumes", "extraVolumeMounts", "podLabels")
    values = {"metrics": {"enabled": True, "podMonitor": {"enabled": True}}}
    blank = {"metrics": {"enabled": True, "podMonitor": {"enabled": True, "labels": None}}, **dict.fromkeys(names)}
    assert render(blank) == render(values)


@pytest.mark.parametrize("host", ["192.0.2.1", "fd00::2", "localhost", "$(POD).$(NAMESPACE).example.com"])
def test_the_external_host_may_be_an_address_or_a_name(host):
    assert render({**AUTH, **TLS, "external": {"enabled": True, "host": host}})


@pytest.mark.parametrize("user", ["node", "admin"])
def test_a_node_names_the_user_that_the_secret_lacks(start, tmp_path, capfd, user):
    (tmp_path / "run/blumfeld/users" / user).unlink()
    with pytest.raises(json.JSONDecodeError):
        start(render(AUTH), "blumfeld-0")
    assert f"needs the key {user}" in capfd.readouterr().err


def test_the_examples_in_the_manual_give_valid_settings(start):
    general, tiered = re.findall(r"```yaml\n(.*?)```", (DEPLOY.parent / "docs/kubernetes.md").read_text(), re.DOTALL)
    assert config(start(render(yaml.safe_load(general)), "blumfeld-4")).is_broker
    settings = start(render(yaml.safe_load(tiered)), "blumfeld-0")
    assert config(settings).is_broker
    assert settings["blumfeld.remote.storage.url"].endswith("&region=us-east-1")


def test_the_schema_and_the_values_have_the_same_keys():
    def compare(schema, values):
        if "properties" in schema:
            assert schema["properties"].keys() - {"global"} - {"enabled"} == values.keys() - {"enabled"}
            for key, value in values.items():
                compare(schema["properties"][key], value)

    compare(json.loads((CHART / "values.schema.json").read_text()), yaml.safe_load((CHART / "values.yaml").read_text()))


def node_container(values):
    return render(values)["StatefulSet", "blumfeld"]["spec"]["template"]["spec"]["containers"][0]


@pytest.mark.parametrize(
    ("image", "name"),
    [
        ({"repository": "hub:5000/b"}, f"hub:5000/b:{VERSION}"),
        ({"tag": "1"}, "blumfeld:1"),
        ({"repository": "b:2"}, "b:2"),
    ],
)
def test_the_image_is_that_of_this_release_unless_it_has_a_tag(image, name):
    assert node_container({"image": image})["image"] == name


@pytest.mark.parametrize(
    ("resources", "cpu", "memory"),
    [
        ({}, "1500m", "1536Mi"),
        ({"requests": {"cpu": 2}}, 2, "1536Mi"),
        ({"limits": {"memory": "1Gi"}}, "1500m", "512Mi"),
        ({"limits": {"memory": "256Mi", "cpu": 0.25}}, 0.25, "256Mi"),
        ({"limits": {"memory": "500M", "cpu": "1"}}, "500m", "500M"),
        ({"limits": {"memory": 1 << 28, "cpu": "499m"}}, "499m", 1 << 28),
        ({"limits": {"memory": "0.6Gi"}}, "1500m", "512Mi"),
    ],
)
def test_the_default_requests_grow_with_the_brokers_of_a_pod(resources, cpu, memory):
    container = node_container({"settings": {"blumfeld.brokers": 3}, "brokers": {"resources": resources}})
    assert container["resources"] == resources | {"requests": {"cpu": cpu, "memory": memory}}


def test_a_low_limit_also_lowers_the_default_request_of_a_controller():
    rendered = render({"controllers": {"dedicated": True, "resources": {"limits": {"memory": "128Mi"}}}})
    (container,) = rendered["StatefulSet", "blumfeld-controller"]["spec"]["template"]["spec"]["containers"]
    assert container["resources"]["requests"] == {"cpu": "100m", "memory": "128Mi"}


def test_all_objects_have_the_standard_labels_and_the_selectors_of_the_last_release(tmp_path):
    archive = subprocess.check_output(["git", "archive", LAST_RELEASE, "deploy/chart"], cwd=DEPLOY.parent)
    subprocess.run(["tar", "-xC", tmp_path], input=archive, check=True)
    rendered = render(EVERYTHING)
    for key, released in render(EVERYTHING, "template", "blumfeld", tmp_path / "deploy/chart").items():
        # A job is never updated: its name ends in a hash of its content.
        for field in ("selector", "volumeClaimTemplates") if key[0] != "Job" else ():
            assert rendered[key]["spec"].get(field) == released["spec"].get(field)
    for each in rendered.values():
        for metadata in (each["metadata"], each.get("spec", {}).get("template", each)["metadata"]):
            assert {f"app.kubernetes.io/{name}" for name in ("name", "instance", "component")} < set(metadata["labels"])


def test_the_annotations_of_the_jobs_reach_nothing_else():
    jobs = {"annotations": {"owner": "events"}, "podAnnotations": {"inject": "false"}}
    for (kind, _), each in render({"jobs": jobs, "podAnnotations": {"inject": "true"}}).items():
        assert ("owner" in each["metadata"].get("annotations", ())) == (kind == "Job")
        if template := each.get("spec", {}).get("template"):
            assert template["metadata"]["annotations"] == {"inject": "false" if kind == "Job" else "true"}


def test_a_changed_job_has_a_new_name_unless_helm_replaces_it():
    def names(values, *options):
        return {name for kind, name in render(values, "template", "blumfeld", CHART, *options) if kind == "Job"}

    assert names({}).isdisjoint(names({"image": {"tag": "1"}}))
    assert names({}, "--api-versions=batch/v1/Job") == {"blumfeld-check", "blumfeld-finish"}


def test_more_brokers_change_no_pod_and_are_no_controllers(start):
    three, five = render({}), render({"brokers": {"count": 5}})
    assert len({json.dumps(each["StatefulSet", "blumfeld"]["spec"]["template"]) for each in (three, five)}) == 1
    nodes = [config(start(five, f"blumfeld-{index}")) for index in (2, 3)]
    assert [(each.node_id, each.is_controller, each.is_broker) for each in nodes] == [(2, True, True), (3, False, True)]


@pytest.mark.parametrize(
    ("values", "protocol"), [({}, "PLAINTEXT"), (TLS, "SSL"), (AUTH, "SASL_PLAINTEXT"), (TLS | AUTH, "SASL_SSL")]
)
def test_every_port_has_the_same_protection(start, values, protocol):
    rendered = render(
        {
            **values,
            "controllers": {"dedicated": True},
            "external": {"enabled": True, "type": "ClusterIP", "host": "localhost"},
        }
    )
    broker, controller = (config(start(rendered, pod)) for pod in ("blumfeld-0", "blumfeld-controller-900"))
    assert (broker.is_controller, controller.is_broker) == (False, False)
    assert broker.voters == controller.voters
    assert controller.controller_address.host == "blumfeld-controller-900.blumfeld-controller.events.svc"
    assert [each.advertised.security_protocol for each in broker.listeners] == [protocol, protocol]
    assert {broker.broker_link.protocol, broker.controller_link.protocol, controller.controller_link.protocol} == {
        protocol
    }
    assert not (*broker.properties.warnings, *controller.properties.warnings)


def test_external_clients_get_the_certificate_of_their_own_secret_and_only_brokers_mount_it(start, tmp_path):
    rendered = render(EVERYTHING | {"settings": {}})
    broker = config(start(rendered, "blumfeld-0"))
    stores = {each.advertised.name: each.tls.stores.key_store.path for each in broker.listeners}
    assert stores == {"SASL_SSL": "/dev/shm/key-store.pem", "EXTERNAL": "/dev/shm/external-key-store.pem"}
    assert broker.broker_link.tls.stores.key_store.path == stores["SASL_SSL"]
    joined = tmp_path / "dev/shm/external-key-store.pem"
    assert (joined.read_text(), joined.stat().st_mode & 0o077) == ("PUBLIC KEY\nPUBLIC CERTIFICATE", 0)
    assert [key for key, each in rendered.items() if "external-tls" in json.dumps(each)] == [
        ("StatefulSet", "blumfeld")
    ]


def test_passwords_and_settings_arrive_unchanged(start):
    text = {
        "sasl.oauthbearer.expected.issuer": r"a\w $(POD) $$ b",
        "listener.name.sasl_ssl.ssl.client.auth": "none",
    }
    numbers = {"log.retention.bytes": 1 << 40, "log.cleaner.min.cleanable.ratio": 0.25, "log.retention.ms": -1}
    rest = {"auto.create.topics.enable": False, "super.users": "User:ops"}
    settings = start(render({**TLS, **AUTH, "settings": text | numbers | rest}), "blumfeld-0")
    assert [settings[key] for key in (*text, *numbers, *rest)] == [
        *text.values(),
        *map(str, numbers.values()),
        "false",
        "User:admin;User:ops",
    ]
    users = config(settings).listeners[0].sasl.mechanisms["PLAIN"].users
    assert users == {name: password.removesuffix("\n") for name, password in SECRETS["users"].items()}


@pytest.mark.parametrize(
    ("external", "host"), [({}, "fd00::1"), ({"type": "LoadBalancer", "host": "$(POD).test"}, "blumfeld-1.test")]
)
def test_each_broker_advertises_the_port_that_its_service_leads_to_it(start, external, host):
    rendered = render({**AUTH, **TLS, "external": {"enabled": True, **external}, "settings": {"blumfeld.brokers": 2}})
    settings, service = start(rendered, "blumfeld-1"), rendered["Service", "blumfeld-1-external"]["spec"]
    ((second, _),) = further_brokers(config(settings), settings)
    listeners = [each.listeners[1] for each in (config(settings), second)]
    assert service["selector"] == {"statefulset.kubernetes.io/pod-name": "blumfeld-1"}
    assert [(each.advertised.host, each.advertised.port, each.bind.port) for each in listeners] == [
        (host, port["port" if external else "nodePort"], port["targetPort"]) for port in service["ports"]
    ]


def test_placement_and_extra_variables_reach_the_brokers_and_only_nodes_have_their_label():
    rendered = render(EVERYTHING)
    pod = rendered["StatefulSet", "blumfeld"]["spec"]["template"]["spec"]
    assert {key: pod[key] for key in PLACEMENT} == PLACEMENT
    variables = environment(pod["containers"][0], pod_fields("blumfeld-0", "events", "worker", ""), SECRETS, rendered)
    assert (variables["STORE_KEY"], variables["key"]) == ("hidden", "hidden")
    templates = {
        name: each["spec"]["template"] for (_, name), each in rendered.items() if "template" in each.get("spec", ())
    }
    assert {name: each["metadata"]["labels"]["app"] for name, each in templates.items()} == {n: n for n in templates}


def test_the_chart_works_as_a_subchart(tmp_path):
    shutil.copytree(CHART, tmp_path / "charts" / "blumfeld")
    dependency = {"name": "blumfeld", "version": "*", "condition": "blumfeld.enabled"}
    parent = {"apiVersion": "v2", "name": "shop", "version": "1.0.0", "dependencies": [dependency]}
    (tmp_path / "Chart.yaml").write_text(json.dumps(parent))
    values = {"global": {"a": 1}, "blumfeld": {"enabled": True, "podSecurityContext": {"runAsUser": None}}}
    pod = render(values, "template", "shop", tmp_path)["StatefulSet", "shop-blumfeld"]["spec"]["template"]["spec"]
    assert "runAsUser" not in pod["securityContext"]


def test_only_the_last_job_applies_the_file_and_passes_each_confirmation_as_one_word(tmp_path):
    values = {
        "configMap": "declared",
        "existingSecret": "passwords",
        "confirm": ["a/partitions=2", "o'b/remove:group:a b*"],
    }
    rendered = render(
        {"apply": values, "registry": {"enabled": True}}, "template", "blumfeld", CHART, "--api-versions=batch/v1/Job"
    )
    check, finish = (rendered["Job", f"blumfeld-{step}"]["spec"]["template"]["spec"] for step in ("check", "finish"))
    assert "declared" not in json.dumps(check)
    [container] = finish["containers"]
    assert {"name": "declared", "configMap": {"name": "declared"}} in finish["volumes"]
    assert container["envFrom"] == [{"secretRef": {"name": "passwords"}}]
    (tmp_path / "python").write_text('#!/bin/sh\nprintf "%s|" "$@"; echo\n')
    (tmp_path / "python").chmod(0o755)
    script = container["command"][-1].replace("/dev/shm", str(tmp_path))
    variables = {"PATH": f"{tmp_path}:{os.environ['PATH']}", "NAMESPACE": "n"}
    calls = subprocess.check_output(["sh", "-ec", script], env=variables, text=True).splitlines()
    assert "chart_jobs|finish" in calls[0]
    assert calls[-1].endswith(
        "-registry.n.svc:8081|--skip|services|--confirm|a/partitions=2|--confirm|o'b/remove:group:a b*|"
    )
    # The job repeats this command until it succeeds, so only a missing registry may make it fail.
    waiting = calls[1].replace("blumfeld-registry.n.svc:8081", "127.0.0.1:1").split("|")[3:-1]
    assert "does not respond" in CliRunner().invoke(main, waiting).output


def test_the_brokers_know_the_listed_topics_and_a_change_of_the_list_restarts_no_pod(start):
    configs = {"cleanup.policy": "compact,delete", "retention.bytes": 1 << 30}
    rendered = render({"topics": [{"name": "customers", "partitions": 6, "configs": configs}]})
    assert parse_listed_topics(start(rendered, "blumfeld-0")["blumfeld.listed.topics"]) == {
        "customers": TopicToCreate("customers", 6, -1, {key: str(value) for key, value in configs.items()})
    }
    assert rendered["StatefulSet", "blumfeld"] == render({})["StatefulSet", "blumfeld"]


def test_the_network_policies_open_only_the_external_ports_to_everybody():
    shop = {"namespaceSelector": {"matchLabels": {"team": "shop"}}}
    rendered = render({**EVERYTHING, "networkPolicy": {"clients": [shop]}})
    rules = {name: each["spec"]["ingress"] for (kind, name), each in rendered.items() if kind == "NetworkPolicy"}
    assert set(rules) == {"blumfeld", "blumfeld-controller", "blumfeld-registry", "blumfeld-rest-proxy"}
    assert all({("StatefulSet", name), ("Deployment", name)} & rendered.keys() for name in rules)
    sources = {port["port"]: rule.get("from") for rule in rules["blumfeld"] for port in rule.get("ports", ())}
    clients = [{"podSelector": {}}, shop]
    assert sources == {
        9092: clients,
        9102: clients,
        9094: None,
        9104: None,
        9404: [*clients, {"namespaceSelector": {}}],
    }
    assert [rule.get("ports") for rule in rules["blumfeld-controller"]] == [None, [{"port": 9404}]]
    assert "NetworkPolicy" not in {kind for kind, _ in render({"networkPolicy": {"enabled": False}})}
