"""Replaces the kubelets: runs each scheduled pod with the programs on the PATH.

A pod has its own network namespace and address, its own /dev/shm, and its volumes at their mount paths. The caller must
have its own network and mount namespaces.
"""

import base64
import itertools
import os
import shlex
import signal
import socket
import subprocess
import sys
import threading
import time
import traceback
from contextlib import suppress
from pathlib import Path
from urllib.error import HTTPError

from tests.helm.containers import environment, expand, pod_fields
from tests.helm.dns import Dns

ROOT = Path(__file__).parents[2]
_NAME_SERVERS = ("10.0.0.1", "fd00:10::1")
_RESOLVER_FILES = {
    "hosts": "127.0.0.1 localhost\n",
    "nsswitch.conf": "hosts: files dns\n",
    "resolv.conf": "".join(f"nameserver {each}\n" for each in _NAME_SERVERS),
}
_ENTRY_POINT = ["python", "-P", "-m", "blumfeld.cli.container"]


def shell(line):
    subprocess.run(["sh", "-ec", line], check=True)


class Pod:
    """One container, from its start to its exit."""

    def __init__(self, pods, spec, number):
        self.name, self.namespace = spec["metadata"]["name"], spec["metadata"]["namespace"]
        self.spec = spec
        if self.namespace in pods.ipv6_namespaces:
            self.address, host_ip, suffix = f"fd00:10::1:{number:x}", "fd00:10::1", "/64 nodad"
        else:
            self.address, host_ip, suffix = f"10.0.{number // 250 + 1}.{number % 250 + 1}", "10.0.0.1", "/16"
        self.directory = pods.directory / f"{self.name}.{number}"
        self.directory.mkdir()
        self.is_ready = self.is_stopping = False
        self.next_probe, self.failures, self.reported = 0.0, 0, None
        (self.container,) = spec["spec"]["containers"]
        secrets = pods.secrets(self.namespace)
        fields = pod_fields(self.name, self.namespace, spec["spec"]["nodeName"], host_ip)
        self.variables = {"PATH": pods.path, "PYTHONUNBUFFERED": "1"} | environment(self.container, fields, secrets)
        self.update_secrets(secrets)
        script = [
            "echo >&2 waiting for the network; read _",
            f"ip link set lo up; ip address add {self.address}{suffix} dev eth0; ip link set eth0 up",
            *(f"mount -t tmpfs none {path}" for path in ("/dev/shm", "/run", "/var/lib")),
        ]
        volumes = {each["name"]: each for each in spec["spec"].get("volumes", ())}
        for mount in self.container.get("volumeMounts", ()):
            source = self.directory / mount["name"]
            if claim := volumes[mount["name"]].get("persistentVolumeClaim"):
                source = pods.directory / "claims" / self.namespace / claim["claimName"]
            script.append(f"mkdir -p {source} {mount['mountPath']}; mount --bind {source} {mount['mountPath']}")
        command = [expand(word, self.variables) for word in self.container.get("command", _ENTRY_POINT)]
        script.append(f"exec {shlex.join(command)}")
        with (self.directory / "log").open("w") as log:
            self.process = subprocess.Popen(
                ["unshare", "--net", "--mount", "sh", "-ec", "\n".join(script)],
                env=self.variables,
                stdin=subprocess.PIPE,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )
        while not self.log():
            time.sleep(0.01)
        shell(f"ip link add pod{number} up master br0 type veth peer name eth0 netns {self.process.pid}")
        self.process.stdin.write(b"\n")
        self.process.stdin.close()

    def log(self):
        return (self.directory / "log").read_text()

    def update_secrets(self, secrets):
        for volume in self.spec["spec"].get("volumes", ()):
            if "secret" in volume:
                if volume["secret"].get("optional") and volume["secret"]["secretName"] not in secrets:
                    continue
                keys, directory = secrets[volume["secret"]["secretName"]], self.directory / volume["name"]
                directory.mkdir(exist_ok=True)
                for item in volume["secret"].get("items") or [{"key": key, "path": key} for key in keys]:
                    (directory / ".new").write_text(keys[item["key"]])
                    (directory / ".new").replace(directory / item["path"])

    def command(self, *words):
        """Return the command that runs `words` in the container, as `kubectl exec` does."""
        variables = (f"{name}={value}" for name, value in self.variables.items())
        return ["nsenter", f"--target={self.process.pid}", "--net", "--mount", "env", "-i", *variables, *words]

    def passes(self, probe):
        if "exec" in probe:
            return subprocess.run(self.command(*probe["exec"]["command"]), capture_output=True).returncode == 0
        with suppress(OSError):
            if "tcpSocket" in probe:
                socket.create_connection((self.address, probe["tcpSocket"]["port"]), 5).close()
            return True
        return False

    def status(self):
        code = self.process.poll()
        if code is None and time.monotonic() >= self.next_probe:
            probe = self.container.get("readinessProbe", {})
            self.failures = 0 if self.passes(probe) else self.failures + 1
            self.is_ready = not self.failures or (self.is_ready and self.failures < probe.get("failureThreshold", 3))
            self.next_probe = time.monotonic() + probe.get("periodSeconds", 10)
        # A container that must always run is not restarted here, so its pod stays as it would be in a crash loop.
        is_final = code is not None and self.spec["spec"]["restartPolicy"] == "Never"
        phase = "Running" if not is_final else "Failed" if code else "Succeeded"
        return phase, code is None and self.is_ready and not self.is_stopping

    def kill(self):
        with suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()


class Pods:
    def __init__(self, plane, directory, machines):
        self.plane, self.directory = plane, directory
        #: By uid. `started` also has those that were deleted.
        self.running, self.started = {}, []
        #: The largest number of pods of each StatefulSet that were not ready at the same time, since it was cleared.
        self.most_unready = {}
        #: The pods of these Kubernetes namespaces have an IPv6 address instead of an IPv4 address.
        self.ipv6_namespaces = set()
        self._numbers, self._has_ended, self._volumes = itertools.count(), threading.Event(), set()
        health = directory / "blumfeld-health"
        health.write_text(f'#!/bin/sh\nexec {sys.executable} -IS {ROOT}/deploy/health.py "$@"\n')
        health.chmod(0o755)
        self.path = f"{directory}:{os.environ['PATH']}"
        shell("ip link add br0 address 02:00:00:00:00:01 up type bridge; ip address add 10.0.0.1/16 dev br0")
        shell("ip address add fd00:10::1/64 nodad dev br0")
        for name, text in _RESOLVER_FILES.items():
            (directory / name).write_text(text)
            shell(f"mount --bind {directory}/{name} /etc/{name}")
        self._dns = Dns(_NAME_SERVERS)
        for name in machines:
            capacity = {"cpu": "16", "memory": "64Gi", "pods": "100"}
            metadata = {"name": name, "labels": {"kubernetes.io/hostname": name}}
            plane.call("/api/v1/nodes", "POST", {"metadata": metadata, "status": {"capacity": capacity}})
            plane.call(f"/api/v1/nodes/{name}", "PATCH", {"spec": {"taints": None}})
        self._thread = threading.Thread(target=self._run)
        self._thread.start()

    def close(self):
        self._has_ended.set()
        self._thread.join()
        for pod in self.running.values():
            pod.kill()
        self._dns.close()
        shell(f"ip link delete br0; cd /etc; umount {' '.join(_RESOLVER_FILES)}")
        assert not (failure := self.directory / "failure").exists(), failure.read_text()

    def last(self, prefix):
        """Return the pod that was started last among those whose name starts with `prefix`."""
        return [pod for pod in self.started if pod.name.startswith(prefix)][-1]

    def secrets(self, namespace):
        found = self.plane.call(f"/api/v1/namespaces/{namespace}/secrets?fieldSelector=type!%3Dhelm.sh/release.v1")
        return {
            each["metadata"]["name"]: {key: base64.b64decode(value).decode() for key, value in each["data"].items()}
            for each in found["items"]
        }

    def _run(self):
        while not self._has_ended.wait(0.5):
            try:
                self._provide_volumes()
                self._follow_pods()
            except HTTPError:
                # An object may be gone by the time it is changed.
                pass
            except Exception:
                (self.directory / "failure").write_text(traceback.format_exc())

    def _provide_volumes(self):
        for claim in self.plane.call("/api/v1/persistentvolumeclaims")["items"]:
            if (uid := claim["metadata"]["uid"]) not in self._volumes:
                spec = {
                    "capacity": claim["spec"]["resources"]["requests"],
                    "accessModes": claim["spec"]["accessModes"],
                    "claimRef": {key: claim["metadata"][key] for key in ("name", "namespace", "uid")},
                    "hostPath": {"path": "/unused"},
                }
                self.plane.call("/api/v1/persistentvolumes", "POST", {"metadata": {"name": uid}, "spec": spec})
                self._volumes.add(uid)

    def _follow_pods(self):
        listed = {each["metadata"]["uid"]: each for each in self.plane.call("/api/v1/pods")["items"]}
        for uid in self.running.keys() - listed.keys():
            self.running.pop(uid).kill()
        for uid, spec in listed.items():
            is_deleted = "deletionTimestamp" in spec["metadata"]
            if uid not in self.running and "nodeName" in spec["spec"] and not is_deleted:
                self.running[uid] = Pod(self, spec, next(self._numbers))
                self.started.append(self.running[uid])
                self._publish_names()
            pod = self.running.get(uid)
            path = "/api/v1/namespaces/{namespace}/pods/{name}".format(**spec["metadata"])
            if pod is not None and is_deleted and not pod.is_stopping:
                pod.is_stopping = True
                pod.process.terminate()
            if is_deleted and (pod is None or pod.process.poll() is not None):
                self.plane.call(path, "DELETE", {"gracePeriodSeconds": 0, "preconditions": {"uid": uid}})
            elif pod is not None and (status := pod.status()) != pod.reported:
                now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
                ready = {"type": "Ready", "status": str(status[1]), "lastTransitionTime": now}
                self.plane.call(f"{path}/status", "PATCH", {"status": {"phase": status[0], "conditions": [ready]}})
                pod.reported = status
        self._publish_names()
        for namespace in {pod.namespace for pod in self.running.values()}:
            secrets = self.secrets(namespace)
            for pod in self.running.values():
                if pod.namespace == namespace:
                    pod.update_secrets(secrets)
        absent = [
            pod.spec["spec"].get("subdomain") for pod in self.running.values() if not pod.is_ready or pod.is_stopping
        ]
        for name in filter(None, absent):
            self.most_unready[name] = max(self.most_unready.get(name, 0), absent.count(name))

    def _publish_names(self):
        """Give each pod its name, and each service the addresses of all its pods, also of dead ones, oldest first."""
        addresses = {}
        for pod in self.running.values():
            service = f"{pod.spec['metadata']['labels']['app']}.{pod.namespace}.svc"
            for name in (service, f"{pod.name}.{service}"):
                addresses.setdefault(name, []).append(pod.address)
        self._dns.addresses = addresses
