"""Kills one of three containers under idempotent acks=all writes, restarts it, and checks for lost records.

    python -m deploy.failover BOOTSTRAP COMPOSE...    such as: python -m deploy.failover 127.0.0.1:19092 docker-compose

COMPOSE is the command that manages the containers of docker-compose.yml. librdkafka writes from the host, and the
console's test load from inside the network. The exit code is 0 if neither lost, duplicated or reordered a record, and
the console showed the failover.
"""

import itertools
import subprocess
import sys
import time
from collections.abc import Sequence

from tests.e2e.consoles import Console
from tests.e2e.harness import Load, blumfeld, describe_partitions, wait_for

TOPIC = "failover"
PARTITIONS = 6
VICTIM = 2
#: How long the load runs before, between and after the events.
QUIET_S = 3.0
#: The longest time for which a partition may acknowledge nothing.
STALL_MAX_S = 10.0


def longest_stall_s(load: Load, since: float) -> float:
    """Return the longest gap between consecutive acknowledgements of one partition that ended after `since`."""
    return max(
        max((after - before for before, after in itertools.pairwise(times) if after >= since), default=float("inf"))
        for times in load.acknowledged_at.values()
    )


def run(bootstrap: str, compose_command: Sequence[str]) -> None:
    started = time.monotonic()
    victim = f"node-{VICTIM}"

    def log(text: str) -> None:
        print(f"{time.monotonic() - started:6.2f} s  {text}", flush=True)

    def compose(*arguments: str, check: bool = True) -> subprocess.CompletedProcess[str]:
        result = subprocess.run([*compose_command, *arguments], capture_output=True, text=True, check=False)
        assert result.returncode == 0 or not check, result.stderr
        return result

    def partitions() -> list[tuple[int, list[int]]]:
        return list(describe_partitions(bootstrap, TOPIC).values())

    blumfeld("topic", "create", TOPIC, "-p", str(PARTITIONS), "-r", "3", "-b", bootstrap, "--timeout=30s")
    console = Console(
        wait_for(lambda: text if "#token=" in (text := compose("logs", "console").stdout) else None, "token")
    )
    console.post("load/start")
    with Load(bootstrap, TOPIC, PARTITIONS) as load:
        time.sleep(QUIET_S)
        led = sum(leader == VICTIM for leader, _ in partitions())
        assert led, f"{victim} leads no partition, so killing it would test nothing"
        log(f"{len(load.times)} records acknowledged; {victim} leads {led} of {PARTITIONS} partitions")

        killed_at = time.monotonic()
        compose("kill", victim)
        log(f"{victim} is killed")
        wait_for(lambda: all(leader not in (-1, VICTIM) for leader, _ in partitions()) or None, "new leaders")
        log("every partition has a new leader")
        time.sleep(QUIET_S)
        stall_s = longest_stall_s(load, killed_at)
        log(f"writes continue: {len(load.times)} acknowledged; the longest stall of a partition was {stall_s:.2f} s")
        assert stall_s < STALL_MAX_S
        # The console lists no nodes until it has read the cluster once.
        wait_for(
            lambda: (
                any(each["broker"] == "down" for each in console.get("overview")["nodes"][VICTIM - 1 : VICTIM]) or None
            ),
            "update of the page",
        )
        titles = [event["title"] for event in console.get("overview")["events"]]
        assert any(f"broker {VICTIM} was fenced" in title for title in titles), titles
        log("the console shows the failover and its cause")

        compose("start", victim)
        log(f"{victim} is started again")
        wait_for(
            lambda: compose("exec", "-T", victim, "blumfeld-health", check=False).returncode == 0 or None, "readiness"
        )
        wait_for(lambda: all(VICTIM in isr for _, isr in partitions()) or None, f"{victim} in every ISR")
        log(f"{victim} is ready, and back in the ISR of every partition")
        console.post("load/stop")
        time.sleep(QUIET_S)
    log(f"{len(load.times)} records acknowledged, {len(load.failed)} failed")
    load.check()
    report = wait_for(lambda: console.get("overview")["load"]["report"], "report of the console's test load")
    assert report["acknowledged"], report
    assert not report["examples"], report
    log("lost 0   duplicated 0   out of order 0")


if __name__ == "__main__":
    run(sys.argv[1], sys.argv[2:])
