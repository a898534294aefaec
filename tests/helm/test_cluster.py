"""The chart and the image on a real kubelet. `make job NAME=kubernetes` runs this in its own namespaces."""

import json
import re
import ssl
import subprocess
import urllib.request
from base64 import b64encode

import pytest

from tests.e2e.harness import wait_for
from tests.helm.failures import Operator
from tests.helm.kubelet import ROOT, is_ready, shell
from tests.releases import LAST_RELEASE

PASSWORDS = {"node": 'a "node\'s" $(POD) \\ password', "admin": " an, admin's \\ $password", "alice": "tea at five\n"}


@pytest.mark.parametrize("seed", range(3))
def test_no_acknowledged_record_is_lost_or_duplicated_by_generated_failures(release, seed):
    operator = Operator(release, seed)
    steps = [operator.kill_containers, operator.kill_pods, operator.evict_two_pods, operator.scale, operator.scale]
    steps += [operator.kill_a_container_during_an_upgrade]
    operator.random.shuffle(steps)
    release.upgrade(topics=[{"name": "orders", "partitions": 6}])
    with release.load("orders"):
        for step in steps:
            print(step.__name__)
            step()
            operator.wait_until_healthy()


def test_a_container_has_its_own_user_and_can_write_only_to_its_volumes(release):
    release.upgrade(brokers={"count": 1}, controllers={"count": 1})
    script = "id -u; touch /var/lib/blumfeld/file && echo volume; touch /etc/blumfeld/file"
    done = release.kubectl("exec", "blumfeld-0", "--", "sh", "-c", script, check=False)
    assert (done.stdout.split(), "Read-only file system" in done.stderr) == (["1000", "volume"], True)


def test_the_pods_are_spread_over_several_machines(release, request):
    """These machines have no kubelet, so the pods are only scheduled."""
    machines = {"worker-a", "worker-b", "worker-c"}
    request.addfinalizer(lambda: release.kubectl("delete", "nodes", *machines))
    for name in machines:
        metadata = {"name": name, "labels": {"kubernetes.io/hostname": name, "pool": "several"}}
        status = {"capacity": {"cpu": "16", "memory": "64Gi", "pods": "100"}}
        release.node.plane.call("/api/v1/nodes", "POST", {"metadata": metadata, "status": status})
    brokers = {"nodeSelector": {"pool": "several"}, "tolerations": [{"operator": "Exists"}]}
    release.upgrade("--no-hooks", "--wait=hookOnly", brokers=brokers)
    wait_for(lambda: {each["spec"].get("nodeName") for each in release.pods()} == machines or None, "the pods", 120)


def test_a_cluster_is_upgraded_grown_and_shrunk_under_load(release):
    release.upgrade(topics=[{"name": "orders", "partitions": 6, "configs": {"retention.bytes": 1 << 30}}])
    assert "1073741824" in release.run("topic describe orders --format json")
    with release.load("orders"):
        release.node.most_unready.clear()
        before = release.uid("blumfeld-0")
        release.upgrade(settings={"num.partitions": 5})
        assert release.uid("blumfeld-0") != before
        assert release.node.most_unready["blumfeld"] == 1
        assert re.search(r"num.partitions +all .* 5\n", release.run("cluster config num.partitions"))

        before = release.uid("blumfeld-0")
        release.upgrade(brokers={"count": 4})
        assert release.uid("blumfeld-0") == before
        release.run("cluster balance")

        assert release.helm("rollback", "blumfeld", "2", check=False).returncode
        assert "first run: blumfeld cluster drain 3" in release.log("blumfeld-check")
        # Helm leaves a refused rollback pending.
        release.helm("rollback", "blumfeld", "3")
        assert release.upgrade(brokers={"count": 3}, check=False).returncode
        assert "first run: blumfeld cluster drain 3" in release.log("blumfeld-check")
        assert is_ready(release.pod("blumfeld-3"))
        release.run("cluster drain 3")
        release.upgrade()
        assert "unregistered broker 3" in release.log("blumfeld-finish")
        release.run("cluster status --wait")


def test_an_upgrade_stops_no_pod_on_which_writes_depend(release):
    release.upgrade(topics=[{"name": "orders", "partitions": 3}])
    before = [release.uid(f"blumfeld-{index}") for index in range(3)]
    assert release.upgrade(settings={"log.retention.hours": "3d"}, check=False).returncode
    assert "settings: log.retention.hours" in release.log("blumfeld-check")
    release.secret("users", PASSWORDS)
    assert release.upgrade("--set=auth.existingSecret=users", settings={}, check=False).returncode
    assert "run helm uninstall and install again" in release.log("blumfeld-check")

    # The pod's address stays the first of the service, and no longer responds.
    shell(f"nsenter --target {release.node.process_id(release.pod('blumfeld-0'))} --net ip link set eth0 down")
    release.command_pod = "blumfeld-1"
    wait_for(lambda: "broker 0 is down" in release.run("cluster status", check=False) or None, "the fencing", 120)
    release.upgrade("--wait=hookOnly", topics=[{"name": "added", "replicas": 2}])
    assert "restarts no pod" in release.log("blumfeld-check")
    assert "created topic added" in release.log("blumfeld-finish")
    assert release.upgrade(settings={"log.retention.hours": 72}, check=False).returncode
    assert "restarting pod 2 would stop writes" in release.log("blumfeld-check")
    assert [release.uid(f"blumfeld-{index}") for index in range(3)] == before
    assert not any("deletionTimestamp" in each["metadata"] for each in release.pods("blumfeld-2"))
    release.upgrade(jobs={"allowOutage": True})
    release.run("cluster status --wait")


@pytest.mark.parametrize("secrets", [("tls", "auth"), ("auth",)])
def test_the_check_passes_before_the_installation_and_its_secrets_as_argo_cd_runs_it(release, secrets):
    values = ("--api-versions=batch/v1/Job", *(f"--set={each}.existingSecret=later" for each in secrets))
    jobs = release.helm("template", "blumfeld", ROOT / "deploy/chart", "-s", "templates/jobs.yaml", *values).stdout
    release.kubectl("apply", "-l", "app=blumfeld-check", "-f", "-", text=jobs)
    release.kubectl("wait", "--for=condition=complete", "job/blumfeld-check", "--timeout=2m")


def issue_certificate(release, directory):
    """Put a new certificate into the secret `tls`, and return it. The first call creates the CA in `directory`."""
    services = ("blumfeld", "*.blumfeld", "*.blumfeld-controller", "blumfeld-registry")
    names = ",".join(f"DNS:{each}.{release.namespace}.svc" for each in services)
    new_key = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90"
    if not (directory / "ca.crt").exists():
        shell(f"cd {directory}; {new_key} -subj /CN=ca -keyout ca.key -out ca.crt -addext keyUsage=keyCertSign")
    shell(
        f"cd {directory}; {new_key} -subj /CN=node -CA ca.crt -CAkey ca.key -keyout tls.key -out tls.crt"
        f" -addext basicConstraints=CA:FALSE -addext 'subjectAltName={names}'"
    )
    release.secret("tls", {name: (directory / name).read_text() for name in ("ca.crt", "tls.crt", "tls.key")})
    return (directory / "tls.crt").read_text()


def test_a_secured_cluster_with_its_own_controllers_serves_all_its_parts(release, tmp_path):
    domain = f"{release.namespace}.svc"

    def get(url, authorization=""):
        tls = urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=tmp_path / "ca.crt"))
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), tls)
        with opener.open(urllib.request.Request(url, headers={"Authorization": authorization}), timeout=60) as page:
            return page.read().decode()

    def login(user, password):
        return "-X", "sasl.jaas.config=", "-X", f"sasl.username={user}", "-X", f"sasl.password={password}"

    issue_certificate(release, tmp_path)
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
    alice = login("alice", "tea at five")
    assert "no topics" in release.run("topic list", *alice)
    release.run("acl add --allow-principal alice --producer --topic orders")
    release.run("produce orders", *alice, text="kept\n")
    release.run("user create bob", text="bread")
    assert "no topics" in release.run("topic list -X sasl.mechanism=SCRAM-SHA-512", *login("bob", "bread"))

    basic = "Basic " + b64encode(b"alice:tea at five").decode()
    assert get(f"https://blumfeld-registry.{domain}:8081/subjects", basic) == "[]"
    console = f"http://{release.address('blumfeld-console')}:19080/api"
    assert "orders" in get(f"{console}/topics", "Bearer a-token-for-the-console")
    assert "subjects" in get(f"{console}/subjects", "Bearer a-token-for-the-console")
    for pod in ("blumfeld-0", "blumfeld-controller-900"):
        assert "blumfeld_node_ready 1" in get(f"http://{release.address(pod)}:9404/metrics")

    renewed, broker = issue_certificate(release, tmp_path), (release.address("blumfeld-1"), 9092)
    wait_for(lambda: ssl.get_server_certificate(broker) == renewed or None, "the new certificate", 120)

    assert release.upgrade(controllers={"dedicated": False}, check=False).returncode
    assert "restore controllers.dedicated" in release.log("blumfeld-check")
    release.helm("uninstall", "blumfeld", "--wait")
    release.upgrade(controllers={"dedicated": True}, registry={}, console={})
    assert "kept" in release.records("orders")


def test_the_last_job_applies_a_file_and_only_its_confirmed_risks(release, tmp_path):
    def declare(partitions):
        content = {
            "topics": {"orders": {"partitions": partitions}},
            "services": {"shop": {"write": "orders", "password": {"variable": "SHOP_PASSWORD"}}},
            "subjects": {"orders-value": {"schemas": "order.avsc"}},
        }
        files = {"blumfeld.yaml": json.dumps(content), "order.avsc": '"long"'}
        config_map = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "declared"}, "data": files}
        release.kubectl("apply", "-f", "-", text=json.dumps(config_map))

    release.secret("users", PASSWORDS)
    issue_certificate(release, tmp_path)
    release.secret("passwords", {"SHOP_PASSWORD": "tea"})
    declare(partitions=1)
    applying = {"configMap": "declared", "existingSecret": "passwords"}
    one_node = {"brokers": {"count": 1}, "controllers": {"count": 1}}
    secrets = {"tls": {"existingSecret": "tls"}, "auth": {"existingSecret": "users"}}
    release.upgrade(**one_node, **secrets, registry={"enabled": True}, apply=applying)
    assert "register order.avsc" in release.log("blumfeld-finish")
    as_shop = "-X sasl.mechanism=SCRAM-SHA-512 -X sasl.jaas.config= -X sasl.username=shop -X sasl.password=tea"
    release.run(f"produce orders {as_shop}", text="kept\n")

    declare(partitions=2)
    assert release.upgrade(check=False).returncode
    assert "--confirm orders/partitions=2" in release.log("blumfeld-finish")
    release.upgrade(apply=applying | {"confirm": ["orders/partitions=2"]})
    assert "partitions=2" in release.run("topic describe orders")
    assert "kept" in release.records("orders")


def test_pods_with_only_ipv6_addresses_serve_all_ports(release, request):
    def get(service, port, path):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(f"http://{service}.{release.namespace}.svc:{port}{path}", timeout=60) as page:
            return page.read().decode()

    release.node.use_ip_version(6)
    request.addfinalizer(lambda: release.node.use_ip_version(4))
    parts = {part: {"enabled": True} for part in ("registry", "restProxy", "metrics")}
    parts["external"] = {"enabled": True, "type": "ClusterIP", "host": "localhost"}
    release.upgrade(topics=[{"name": "orders", "partitions": 3}], **parts)
    assert all(":" in each["ip"] for each in release.pod("blumfeld-0")["status"]["podIPs"])
    with release.load("orders"):
        release.run("cluster status --wait")
    assert get("blumfeld-registry", 8081, "/subjects") == "[]"
    assert "orders" in get("blumfeld-rest-proxy", 8082, "/topics")
    assert "blumfeld_node_ready 1" in get("blumfeld-0.blumfeld", 9404, "/metrics")


def test_one_node_grows_to_three_voters_and_an_upgrade_fixes_a_wrong_setting(release):
    one = {"brokers": {"count": 1}, "controllers": {"count": 1}}
    release.upgrade(**one)
    release.upgrade("--no-hooks", "--wait=hookOnly", settings={"num.partitions": "many"})
    wait_for(lambda: "cannot start" in release.log("blumfeld-0") or None, "the node refuses the setting", 120)
    assert release.upgrade(settings={}, check=False).returncode
    assert "the cluster cannot be checked" in release.log("blumfeld-check")
    release.upgrade("--set=jobs.allowOutage=true")
    assert "nothing was checked" in release.log("blumfeld-check")
    release.upgrade(brokers={"count": 3}, controllers={"count": 3})
    assert "added controller 2" in release.log("blumfeld-finish")
    assert release.upgrade(**one, check=False).returncode
    assert "first run: blumfeld quorum remove 2" in release.log("blumfeld-check")


def test_the_manifest_updates_that_of_the_last_release_under_load(release):
    def apply(text):
        release.kubectl("apply", "-f", "-", text=text)
        release.kubectl("rollout", "status", "statefulset/blumfeld", "--timeout=10m")

    released = subprocess.check_output(["git", "show", f"{LAST_RELEASE}:deploy/kubernetes.yaml"], cwd=ROOT, text=True)
    apply(re.sub(r"image: .*", "image: blumfeld:released", released))
    release.run("topic create orders -p 3")
    before = release.uid("blumfeld-0")
    with release.load("orders"):
        apply((ROOT / "deploy/kubernetes.yaml").read_text())
    assert release.uid("blumfeld-0") != before
    release.run("cluster status --wait")


def test_the_chart_of_the_last_release_is_upgraded_under_load_with_its_values(release, tmp_path):
    shell(f"git -C {ROOT} archive {LAST_RELEASE} deploy/chart | tar -xC {tmp_path}")
    values = {"image": {"tag": "released"}, "topics": [{"name": "orders"}], "console": {"enabled": True}}
    release.upgrade(chart=tmp_path / "deploy/chart", **values)
    with release.load("orders"):
        release.upgrade("--reuse-values", image={"tag": "current"})
    assert release.pod("blumfeld-0")["metadata"]["labels"]["app.kubernetes.io/instance"] == "blumfeld"
    release.run("cluster status --wait")


def test_only_an_upgrade_that_leaves_the_pods_as_they_are_skips_the_check(release):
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
    release.kubectl("set", "image", "statefulset/blumfeld", "blumfeld=blumfeld:current")
    assert skips_check() == ["controllers"]
    # `helm upgrade --force-replace` would remove the annotation that this adds.
    release.kubectl("rollout", "restart", "statefulset/blumfeld-controller")
    assert skips_check() == []


def test_volumes_are_enlarged_as_the_manual_says(release):
    release.upgrade(brokers={"count": 1}, controllers={"count": 1})
    before, larger = release.uid("blumfeld-0"), {"count": 1, "storage": {"size": "50Gi"}}
    assert "--cascade=orphan" in release.upgrade(brokers=larger, check=False).stderr
    # The volumes of this test have no storage class, so their claims cannot grow.
    release.kubectl("delete", "statefulset", "blumfeld", "--cascade=orphan")
    release.upgrade()
    assert release.uid("blumfeld-0") == before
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
