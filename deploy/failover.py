"""Kills one of three containers under idempotent acks=all writes, restarts it, and checks for lost records.

    python -m deploy.failover BOOTSTRAP NODE_2 CONSOLE

NODE_2 and CONSOLE are the ids of those containers of docker-compose.yml. librdkafka writes from the host, and the
console's test load from inside the network. The exit code is 0 if neither lost, duplicated or reordered a record, and
the console showed the failover.
"""

import itertools
import sys
import time

from deploy.containers import docker, wait_until
from tests.e2e.commands.consoles import Console
from tests.e2e.harness import Load, blumfeld, describe_partitions

TOPIC = "failover"
PARTITIONS = 6
VICTIM = 2
#: The records that each partition must acknowledge before, between and after the events.
RECORDS = 50


def longest_stall_s(load: Load, since: float) -> float:
    """Return the longest gap between consecutive acknowledgements of one partition that ended after `since`."""
    return max(
        max((after - before for before, after in itertools.pairwise(times) if after >= since), default=float("inf"))
        for times in load.acknowledged_at.values()
    )


def wait_for_writes(load: Load, console: Console) -> None:
    """Wait until every partition has acknowledged records that are sent from now on, and the console's load has too."""

    def acknowledged_by_console() -> int:
        return int(console.get("overview")["load"].get("acknowledged") or 0)

    def has_progress(partition: int) -> bool:
        records = load.acknowledged.get(partition)
        return bool(records and records[-1][0] >= last)

    last, before = len(load.sent) + RECORDS * PARTITIONS, acknowledged_by_console()
    wait_until(lambda: all(map(has_progress, range(PARTITIONS))), "writes to every partition")
    wait_until(lambda: acknowledged_by_console() > before, "writes of the console's test load")


def run(bootstrap: str, container: str, console_container: str) -> None:
    started = time.monotonic()
    victim = f"node-{VICTIM}"

    def log(text: str) -> None:
        print(f"{time.monotonic() - started:6.2f} s  {text}", flush=True)

    def partitions() -> list[tuple[int, list[int]]]:
        return list(describe_partitions(bootstrap, TOPIC).values())

    def shows_failover() -> bool:
        overview = console.get("overview")
        # The console lists no nodes until it has read the cluster once.
        is_down = any(each["broker"] == "down" for each in overview["nodes"][VICTIM - 1 : VICTIM])
        return is_down and any(f"broker {VICTIM} was fenced" in event["title"] for event in overview["events"])

    blumfeld("topic", "create", TOPIC, "-p", str(PARTITIONS), "-r", "3", "-b", bootstrap, "--timeout=80s")
    console = Console(wait_until(lambda: "#token=" in (text := docker("logs", console_container)) and text, "token"))
    assert "orders-value" in str(console.get("subjects")), "the console does not show the registry"
    console.post("load/start")
    with Load(bootstrap, TOPIC, PARTITIONS) as load:
        wait_for_writes(load, console)
        led = wait_until(lambda: sum(leader == VICTIM for leader, _ in partitions()), f"partition that {victim} leads")
        log(f"{len(load.times)} records acknowledged; {victim} leads {led} of {PARTITIONS} partitions")

        killed_at = time.monotonic()
        docker("kill", container)
        log(f"{victim} is killed")
        wait_until(lambda: all(leader not in (-1, VICTIM) for leader, _ in partitions()), "new leaders")
        log("every partition has a new leader")
        wait_for_writes(load, console)
        stall_s = longest_stall_s(load, killed_at)
        log(f"writes continue: {len(load.times)} acknowledged; the longest stall of a partition was {stall_s:.2f} s")
        wait_until(shows_failover, "failover in the console")
        log("the console shows the failover and its cause")

        docker("start", container)
        log(f"{victim} is started again")
        wait_until(lambda: all(VICTIM in isr for _, isr in partitions()), f"{victim} in every ISR")
        docker("exec", container, "sh", "-c", "until blumfeld-health; do sleep 1; done")
        log(f"{victim} is ready, and back in the ISR of every partition")
        wait_for_writes(load, console)
        console.post("load/stop")
    log(f"{len(load.times)} records acknowledged, {len(load.failed)} failed")
    load.check()
    report = wait_until(lambda: console.get("overview")["load"]["report"], "report of the console's test load")
    assert report["acknowledged"], report
    assert not report["examples"], report
    log("lost 0   duplicated 0   out of order 0")


if __name__ == "__main__":
    run(*sys.argv[1:])
