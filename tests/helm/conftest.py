import os
from pathlib import Path

import pytest

from tests.e2e.harness import wait_for
from tests.helm import namespaces
from tests.helm.control_plane import control_plane
from tests.helm.kubelet import ROOT, kubelet, prepare_namespaces
from tests.helm.release import Release


@pytest.fixture(scope="session")
def node(tmp_path_factory):
    if reason := os.environ.get(namespaces.VARIABLE, "run it with: make job NAME=kubernetes"):
        pytest.skip(reason)
    images = os.environ["HELM_TEST_IMAGES"]
    if (refusal := Path(f"{images}.refused")).exists():
        pytest.skip(refusal.read_text())
    prepare_namespaces(directory := tmp_path_factory.mktemp("node"))
    # The repository belongs to another user.
    (Path.home() / ".gitconfig").write_text(f"[safe]\ndirectory = {ROOT}\n")
    with (
        control_plane(tmp_path_factory.mktemp("plane")) as plane,
        kubelet(plane, directory, images) as node,
    ):
        yield node


@pytest.fixture
def release(node, tmp_path):
    namespace = f"test-{len(node.plane.call('/api/v1/namespaces')['items'])}"
    labels = {"pod-security.kubernetes.io/enforce": "restricted"}
    node.plane.call("/api/v1/namespaces", "POST", {"metadata": {"name": namespace, "labels": labels}})
    release = Release(node, namespace, tmp_path)
    yield release
    print(release.kubectl("get", "events", "--field-selector=type=Warning,reason!=Unhealthy").stdout)
    # The node ports of a service belong to all namespaces.
    release.kubectl("delete", "statefulsets,deployments,jobs,services", "--all")
    release.kubectl("delete", "pods", "--all", "--grace-period=1", "--wait=false")
    wait_for(lambda: not release.pods() or None, "the pods have stopped", 180)
    assert not [path.name for path in node.logs(namespace) if "Traceback" in path.read_text()]
