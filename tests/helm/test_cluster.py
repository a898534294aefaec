"""The chart in a real control plane, with real nodes as its pods. `make helm` runs this in its own namespaces."""

import json
import os
import re
import signal
import socket
import ssl
import subprocess
import urllib.request
from base64 import b64encode
from contextlib import contextmanager

import pytest

from tests.e2e.harness import wait_for
from tests.helm.control_plane import control_plane
from tests.helm.pods import ROOT, Pods, shell
from tests.releases import LAST_RELEASE

pytestmark = pytest.mark.skipif("HELM_TEST_NAMESPACES" not in os.environ, reason="run it with: make helm")

PASSWORDS = {"node": 'a "node\'s" $(POD) \\ password', "admin": " an, admin's \\ $password", "alice": "tea at five\n"}


@pytest.fixture(scope="module")
def plane(tmp_path_factory):
    assert [name for _, name in socket.if_nameindex() if name.startswith(("e", "w"))] == [], "not an empty namespace"
    shell("ip link set lo up")
    with control_plane(tmp_path_factory.mktemp("plane")) as plane:
        yield plane


@pytest.fixture(scope="module")
def pods(plane, tmp_path_factory):
    pods = Pods(plane, tmp_path_factory.mktemp("pods"), ["worker-a", "worker-b", "worker-c"])
    yield pods
    pods.close()


class Release:
    """The release `blumfeld` in one namespace."""

    def __init__(self, pods, namespace):
        self.pods, self.namespace, self.values, self.command_pod = pods, namespace, {}, "blumfeld-0"

    def kubectl(self, *arguments, **options):
        return self.pods.plane.run("kubectl", "-n", self.namespace, *arguments, **options)

    def helm(self, *arguments, **options):
        return self.pods.plane.run("helm", "-n", self.namespace, *arguments, **options)

    def upgrade(self, *options, check=True, chart=ROOT / "deploy/chart", **values):
        self.values |= values
        arguments = ("upgrade", "--install", "blumfeld", chart, "-f", "-", "--wait", "--timeout=10m")
        return self.helm(*arguments, *options, text=json.dumps(self.values), check=check)

    def secret(self, name, keys):
        secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": keys}
        self.kubectl("apply", "-f", "-", text=json.dumps(secret))

    def command(self, line, *arguments):
        """Return a command as the chart's notes give it."""
        target = ("-F", "/dev/shm/admin.properties") if "auth" in self.values else ("-b", "localhost:9092")
        return self.pods.last(self.command_pod).command("blumfeld", *line.split(), *target, "--timeout=60s", *arguments)

    def run(self, line, *arguments, text=None, check=True):
        done = subprocess.run(self.command(line, *arguments), input=text, capture_output=True, text=True)
        assert not check or done.returncode == 0, done.stdout + done.stderr
        return done.stdout + done.stderr

    def records(self, topic):
        return subprocess.check_output(self.command(f"consume {topic} --from beginning -e"), text=True)

    @contextmanager
    def load(self, topic):
        """Write from outside the pods, and check at the end that nothing was lost or duplicated."""
        servers = ",".join(f"blumfeld-{index}.blumfeld.{self.namespace}.svc:9092" for index in range(3))
        line = f"blumfeld verify -t {topic} --duration 1h --rate 50 --timeout 60s -b {servers}"
        variables = {"PATH": self.pods.path}
        with subprocess.Popen(line.split(), env=variables, stdout=subprocess.PIPE, text=True) as verify:
            try:
                wait_for(lambda: self.records(topic) or None, "records", 120)
                yield
            finally:
                verify.send_signal(signal.SIGINT)
            print(report := verify.communicate()[0])
        assert verify.returncode == 130, report


@pytest.fixture
def release(pods):
    namespace = f"test-{len(pods.plane.call('/api/v1/namespaces')['items'])}"
    labels = {"pod-security.kubernetes.io/enforce": "restricted"}
    pods.plane.call("/api/v1/namespaces", "POST", {"metadata": {"name": namespace, "labels": labels}})
    release = Release(pods, namespace)
    yield release
    # The node ports of a service belong to all namespaces.
    release.kubectl("delete", "statefulsets,deployments,jobs,services", "--all")
    wait_for(lambda: not pods.running or None, "the pods have stopped", 120)
    assert not [pod.directory for pod in pods.started if pod.namespace == namespace and "Traceback" in pod.log()]


def test_a_cluster_is_upgraded_grown_and_shrunk_under_load(release, pods):
    release.upgrade(topics=[{"name": "orders", "partitions": 6, "configs": {"retention.bytes": 1 << 30}}])
    assert "1073741824" in release.run("topic describe orders --format json")
    with release.load("orders"):
        pods.most_unready.clear()
        before = pods.last("blumfeld-0")
        release.upgrade(settings={"num.partitions": 5})
        assert pods.last("blumfeld-0") is not before
        assert pods.most_unready["blumfeld"] == 1
        assert re.search(r"num.partitions +all .* 5\n", release.run("cluster config num.partitions"))

        before = pods.last("blumfeld-0")
        release.upgrade(brokers={"count": 4})
        assert pods.last("blumfeld-0") is before
        release.run("cluster balance")
        # Four pods run on three machines.
        assert "share a machine" not in release.run("doctor", check=False)

        assert release.helm("rollback", "blumfeld", "2", check=False).returncode
        assert "first run: blumfeld cluster drain 3" in pods.last("blumfeld-check").log()
        # Helm leaves a refused rollback pending.
        release.helm("rollback", "blumfeld", "3")
        assert release.upgrade(brokers={"count": 3}, check=False).returncode
        assert "first run: blumfeld cluster drain 3" in pods.last("blumfeld-check").log()
        assert not pods.last("blumfeld-3").is_stopping
        release.run("cluster drain 3")
        release.upgrade()
        assert "unregistered broker 3" in pods.last("blumfeld-finish").log()
        release.run("cluster status --wait")


def test_an_upgrade_stops_no_pod_on_which_writes_depend(release, pods):
    release.upgrade(topics=[{"name": "orders", "partitions": 3}])
    first, *others = (pods.last(f"blumfeld-{index}") for index in range(3))
    assert release.upgrade(settings={"log.retention.hours": "3d"}, check=False).returncode
    assert "settings: log.retention.hours" in pods.last("blumfeld-check").log()
    release.secret("users", PASSWORDS)
    assert release.upgrade("--set=auth.existingSecret=users", settings={}, check=False).returncode
    assert "run helm uninstall and install again" in pods.last("blumfeld-check").log()

    # The dead pod's address stays the first of the service, and no longer responds.
    first.kill()
    release.command_pod = "blumfeld-1"
    wait_for(lambda: "broker 0 is down" in release.run("cluster status", check=False) or None, "the fencing", 120)
    release.upgrade("--wait=hookOnly", topics=[{"name": "added", "replicas": 2}])
    assert "restarts no pod" in pods.last("blumfeld-check").log()
    assert "created topic added" in pods.last("blumfeld-finish").log()
    assert release.upgrade(settings={"log.retention.hours": 72}, check=False).returncode
    assert "restarting pod 2 would stop writes" in pods.last("blumfeld-check").log()
    assert not any(pod.is_stopping for pod in others)
    release.upgrade(jobs={"allowOutage": True})
    release.run("cluster status --wait")


@pytest.mark.parametrize("secrets", [("tls", "auth"), ("auth",)])
def test_the_check_passes_before_the_installation_and_its_secrets_as_argo_cd_runs_it(release, secrets):
    values = ("--api-versions=batch/v1/Job", *(f"--set={each}.existingSecret=later" for each in secrets))
    jobs = release.helm("template", "blumfeld", ROOT / "deploy/chart", "-s", "templates/jobs.yaml", *values).stdout
    release.kubectl("apply", "-l", "app=blumfeld-check", "-f", "-", text=jobs)
    release.kubectl("wait", "--for=condition=complete", "job/blumfeld-check", "--timeout=2m")


def test_a_secured_cluster_with_its_own_controllers_serves_all_its_parts(release, pods, tmp_path):
    domain = f"{release.namespace}.svc"
    names = [f"{each}.{domain}" for each in ("blumfeld", "*.blumfeld", "*.blumfeld-controller", "blumfeld-registry")]
    new_key = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90"
    shell(f"cd {tmp_path}; {new_key} -subj /CN=ca -keyout ca.key -out ca.crt -addext keyUsage=keyCertSign")

    def issue_certificate():
        shell(
            f"cd {tmp_path}; {new_key} -subj /CN=node -CA ca.crt -CAkey ca.key -keyout tls.key -out tls.crt"
            f" -addext basicConstraints=CA:FALSE -addext 'subjectAltName=DNS:{',DNS:'.join(names)}'"
        )
        release.secret("tls", {name: (tmp_path / name).read_text() for name in ("ca.crt", "tls.crt", "tls.key")})
        return (tmp_path / "tls.crt").read_text()

    def get(url, authorization=""):
        tls = urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=tmp_path / "ca.crt"))
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), tls)
        with opener.open(urllib.request.Request(url, headers={"Authorization": authorization}), timeout=60) as page:
            return page.read().decode()

    def login(user, password):
        return "-X", "sasl.jaas.config=", "-X", f"sasl.username={user}", "-X", f"sasl.password={password}"

    issue_certificate()
    release.secret("users", PASSWORDS)
    release.secret("console", {"token": "a-token-for-the-console"})
    release.secret("more", {"KAFKA_NUM_PARTITIONS": "7"})
    release.upgrade(
        controllers={"dedicated": True},
        tls={"existingSecret": "tls"},
        auth={"existingSecret": "users"},
        settings={"blumfeld.brokers": 2},
        extraEnvFrom=[{"secretRef": {"name": "more"}}],
        external={"enabled": True},
        topics=[{"name": "orders"}],
        registry={"enabled": True},
        console={"enabled": True, "existingSecret": "console"},
        metrics={"enabled": True},
    )
    assert "partitions=7" in release.run("topic describe orders")
    assert "share a machine" not in release.run("doctor", check=False)
    alice = login("alice", "tea at five")
    assert "no topics" in release.run("topic list", *alice)
    release.run("acl add --allow-principal alice --producer --topic orders")
    release.run("produce orders", *alice, text="kept\n")
    release.run("user create bob", text="bread")
    assert "no topics" in release.run("topic list -X sasl.mechanism=SCRAM-SHA-512", *login("bob", "bread"))

    basic = "Basic " + b64encode(b"alice:tea at five").decode()
    assert get(f"https://blumfeld-registry.{domain}:8081/subjects", basic) == "[]"
    console = f"http://{pods.last('blumfeld-console').address}:19080/api"
    assert "orders" in get(f"{console}/topics", "Bearer a-token-for-the-console")
    assert "subjects" in get(f"{console}/subjects", "Bearer a-token-for-the-console")
    for pod in ("blumfeld-0", "blumfeld-controller-900"):
        assert "blumfeld_node_ready 1" in get(f"http://{pods.last(pod).address}:9404/metrics")

    renewed, broker = issue_certificate(), (pods.last("blumfeld-1").address, 9092)
    wait_for(lambda: ssl.get_server_certificate(broker) == renewed or None, "the new certificate", 120)

    assert release.upgrade(controllers={"dedicated": False}, check=False).returncode
    assert "restore controllers.dedicated" in pods.last("blumfeld-check").log()
    release.helm("uninstall", "blumfeld", "--wait")
    release.upgrade(controllers={"dedicated": True}, registry={}, console={})
    assert "kept" in release.records("orders")


def test_pods_with_only_ipv6_addresses_serve_all_ports(release, pods):
    def get(service, port, path):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(f"http://{service}.{release.namespace}.svc:{port}{path}", timeout=60) as page:
            return page.read().decode()

    pods.ipv6_namespaces.add(release.namespace)
    parts = {part: {"enabled": True} for part in ("external", "registry", "restProxy", "metrics")}
    release.upgrade(topics=[{"name": "orders", "partitions": 3}], **parts)
    addresses = subprocess.check_output(pods.last("blumfeld-0").command("ip", "address", "show", "eth0"), text=True)
    assert "inet " not in addresses
    with release.load("orders"):
        release.run("cluster status --wait")
    assert get("blumfeld-registry", 8081, "/subjects") == "[]"
    assert "orders" in get("blumfeld-rest-proxy", 8082, "/topics")
    assert "blumfeld_node_ready 1" in get("blumfeld-0.blumfeld", 9404, "/metrics")


def test_one_node_grows_to_three_voters_and_an_upgrade_fixes_a_wrong_setting(release, pods):
    one = {"brokers": {"count": 1}, "controllers": {"count": 1}}
    release.upgrade(**one)
    release.upgrade("--no-hooks", "--wait=hookOnly", settings={"num.partitions": "many"})
    wait_for(lambda: "cannot start" in pods.last("blumfeld-0").log() or None, "the node refuses the setting", 120)
    assert release.upgrade(settings={}, check=False).returncode
    assert "the cluster cannot be checked" in pods.last("blumfeld-check").log()
    release.upgrade("--set=jobs.allowOutage=true")
    assert "nothing was checked" in pods.last("blumfeld-check").log()
    release.upgrade(brokers={"count": 3}, controllers={"count": 3})
    assert "added controller 2" in pods.last("blumfeld-finish").log()
    assert release.upgrade(**one, check=False).returncode
    assert "first run: blumfeld quorum remove 2" in pods.last("blumfeld-check").log()


def test_the_manifest_updates_that_of_the_last_release_under_load(release, pods):
    def apply(text):
        release.kubectl("apply", "-f", "-", text=text)
        release.kubectl("rollout", "status", "statefulset/blumfeld", "--timeout=10m")

    apply(subprocess.check_output(["git", "show", f"{LAST_RELEASE}:deploy/kubernetes.yaml"], cwd=ROOT, text=True))
    release.run("topic create orders -p 3")
    before = pods.last("blumfeld-0")
    with release.load("orders"):
        apply((ROOT / "deploy/kubernetes.yaml").read_text())
    assert pods.last("blumfeld-0") is not before
    release.run("cluster status --wait")


def test_the_chart_of_the_last_release_is_upgraded_under_load_with_its_values(release, pods, tmp_path):
    shell(f"git -C {ROOT} archive {LAST_RELEASE} deploy/chart | tar -xC {tmp_path}")
    release.upgrade(chart=tmp_path / "deploy/chart", topics=[{"name": "orders"}], console={"enabled": True})
    with release.load("orders"):
        release.upgrade("--reuse-values")
    assert pods.last("blumfeld-0").spec["metadata"]["labels"]["app.kubernetes.io/instance"] == "blumfeld"
    release.run("cluster status --wait")


def test_only_an_upgrade_that_leaves_the_pods_as_they_are_skips_the_check(release, pods):
    def skips_check(*options):
        jobs = release.upgrade("--dry-run=server", *options).stdout
        return re.findall(r'name: UNCHANGED\s+value: "(.+)"', jobs)[:1]

    resources = {"limits": {"memory": "0.25Gi", "cpu": 0.25}}
    release.upgrade(brokers={"count": 1, "resources": resources}, controllers={"count": 1, "dedicated": True})
    assert skips_check() == skips_check("--set=topics[0].name=added") == ["brokers controllers"]
    assert skips_check("--set=controllers.resources.limits.memory=128Mi") == ["brokers"]
    assert skips_check("--set=podLabels.team=events") == []

    release.upgrade()
    hooks = release.helm("get", "hooks", "blumfeld").stdout.split("\n---\n")
    assert [re.search(r'UNCHANGED\s+value: "(.*)"', each)[1] for each in hooks if "pre-rollback" in each] == [""]
    release.kubectl("set", "image", "statefulset/blumfeld", "blumfeld=edited")
    assert skips_check() == ["controllers"]
    # `helm upgrade --force-replace` would remove the annotation that this adds.
    release.kubectl("rollout", "restart", "statefulset/blumfeld-controller")
    assert skips_check() == []


def test_volumes_are_enlarged_as_the_manual_says(release, pods):
    release.upgrade(brokers={"count": 1}, controllers={"count": 1})
    before, larger = pods.last("blumfeld-0"), {"count": 1, "storage": {"size": "50Gi"}}
    assert "--cascade=orphan" in release.upgrade(brokers=larger, check=False).stderr
    # The volumes of this test have no storage class, so their claims cannot grow.
    release.kubectl("delete", "statefulset", "blumfeld", "--cascade=orphan")
    release.upgrade()
    assert pods.last("blumfeld-0") is before
    assert (
        "50Gi" in release.kubectl("get", "statefulset", "blumfeld", "-o=jsonpath={.spec.volumeClaimTemplates}").stdout
    )


def test_the_rendered_chart_is_applied_repeatedly(release):
    for topic in ("first", "second", "second"):
        values = ("--set=brokers.count=1,controllers.count=1", f"--set=topics[0].name={topic}")
        text = release.helm("template", "blumfeld", ROOT / "deploy/chart", *values).stdout
        release.kubectl("apply", "-f", "-", text=text)
    release.kubectl("wait", "--for=condition=complete", "jobs", "-l", "app=blumfeld-finish", "--timeout=5m")
    assert release.run("topic list --format kafka").split() == ["first", "second"]
