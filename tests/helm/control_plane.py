"""A real Kubernetes control plane on loopback."""

import json
import secrets
import ssl
import subprocess
import urllib.request
from contextlib import ExitStack, contextmanager

from tests.e2e.harness import wait_for

_SERVER = "https://127.0.0.1:6443"


class ControlPlane:
    def __init__(self, directory):
        self.directory, self.token = directory, secrets.token_hex(16)

    def call(self, path, method="GET", body=None):
        """Send a request to the API server. Raises OSError."""
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": kind}
        request = urllib.request.Request(_SERVER + path, body and json.dumps(body).encode(), headers, method=method)
        tls = ssl.create_default_context(cafile=self.directory / "certs" / "apiserver.crt")
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=tls))
        with opener.open(request, timeout=60) as response:
            return json.load(response)

    def find(self, path):
        try:
            return self.call(path)
        except OSError:
            return None

    def run(self, program, *arguments, check=True, text=None):
        """Run helm or kubectl."""
        command = [program, f"--kubeconfig={self.directory}/config", *map(str, arguments)]
        done = subprocess.run(command, input=text, capture_output=True, text=True, check=False)
        assert not check or done.returncode == 0, done.stdout + done.stderr
        return done

    @contextmanager
    def running(self, line):
        with (
            (self.directory / f"{line.split()[0]}.out").open("w") as log,
            subprocess.Popen(line.split(), cwd=self.directory, stdout=log, stderr=log) as process,
        ):
            try:
                yield
            finally:
                process.kill()


@contextmanager
def control_plane(directory):
    plane = ControlPlane(directory)
    (directory / "tokens.csv").write_text(f"{plane.token},admin,admin,system:masters\n")
    subprocess.run(["openssl", "genrsa", "-out", directory / "accounts.key", "2048"], check=True)
    cluster = {"server": _SERVER, "certificate-authority": "certs/apiserver.crt"}
    config = {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "test", "cluster": cluster}],
        "users": [{"name": "test", "user": {"token": plane.token}}],
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
        "current-context": "test",
    }
    (directory / "config").write_text(json.dumps(config))
    with ExitStack() as stack:

        def start(line):
            stack.enter_context(plane.running(line))

        start(
            "etcd --data-dir etcd --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379"
        )
        start(
            "kube-apiserver --etcd-servers http://127.0.0.1:2379 --bind-address 127.0.0.1 --advertise-address 127.0.0.1"
            " --endpoint-reconciler-type none --cert-dir certs --token-auth-file tokens.csv --authorization-mode RBAC"
            " --service-account-issuer test --service-account-key-file accounts.key"
            " --service-account-signing-key-file accounts.key --kubelet-preferred-address-types InternalIP"
        )
        # The controller manager exits unless the API server is healthy within 10 s.
        wait_for(lambda: plane.run("kubectl", "get", "--raw=/healthz", check=False).stdout or None, "API server", 300)
        common = "--kubeconfig config --secure-port 0 --leader-elect=false"
        start(f"kube-controller-manager {common} --flex-volume-plugin-dir flex")
        start(f"kube-scheduler {common}")
        wait_for(lambda: plane.find("/api/v1/namespaces/default/serviceaccounts/default"), "controllers", 300)
        yield plane
