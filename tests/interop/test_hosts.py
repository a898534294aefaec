"""Under every host that the manual names, each record that `send` took is stored once, and no call hangs."""

import os
import random
import shlex
import signal
import socket
import subprocess
import sys
import uuid
from contextlib import closing, contextmanager, suppress
from http.client import HTTPConnection
from pathlib import Path

import pytest

from tests.e2e.harness import blumfeld, wait_for

HOSTS = Path(__file__).parents[2] / ".tools" / "hosts"
WAIT_S = 90
# One worker, because a worker that is still starting can miss the signal to stop.
GUNICORN = "-m gunicorn application --bind fd://{socket} --timeout 90 --no-control-socket"
UWSGI = "{hosts}/bin/pyuwsgi --module application --http-socket fd://{socket} --master"
WEB_SERVERS = {
    "gunicorn": f"{GUNICORN} --preload",
    "gunicorn with gevent": f"{GUNICORN} --preload --worker-class gevent",
    "uWSGI": f"{UWSGI} --hook-master-start 'unix_signal:15 gracefully_kill_them_all'",
}
GREEN = (
    "import application, concurrent.futures as futures\n"
    "with futures.ThreadPoolExecutor(3) as pool: list(pool.map(application.send, {values}))"
)
PROGRAMS = {
    "fork": "import application; application.send_in_pool('fork', {values})",
    "forkserver": "import application; application.send_in_pool('forkserver', {values})",
    "gevent": f"from gevent import monkey; monkey.patch_all(); {GREEN}",
    "eventlet": f"import eventlet; eventlet.monkey_patch(); {GREEN}",
}

pytestmark = [
    pytest.mark.release,
    pytest.mark.skipif(not HOSTS.exists(), reason="the hosts are not installed: run tests/interop/install.sh"),
]


class Trial:
    def __init__(self, bootstrap, directory, seed):
        self.bootstrap, self.directory, self.topic = bootstrap, directory, f"hosts-{uuid.uuid4()}"
        rng = random.Random(seed)
        self.values = [rng.randbytes(rng.randint(4, 500)).hex() for _ in range(rng.randint(4, 7))]
        (directory / "taken").touch()
        blumfeld("topic", "create", self.topic, "-p", "1", "-b", bootstrap)

    @contextmanager
    def python(self, *arguments, **options):
        """Start a process, and wait for its end after the block."""
        path = f"{HOSTS}:{Path(__file__).parent / 'hosts'}"
        environment = os.environ | {"PYTHONPATH": path, "TOPIC": self.topic, "SERVERS": self.bootstrap}
        command = [sys.executable, *arguments]
        with subprocess.Popen(command, cwd=self.directory, env=environment, start_new_session=True, **options) as host:
            try:
                yield host
                host.wait(WAIT_S)
            finally:
                with suppress(ProcessLookupError):
                    os.killpg(host.pid, signal.SIGKILL)

    def run(self, program):
        with self.python("-c", program.format(values=self.values)) as process:
            assert process.wait(WAIT_S) == 0

    def taken(self):
        return (self.directory / "taken").read_text().split()

    def stored(self):
        return blumfeld("consume", self.topic, "--from=beginning", "-e", "-b", self.bootstrap).stdout.split()

    def check(self):
        assert sorted(self.stored()) == sorted(self.taken()) == sorted(self.values)


@pytest.fixture
def trial(target, tmp_path, request):
    return Trial(target.bootstrap, tmp_path, seed=request.node.name)


@pytest.mark.parametrize("name", WEB_SERVERS)
def test_a_web_server_loses_no_record(trial, name):
    with socket.create_server(("127.0.0.1", 0)) as listener:
        arguments = [word.format(socket=listener.fileno(), hosts=HOSTS) for word in shlex.split(WEB_SERVERS[name])]
        with trial.python(*arguments, pass_fds=[listener.fileno()]) as server:
            for value in trial.values:
                with closing(HTTPConnection(*listener.getsockname(), timeout=WAIT_S)) as connection:
                    connection.request("GET", f"/?{value}")
                    assert connection.getresponse().status == 200
            server.terminate()
    trial.check()


@pytest.mark.parametrize("replaces_children", [False, True])
def test_celery_loses_no_record(trial, replaces_children):
    """With this transport, a thread of Celery forks the replacements, and its end sends them SIGKILL at a shutdown."""
    (trial.directory / "queue").mkdir()
    trial.run("import application; list(map(application.send_task.delay, {values}))")
    options = ["--concurrency=2", "--without-mingle", "--without-gossip"]
    options += ["--max-tasks-per-child=1"] * replaces_children
    done = trial.stored if replaces_children else trial.taken
    with trial.python("-m", "celery", "-A", "application:celery", "worker", *options) as worker:
        wait_for(lambda: len(done()) == len(trial.values) or None, "all tasks", WAIT_S)
        worker.terminate()
    trial.check()


@pytest.mark.parametrize("name", PROGRAMS)
def test_a_pool_loses_no_record(trial, name):
    trial.run(PROGRAMS[name])
    trial.check()
