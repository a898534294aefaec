"""Kills, evicts, upgrades and scales the pods of a release, as a seed chooses."""

import json
import os
import signal
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from random import Random

from tests.e2e.harness import wait_for
from tests.helm.kubelet import is_ready


class Operator:
    def __init__(self, release, seed):
        self.release, self.random, self.count, self.upgrades = release, Random(seed), 3, 0

    def some_pods(self, count):
        names = [f"blumfeld-{index}" for index in self.random.sample(range(self.count), count)]
        print("  pods:", *names)
        return names

    def kill(self, name):
        """Return whether the pod had a running container."""
        with suppress(ProcessLookupError, ValueError, KeyError):
            if pid := self.release.node.process_id(self.release.pod(name)):
                os.kill(pid, signal.SIGKILL)
                return True
        return False

    def kill_containers(self):
        def restarts(name):
            return self.release.pod(name)["status"]["containerStatuses"][0]["restartCount"]

        before = {name: restarts(name) for name in self.some_pods(self.random.choice((1, 1, 2, self.count)))}
        assert all(map(self.kill, before))
        wait_for(lambda: all(restarts(name) > old for name, old in before.items()) or None, "the restarts", 300)

    def kill_pods(self):
        self.release.kubectl("delete", "pod", *self.some_pods(self.random.choice((1, 2))), "--grace-period=1")

    def evict_two_pods(self):
        def evict(name):
            path = f"/api/v1/namespaces/{self.release.namespace}/pods/{name}/eviction"
            eviction = json.dumps({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}})
            return self.release.kubectl("create", "--raw", path, "-f", "-", text=eviction, check=False)

        first, second = self.some_pods(2)
        self.release.node.most_unready.clear()
        wait_for(lambda: evict(first).returncode == 0 or None, "the first eviction", 120)
        assert "disruption budget" in evict(second).stderr
        wait_for(lambda: evict(second).returncode == 0 or None, "the second eviction", 300)
        self.wait_until_healthy()
        assert self.release.node.most_unready["blumfeld"] == 1

    def upgrade(self):
        self.upgrades += 1
        self.release.upgrade(settings={"num.partitions": 1 + self.upgrades})

    def kill_a_container_during_an_upgrade(self):
        (victim,), delay_s = self.some_pods(1), self.random.uniform(0, 10)
        with ThreadPoolExecutor() as pool:
            self.release.node.most_unready.clear()
            upgrade = pool.submit(self.upgrade)
            wait_for(lambda: self.release.node.most_unready or upgrade.done() or None, "the rollout", 300)
            time.sleep(delay_s)
            wait_for(lambda: self.kill(victim) or None, "a running container", 300)
            upgrade.result()

    def scale(self):
        if self.count == 3:
            self.release.upgrade(brokers={"count": 4})
            self.release.run("cluster balance")
        else:
            self.release.run("cluster drain 3")
            self.release.upgrade(brokers={"count": 3})
            self.release.kubectl("delete", "pvc", "data-blumfeld-3")
        self.count = self.release.values["brokers"]["count"]

    def wait_until_healthy(self):
        def is_healthy():
            ready = {each["metadata"]["name"] for each in self.release.pods() if is_ready(each)}
            if ready >= {f"blumfeld-{index}" for index in range(self.count)}:
                return self.release.attempt("cluster status --wait").returncode == 0 or None
            return None

        wait_for(is_healthy, "a healthy cluster", 600)
