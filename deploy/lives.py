"""Takes compose files through restarts, new containers, edits and an upgrade, in real containers.

    python -m deploy.lives one|sample|all|SHAPE COMPOSE...    such as: python -m deploy.lives one docker-compose

After each step, the cluster must serve its old topic and a new group as the present file describes, at the latest after
a cure that a container's log has named. All lives but `one` begin with the image `blumfeld-released`.
"""

import json
import re
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

from deploy.containers import TIMEOUT_S, Project, docker, wait_until
from tests.containers.lives import SHAPES, Life, lives

ONE = Life("zookeeper", ("zookeeper",), ("recreate kafka-1", "edit", "down"))
SAMPLE = (("single", ("kafka-1",)), ("zookeeper", ("kafka-1",)), ("separate", ("controller",)))
_CLIENT = Path(__file__).with_name("life_client.py")


class Run:
    """The containers of one life."""

    def __init__(self, life: Life, project: Project) -> None:
        self._life, self._project, self._services = life, project, SHAPES[life.shape]
        self._brokers = [name for name, service in self._services.items() if service.is_broker]
        self._image = "blumfeld-released" if "upgrade" in life.steps else "blumfeld"
        self._is_edited = self._is_upgrading = self._has_lost_majority = False
        #: The records that each partition of the old topic must still have.
        self._kept: list[str] = []
        #: The id that the old topic must still have, if any, and the one that it had at the last attempt.
        self._topic_id = self._seen_id = ""
        self.cures: list[str] = []

    def take(self, step: str) -> None:
        verb, _, name = step.partition(" ")
        self._is_edited ^= verb == "edit"
        self._is_upgrading = verb == "upgrade"
        if self._is_upgrading:
            self._image = "blumfeld"
        elif verb in ("restart", "kill", "down"):
            self._project.compose(verb)
        elif verb == "recreate":
            self._project.compose("rm", "-sf", name)
        replaced = {"restart": [], "kill": [], "recreate": [name], "edit": self._brokers}.get(
            verb, list(self._services)
        )
        for emptied in set(replaced).difference(self._life.volumes):
            self._kept.clear()
            if self._services[emptied].is_controller:
                self._topic_id = ""
        self._has_lost_majority = verb == "down" and len(self._life.volumes) == 1
        self._project.write({each: self._service(each) for each in self._services}, self._life.volumes)
        self._project.compose("up", "-d")

    def check(self, label: str) -> None:
        def is_settled() -> bool:
            serves = self._serves(label)
            return not self._cure() and serves

        wait_until(is_settled, f"cluster that serves after {label}")
        self._kept.append(label)
        self._topic_id = self._seen_id

    def _service(self, name: str) -> dict[str, object]:
        return {
            "image": self._image,
            "environment": self._life.variables(name, is_edited=self._is_edited),
            "volumes": [f"{name}:{self._services[name].volume}"] if name in self._life.volumes else [],
        }

    def _serves(self, label: str) -> bool:
        client = ("python", "-c", _CLIENT.read_text(), label, str(len(self._brokers)))
        command = ("docker", "exec", self._project.container("kafka-1"), *client)
        done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=TIMEOUT_S)
        print(f"{label}: {done.stdout}{done.stderr[-300:]}", file=sys.stderr)
        if done.returncode:
            return False
        seen = json.loads(done.stdout)
        assert self._topic_id in ("", seen["id"]), f"the topic is lost after {label}"
        assert all(set(self._kept) <= set(each) for each in seen["records"]), f"records are lost after {label}: {seen}"
        self._seen_id = seen["id"]
        default_min_isr = 2 if self._life.shape == "combined" else 1
        return self._image != "blumfeld" or seen["defaults"] == ([default_min_isr, 1] if self._is_edited else [2, 4])

    def _cure(self) -> bool:
        """Do what the log of a container asks for since its last start. Return whether there was anything."""
        for name in self._services:
            container = self._project.container(name)
            status, since = docker("inspect", "-f", "{{.State.Status}} {{.State.StartedAt}}", container).split()
            log = subprocess.check_output(
                ("docker", "logs", "--since", since, container), stderr=subprocess.STDOUT, text=True
            )
            assert "Traceback" not in log, log
            # 0.9.0 has recorded neither that a directory was ephemeral, nor where a default came from.
            commands = re.findall(r"run: (blumfeld cluster .*)", log) if self._is_upgrading else []
            if status == "running" and (new := [each for each in commands if each not in self.cures]):
                cure = new[0]
                # An earlier cure may have left nothing to do. The next check judges the result.
                docker("exec", container, "sh", "-c", f"{cure} -b {name}:9092 || true")
            elif move := re.search(r"move the files of (\S+), also hidden ones, to (\S+)", log):
                cure = self._while_stopped(container, f"shopt -s dotglob; mkdir -p {move[2]}; mv {move[1]}/* {move[2]}")
            elif status == "exited":
                assert "blumfeld salvage" in log, f"{name} has failed without a cure: {log}"
                directory = self._life.variables(name, is_edited=False).get("KAFKA_LOG_DIRS")
                directory = directory or re.findall(r"container: log\.dir=(\S+)", log)[0]
                if name in self._life.volumes:
                    cure = self._while_stopped(container, f"blumfeld salvage aside {directory}")
                else:
                    cure = f"recreate {name}"
                    self.take(cure)
            elif self._has_lost_majority and "If most controllers lost their disks" in log:
                cure = self._copy_metadata()
            else:
                continue
            self.cures.append(cure)
            return True
        return False

    def _copy_metadata(self) -> str:
        """Give the metadata of the only node with a volume to the others."""
        (source,) = self._life.volumes
        self._project.compose("stop")
        for name in self._services.keys() - {source}:
            # The later of two mounts at one path counts.
            mounts = [f"--volumes-from={self._project.container(each)}" for each in (source, name)]
            paths = f"{self._services[source].volume}/data", "/var/lib/blumfeld"
            node_id = self._services[name].variables["KAFKA_NODE_ID"]
            docker(
                "run", "--rm", "--network=none", *mounts, self._image, "salvage", "metadata", *paths, "--node", node_id
            )
        self._project.compose("start")
        return "blumfeld salvage metadata"

    def _while_stopped(self, container: str, command: str) -> str:
        docker("stop", container)
        docker("run", "--rm", "--network=none", f"--volumes-from={container}", self._image, "sh", "-c", command)
        docker("start", container)
        return command


def live(life: Life, compose: Sequence[str]) -> list[str]:
    """Return the cures that the life has needed."""
    with tempfile.TemporaryDirectory() as directory:
        project = Project("life", compose, Path(directory))
        run = Run(life, project)
        try:
            for number, step in enumerate(("up", *life.steps)):
                run.take(step)
                run.check(f"{number}-{step.replace(' ', '-')}")
        except BaseException:
            print(life, project.compose("logs", "--no-color", "--tail", "25"), file=sys.stderr)
            raise
        finally:
            project.compose("down", "-v", "-t", "0")
        return run.cures


def main(choice: str, *compose: str) -> None:
    chosen = [each for each in lives(0) if choice in ("all", each.shape) or (choice == "sample" and each[:2] in SAMPLE)]
    assert chosen or choice == "one", f"there are no lives for {choice}"
    for life in chosen or [ONE]:
        print(f"{life}; cures: {', '.join(live(life, compose)) or 'none'}", flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
