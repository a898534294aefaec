"""A real kubelet and containerd in their rootless mode, which has no cgroups.

A thread replaces the add-ons of a cluster: it serves DNS, provides local volumes, and keeps the logs of deleted pods.
"""

import json
import shutil
import subprocess
import threading
import traceback
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

import pytest

from tests.e2e.harness import wait_for
from tests.helm.dns import Dns
from tests.helm.namespaces import check_isolated

ROOT = Path(__file__).parents[2]
NODE = "worker"
#: The address of the node and the pods' subnet, for each IP version.
_NETWORKS = {4: ("10.88.0.1", "10.88.0.0/16"), 6: ("fd00:88::1", "fd00:88::/64")}
_NAME_SERVERS = [address for address, _ in _NETWORKS.values()]
_LOGS = Path("/var/log/kept")


def shell(line):
    subprocess.run(["sh", "-ec", line], check=True)


def prepare_namespaces(directory):
    """Give the runtime its own directories, and the pods a bridge. Skip the tests if the machine refuses a step."""
    check_isolated()
    (directory / "resolv.conf").write_text(f"nameserver {_NAME_SERVERS[0]}\nsearch cluster.local\noptions ndots:5\n")
    for line in (
        "mount --make-rprivate /",
        "mount -t proc proc /proc",
        f"mount --bind {directory}/resolv.conf /etc/resolv.conf",
        "mount -t tmpfs none /run",
        *(f"mkdir {directory}/{each} && mount --bind {directory}/{each} /var/{each}" for each in ("lib", "log")),
        "mount --make-rshared /",
        "cd /var/lib && mkdir l u w m && mount -t overlay none -o userxattr,lowerdir=l,upperdir=u,workdir=w m",
        f"hostname {NODE}",
        "ip link set lo up",
        "ip link add cni0 address 02:00:00:00:00:01 up type bridge",
        f"ip address add {_NAME_SERVERS[0]}/16 dev cni0",
        f"ip address add {_NAME_SERVERS[1]}/64 nodad dev cni0",
    ):
        if (done := subprocess.run(line, shell=True, capture_output=True, text=True)).returncode:
            pytest.skip(f"the machine refuses `{line}`: {done.stderr.strip()}")


class Kubelet:
    def __init__(self, plane, directory):
        self.plane, self.directory = plane, directory
        #: The largest number of pods of each StatefulSet that were not ready at the same time, since it was cleared.
        self.most_unready = {}
        self._volumes, self._failure = set(), None

    def use_ip_version(self, version):
        """Set the only kind of address that new pods get."""
        gateway, subnet = _NETWORKS[version]
        addresses = {"type": "host-local", "ranges": [[{"subnet": subnet, "gateway": gateway}]]}
        plugins = [{"type": "bridge", "bridge": "cni0", "ipam": addresses}]
        (self.directory / "cni").mkdir(exist_ok=True)
        # containerd notices a write, but not a file that is renamed into place.
        config = {"cniVersion": "0.4.0", "name": "pods", "plugins": plugins}
        (self.directory / "cni/pods.conflist").write_text(json.dumps(config))

    def process_id(self, pod):
        """Return the first process of a pod's running container, or None."""
        container = pod["status"]["containerStatuses"][0].get("containerID", "").rpartition("/")[2]
        tasks = map(
            str.split, subprocess.check_output(["ctr", "-n", "k8s.io", "tasks", "list"], text=True).splitlines()
        )
        return next((int(pid) for name, pid, state in tasks if (name, state) == (container, "RUNNING")), None)

    def logs(self, namespace, prefix=""):
        """Return the log files of the pods whose names start with `prefix`, also of deleted ones, oldest first."""
        self._keep_logs()
        return sorted(_LOGS.glob(f"{namespace}_{prefix}*"), key=lambda path: path.stat().st_mtime_ns)

    @contextmanager
    def add_ons(self):
        has_ended, dns = threading.Event(), Dns(_NAME_SERVERS)

        def run():
            while not has_ended.wait(0.5):
                try:
                    self._provide_volumes()
                    self._keep_logs()
                    pods = self.plane.call("/api/v1/pods")["items"]
                    dns.addresses = _addresses(self.plane.call("/api/v1/services")["items"], pods)
                    self._count_unready(pods)
                except Exception:
                    self._failure = traceback.format_exc()

        _LOGS.mkdir()
        (thread := threading.Thread(target=run)).start()
        try:
            yield
        finally:
            has_ended.set()
            thread.join()
            dns.close()
        assert self._failure is None, self._failure

    def _provide_volumes(self):
        """Unlike a hostPath, a local volume gets the pod's fsGroup."""
        for claim in self.plane.call("/api/v1/persistentvolumeclaims")["items"]:
            if (uid := claim["metadata"]["uid"]) not in self._volumes:
                (path := self.directory / "volumes" / uid).mkdir(parents=True)
                anywhere = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "Exists"}]}
                spec = {
                    "capacity": claim["spec"]["resources"]["requests"],
                    "accessModes": claim["spec"]["accessModes"],
                    "claimRef": {key: claim["metadata"][key] for key in ("name", "namespace", "uid")},
                    "local": {"path": str(path)},
                    "nodeAffinity": {"required": {"nodeSelectorTerms": [anywhere]}},
                }
                self.plane.call("/api/v1/persistentvolumes", "POST", {"metadata": {"name": uid}, "spec": spec})
                self._volumes.add(uid)

    def _keep_logs(self):
        with suppress(FileNotFoundError):
            for path in Path("/var/log/pods").glob("*/*/*.log"):
                with suppress(FileExistsError):
                    (_LOGS / f"{path.parts[-3]}.{path.name}").hardlink_to(path)

    def _count_unready(self, pods):
        absent = [pod["spec"].get("subdomain") for pod in pods if not is_ready(pod)]
        for name in filter(None, absent):
            self.most_unready[name] = max(self.most_unready.get(name, 0), absent.count(name))


def is_ready(pod):
    conditions = {each["type"]: each["status"] for each in pod["status"].get("conditions", ())}
    return conditions.get("Ready") == "True" and "deletionTimestamp" not in pod["metadata"]


def _addresses(services, pods):
    """Without a service proxy, every service resolves to its pods, as a headless one does."""
    addresses = {}
    for service in services:
        namespace, spec = service["metadata"]["namespace"], service["spec"]
        name = f"{service['metadata']['name']}.{namespace}.svc.cluster.local"
        for pod in pods if "selector" in spec else ():
            metadata, address = pod["metadata"], pod["status"].get("podIP")
            is_selected = metadata["namespace"] == namespace and spec["selector"].items() <= metadata["labels"].items()
            if is_selected and address and (is_ready(pod) or spec.get("publishNotReadyAddresses")):
                addresses.setdefault(name, []).append(address)
                if pod["spec"].get("subdomain") == service["metadata"]["name"]:
                    addresses[f"{metadata['name']}.{name}"] = [address]
    return addresses


def _write_configs(directory):
    plugins = Path(shutil.which("containerd")).parents[1] / "lib/cni"
    (directory / "containerd.toml").write_text(f"""
        version = 2
        disabled_plugins = ["io.containerd.internal.v1.opt"]
        [plugins."io.containerd.grpc.v1.cri"]
        sandbox_image = "docker.io/library/sandbox:latest"
        disable_cgroup = true
        disable_apparmor = true
        disable_hugetlb_controller = true
        restrict_oom_score_adj = true
        cni = {{bin_dir = "{plugins}", conf_dir = "{directory}/cni"}}
    """)
    config = {
        "kind": "KubeletConfiguration",
        "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "featureGates": {"KubeletInUserNamespace": True},
        "containerRuntimeEndpoint": "unix:///run/containerd/containerd.sock",
        "address": _NAME_SERVERS[0],
        "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
        "authorization": {"mode": "AlwaysAllow"},
        "cgroupsPerQOS": False,
        "enforceNodeAllocatable": [],
        "failSwapOn": False,
        "oomScoreAdj": 0,
        "makeIPTablesUtilChains": False,
        "localStorageCapacityIsolation": False,
        "evictionHard": {"nodefs.available": "1%"},
        "imageGCHighThresholdPercent": 100,
        "clusterDNS": _NAME_SERVERS,
        "clusterDomain": "cluster.local",
        "resolvConf": "",
        "syncFrequency": "10s",
        "volumePluginDir": f"{directory}/flex",
    }
    (directory / "kubelet.json").write_text(json.dumps(config))


@contextmanager
def kubelet(plane, directory, images):
    """`images` is the archive that build-images.sh has written."""
    node = Kubelet(plane, directory)
    node.use_ip_version(4)
    _write_configs(directory)
    with ExitStack() as stack:
        stack.enter_context(plane.running(f"containerd --config {directory}/containerd.toml"))
        shell(f"ctr --connect-timeout 120s -n k8s.io images import {images}")
        options = f"--config {directory}/kubelet.json --kubeconfig config --node-ip {_NAME_SERVERS[0]}"
        stack.enter_context(plane.running(f"kubelet {options}"))
        wait_for(lambda: plane.find(f"/api/v1/nodes/{NODE}"), "the kubelet", 300)
        plane.run("kubectl", "wait", "--for=condition=Ready", f"node/{NODE}", "--timeout=5m")
        stack.enter_context(node.add_ons())
        yield node
