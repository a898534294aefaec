"""Installs the chart, and uses it as the manual says."""

import json
import signal
import subprocess
from contextlib import contextmanager

from tests.e2e.harness import wait_for
from tests.helm.kubelet import ROOT


class Release:
    """The release `blumfeld` in one namespace."""

    def __init__(self, node, namespace, directory):
        self.node, self.namespace, self.values, self.command_pod = node, namespace, {}, "blumfeld-0"
        #: The default requests of all pods would exceed a small machine.
        self._small = directory / "small.json"
        self._small.write_text(json.dumps({"brokers": {"resources": {"requests": {"cpu": "50m"}}}}))

    def kubectl(self, *arguments, **options):
        return self.node.plane.run("kubectl", "-n", self.namespace, *arguments, **options)

    def helm(self, *arguments, **options):
        return self.node.plane.run("helm", "-n", self.namespace, *arguments, **options)

    def upgrade(self, *options, check=True, chart=ROOT / "deploy/chart", **values):
        self.values |= values
        arguments = ("upgrade", "--install", "blumfeld", chart, "-f", self._small, "-f", "-", "--wait", "--timeout=10m")
        return self.helm(*arguments, *options, text=json.dumps(self.values), check=check)

    def secret(self, name, keys):
        secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": keys}
        self.kubectl("apply", "-f", "-", text=json.dumps(secret))

    def pods(self, prefix=""):
        found = self.node.plane.call(f"/api/v1/namespaces/{self.namespace}/pods")["items"]
        return [each for each in found if each["metadata"]["name"].startswith(prefix)]

    def pod(self, prefix):
        """Return the newest pod whose name starts with `prefix`."""
        return max(self.pods(prefix), key=lambda each: each["metadata"]["creationTimestamp"])

    def uid(self, prefix):
        return self.pod(prefix)["metadata"]["uid"]

    def address(self, prefix):
        return self.pod(prefix)["status"]["podIP"]

    def log(self, prefix):
        """Return the latest log. Helm deletes the pod of a job that has succeeded."""
        return self.node.logs(self.namespace, prefix)[-1].read_text()

    def command(self, line, *arguments):
        """Return a command as the chart's notes give it."""
        target = ("-F", "/dev/shm/admin.properties") if "auth" in self.values else ("-b", "localhost:9092")
        kubectl = ("kubectl", f"--kubeconfig={self.node.plane.directory}/config", "-n", self.namespace)
        words = ("blumfeld", *line.split(), *target, "--timeout=60s", *arguments)
        return [*kubectl, "exec", "-i", self.command_pod, "--", *words]

    def attempt(self, line, *arguments, text=""):
        return subprocess.run(self.command(line, *arguments), input=text, capture_output=True, text=True)

    def run(self, line, *arguments, text="", check=True):
        done = self.attempt(line, *arguments, text=text)
        assert not check or done.returncode == 0, done.stdout + done.stderr
        return done.stdout + done.stderr

    def records(self, topic):
        return subprocess.check_output(self.command(f"consume {topic} --from beginning -e"), input="", text=True)

    @contextmanager
    def load(self, topic):
        """Write from outside the pods, and check at the end that nothing was lost or duplicated."""
        servers = ",".join(f"blumfeld-{index}.blumfeld.{self.namespace}.svc:9092" for index in range(3))
        line = f"blumfeld verify -t {topic} --duration 1h --rate 50 --timeout 60s -b {servers}"
        with subprocess.Popen(line.split(), stdout=subprocess.PIPE, text=True) as verify:
            try:
                wait_for(lambda: self.records(topic) or None, "records", 120)
                yield
            finally:
                verify.send_signal(signal.SIGINT)
            print(report := "\n".join(verify.communicate()[0].splitlines()[-20:]))
        assert verify.returncode == 130, report
