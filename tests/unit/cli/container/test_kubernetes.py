"""Tests that the Kubernetes manifest is valid and that its three pods form one cluster."""

import re
from pathlib import Path

import kubernetes_validate
import pytest
import yaml

from cli.container.inputs import Inputs, Mount
from cli.container.node_settings import derive_settings
from cluster.config.node import NodeConfig

TEXT = (Path(__file__).parents[4] / "deploy" / "kubernetes.yaml").read_text()
DOCUMENTS = {document["kind"]: document for document in yaml.safe_load_all(TEXT)}
STATEFUL_SET = DOCUMENTS["StatefulSet"]
POD = STATEFUL_SET["spec"]["template"]
(CONTAINER,) = POD["spec"]["containers"]
REPLICAS = STATEFUL_SET["spec"]["replicas"]


@pytest.mark.long
@pytest.mark.parametrize("version", ["1.28", "1.37"])
@pytest.mark.parametrize("kind", DOCUMENTS)
def test_the_manifest_matches_the_kubernetes_schema(kind: str, version: str) -> None:
    kubernetes_validate.validate(DOCUMENTS[kind], version, strict=True)


def environment(index: int) -> dict[str, str]:
    """Return a pod's environment variables, expanded as Kubernetes would expand them."""
    name = f"{STATEFUL_SET['metadata']['name']}-{index}"
    fields = {
        "metadata.name": name,
        "metadata.namespace": "events",
        "spec.nodeName": "worker",
        "metadata.labels['apps.kubernetes.io/pod-index']": str(index),
    }
    values = {}
    for variable in CONTAINER["env"]:
        if "value" in variable:
            # Only variables that come earlier in the list are expanded.
            values[variable["name"]] = re.sub(r"\$\((\w+)\)", lambda match: values[match[1]], variable["value"])
        elif reference := variable["valueFrom"].get("configMapKeyRef"):
            assert reference["name"] == DOCUMENTS["ConfigMap"]["metadata"]["name"]
            values[variable["name"]] = DOCUMENTS["ConfigMap"]["data"][reference["key"]]
        else:
            values[variable["name"]] = fields[variable["valueFrom"]["fieldRef"]["fieldPath"]]
    return values


def config(index: int) -> NodeConfig:
    mounts = {each["mountPath"]: Mount() for each in CONTAINER["volumeMounts"]}
    settings = derive_settings(Inputs(environment(index), {}.get, mounts, "pod"))
    assert not settings.node.warnings
    return settings.config()


def test_every_pod_is_a_node_of_the_same_cluster() -> None:
    pods = [config(index) for index in range(REPLICAS)]
    assert [pod.node_id for pod in pods] == [0, 1, 2]
    assert all(pod.voters == pods[0].voters and not pod.properties.warnings for pod in pods)
    service = DOCUMENTS["Service"]["metadata"]["name"]
    for pod in pods:
        host = f"blumfeld-{pod.node_id}.{service}"
        assert pod.voters[pod.node_id].host == f"{host}.events.svc"
        assert pod.properties.string("blumfeld.machine") == "worker"
        assert [listener.advertised.host for listener in pod.listeners] == [f"{host}.events.svc"]


def test_data_is_on_the_volume() -> None:
    (mount,) = CONTAINER["volumeMounts"]
    assert config(0).log_dir == mount["mountPath"]
    assert mount["name"] == STATEFUL_SET["spec"]["volumeClaimTemplates"][0]["metadata"]["name"]


def test_the_disruption_budget_keeps_a_majority_and_min_insync_replicas() -> None:
    left = REPLICAS - DOCUMENTS["PodDisruptionBudget"]["spec"]["maxUnavailable"]
    assert left > REPLICAS / 2
    assert left >= config(0).properties.integer("min.insync.replicas")


def test_all_selectors_match_the_pods() -> None:
    labels = {"app": POD["metadata"]["labels"]["app"]}
    assert DOCUMENTS["Service"]["spec"]["selector"] == labels
    assert DOCUMENTS["PodDisruptionBudget"]["spec"]["selector"]["matchLabels"] == labels
    assert STATEFUL_SET["spec"]["selector"]["matchLabels"] == labels
    assert STATEFUL_SET["spec"]["serviceName"] == DOCUMENTS["Service"]["metadata"]["name"]


def test_a_cold_start_does_not_wait_for_readiness():
    """No node is ready until a majority of nodes are running and connected to each other."""
    assert CONTAINER["readinessProbe"]["exec"]["command"] == ["blumfeld-health"]
    assert STATEFUL_SET["spec"]["podManagementPolicy"] == "Parallel"
    assert DOCUMENTS["Service"]["spec"]["publishNotReadyAddresses"]


def test_only_the_nodes_reach_the_controllers_and_only_the_namespace_reaches_the_brokers() -> None:
    policy, labels = DOCUMENTS["NetworkPolicy"]["spec"], POD["metadata"]["labels"]
    assert policy["podSelector"] == {"matchLabels": {"app": labels["app"]}}
    of_nodes, of_clients = policy["ingress"]
    assert of_nodes["from"][0]["podSelector"]["matchExpressions"][0]["values"] == ["blumfeld", "blumfeld-controller"]
    assert of_clients == {"from": [{"podSelector": {}}], "ports": [{"port": 9092}]}
