"""The jobs of the Helm chart: `python -P -m blumfeld.cli.container.chart_jobs check|finish CLIENT_FILE`

`check` runs before an upgrade. It fails if a setting is invalid, if the upgrade would remove a voter or a broker with
replicas, if a restart would stop writes, or if it cannot find that out. Otherwise it tells the brokers about new
topics. `finish` runs after the upgrade: it adds voters, unregisters the brokers that were stopped, and creates topics.
The variable WANTED holds the fields of `Wanted` as JSON, except the last three, which are in SETTINGS, ALLOW_OUTAGE and
UNCHANGED.
"""

import asyncio
import json
import os
import signal
import socket
import sys
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Final

from cli.cluster import moves
from cli.connection import open_admin
from cli.container.rollout import restart_objections
from cli.failures import CommandFailed
from cli.options import read_client_file
from client.admin.admin import Admin, AlterOperation, ConfigChange, ConfigResource, NewTopic, ResourceType
from client.admin.health import Health, check_health
from client.errors import AuthenticationError
from client.network.metadata import ClusterDescription
from client.wording import count, join_ids, without_advice
from cluster.config.further_brokers import ID_STEP
from cluster.config.keys import LISTED_TOPICS
from cluster.config.listed_topics import TopicToCreate, render_listed_topics
from cluster.config.properties import BrokerProperties
from cluster.config.share_defaults import DEAD_LETTER_AUTO_CREATE, DEAD_LETTER_PREFIX, with_dead_letter_configs
from cluster.config.store import URL_KEY, parse_store_url
from cluster.config.values import ConfigError
from cluster.errors import ErrorCode, KafkaError
from tools.target import Target

_TIMEOUT_MS: Final = 15_000
_RETRY_BACKOFF_S: Final = 2.0
_THROTTLE_BYTES_PER_S: Final = 50 * 2**20
_OVERRIDE: Final = "or accept an outage: --set jobs.allowOutage=true"


@dataclass(frozen=True, slots=True, kw_only=True)
class Wanted:
    """The cluster that the chart's values describe. `name` is that of the brokers' StatefulSet and service."""

    name: str
    pods: int
    brokers_per_pod: int
    controllers: Sequence[int]
    topics: Sequence[NewTopic] = ()
    settings: Mapping[str, str] = field(default_factory=dict)
    allows_outage: bool = False
    #: The roles, "brokers" and "controllers", of which the upgrade is known to restart and remove no pod.
    unchanged: Collection[str] = ()

    @property
    def brokers(self) -> set[int]:
        return {pod + index * ID_STEP for pod in range(self.pods) for index in range(self.brokers_per_pod)}

    @property
    def restarted(self) -> set[int]:
        """The brokers and controllers that the upgrade may restart."""
        roles = {"brokers": self.brokers, "controllers": self.controllers}
        return {each for role, ids in roles.items() if role not in self.unchanged for each in ids}

    @property
    def complete_topics(self) -> list[NewTopic]:
        """The topics as the brokers would create them."""
        keys = self.settings.keys() & {DEAD_LETTER_PREFIX, DEAD_LETTER_AUTO_CREATE}
        properties = BrokerProperties.of({key: self.settings[key] for key in keys})
        return [replace(it, configs=with_dead_letter_configs(properties, it.name, it.configs)) for it in self.topics]

    def surplus(self, hosts: Mapping[int, str]) -> list[int]:
        """Return the brokers that the chart has started and no longer wants, given each broker's advertised host."""
        own = {each for each, host in hosts.items() if host.startswith(f"{self.name}-{each % ID_STEP}.{self.name}.")}
        return sorted(own - self.brokers)


def objections(
    wanted: Wanted, hosts: Mapping[int, str], replicas: Iterable[Collection[int]], voters: Collection[int]
) -> Iterator[str]:
    """Yield the reasons against the upgrade, each with its fix. `replicas` has the brokers of every partition."""
    held = [broker for brokers in replicas for broker in brokers]
    for broker in wanted.surplus(hosts):
        if number := held.count(broker):
            yield f"broker {broker} holds {count(number, 'replica')} -> first run: blumfeld cluster drain {broker}"
    if set(voters).isdisjoint(wanted.controllers):
        yield f"no voter would remain of {join_ids(voters)} -> restore controllers.dedicated"
        return
    for voter in sorted(set(voters).difference(wanted.controllers)):
        yield f"controller {voter} is a voter -> first run: blumfeld quorum remove {voter}"


def setting_errors(settings: Mapping[str, str]) -> Iterator[str]:
    """Check each setting alone. The job lacks the nodes' secrets, without which it cannot judge combinations."""
    for key, value in settings.items():
        try:
            # Some keys are refused only without the voters, which the chart always sets.
            BrokerProperties.of({"controller.quorum.voters": "0@pod:9093", key: value})
            if key == URL_KEY and value:
                parse_store_url(value)
        except ConfigError as error:
            yield f"settings: {error}"
        except ValueError as error:
            yield f"settings: {key}: {error}"


async def check(target: Target, wanted: Wanted, namespace: str) -> list[str]:
    """Return the reasons against the upgrade."""
    if errors := list(setting_errors(wanted.settings)):
        return errors
    if not wanted.restarted:
        print("the upgrade restarts no pod, so the cluster was not checked")
        return []
    try:
        async with open_admin(target) as admin:
            health = await check_health(admin, target.timeout_ms)
    except (KafkaError, ConfigError) as error:
        return await asyncio.to_thread(_unchecked_objections, wanted, namespace, error)
    if isinstance(health.quorum, KafkaError):
        return await asyncio.to_thread(_unchecked_objections, wanted, namespace, health.quorum)
    replicas, voters = [each.replicas for each in health.partitions], [each.node_id for each in health.quorum.voters]
    return [
        *objections(wanted, _hosts(health.cluster), replicas, voters),
        *(() if wanted.allows_outage else _outage_objections(wanted, health)),
    ]


def _outage_objections(wanted: Wanted, health: Health) -> Iterator[str]:
    if unknown := [each.name for each in health.topics if each.name not in health.min_insync]:
        yield f"min.insync.replicas of {unknown[0]} cannot be read -> run the upgrade again, {_OVERRIDE}"
    if health.has_no_controller:
        yield f"the cluster cannot be checked: {health.problems()[0]} -> bring the controllers back first, {_OVERRIDE}"
    for each in restart_objections(health, wanted.restarted):
        yield f"{each} -> bring it back first, {_OVERRIDE}"


def _unchecked_objections(wanted: Wanted, namespace: str, error: KafkaError | ConfigError) -> list[str]:
    """An error does not show that the cluster is down: it may serve clients that this job cannot imitate or reach."""
    service, pod = f"{wanted.name}.{namespace}.svc", f"{wanted.name}-{wanted.pods}"
    # The client's own advice is about settings that the chart controls.
    cause = without_advice(error)
    if _has_address(f"{pod}.{service}"):
        return [f"pod {pod} may hold replicas, and the cluster cannot be checked: {cause} -> keep brokers.count"]
    if wanted.allows_outage:
        print(f"nothing was checked, and jobs.allowOutage accepts that: {cause}")
        return []
    if not _has_address(service):
        # Argo CD also runs this job before the installation.
        print(f"nothing was checked, because {service} has no address, so no pod is running")
        return []
    fix = "correct the secrets" if isinstance(error, ConfigError | AuthenticationError) else "bring the pods back first"
    return [
        f"the cluster cannot be checked: {cause} -> {fix}, {_OVERRIDE}. A rolling update cannot turn TLS or "
        "authentication on or off: for that, run helm uninstall and install again, which keeps the volumes"
    ]


async def announce_topics(target: Target, topics: Sequence[NewTopic]) -> None:
    """Tell the running brokers about the new topics, which a client may ask for before `finish` creates them."""
    try:
        async with open_admin(target) as admin:
            existing = {each.name for each in await admin.list_topics()}
            await _list_topics(admin, [each for each in topics if each.name not in existing])
    except (KafkaError, ConfigError) as error:
        # The check has accepted that the cluster is down or not installed yet.
        print(f"the running brokers, if any, were not told about new topics: {error}")


async def _list_topics(admin: Admin, topics: Sequence[NewTopic]) -> None:
    listed = (TopicToCreate(each.name, each.partitions, each.replication_factor, each.configs) for each in topics)
    change = ConfigChange(LISTED_TOPICS, None, AlterOperation.DELETE)
    if topics:
        change = ConfigChange(LISTED_TOPICS, render_listed_topics(listed))
    await admin.alter_configs(ConfigResource(ResourceType.BROKER, ""), [change])


async def finish(target: Target, wanted: Wanted) -> list[str]:
    """Complete the upgrade and return what has failed for good. The job's deadline limits the retries."""
    while True:
        try:
            async with open_admin(target) as admin:
                cluster = await admin.describe_cluster()
                # Topics that are created earlier would have their replicas on the first pods only.
                missing = wanted.brokers - {each.node_id for each in cluster.brokers}
                if "brokers" in wanted.unchanged:
                    # These are not restarting, so they may stay down for long.
                    missing -= {each.node_id for each in cluster.fenced}
                if not missing:
                    await _resize(admin, target, wanted)
                    failures = await _create_topics(admin, wanted.complete_topics)
                    # An entry for a topic that exists has no effect.
                    with suppress(KafkaError):
                        await _list_topics(admin, ())
                    return failures
                print(f"waiting for brokers {join_ids(sorted(missing))}")
        except (KafkaError, CommandFailed) as error:
            print(f"waiting: {error}")
        await asyncio.sleep(_RETRY_BACKOFF_S)


async def _resize(admin: Admin, target: Target, wanted: Wanted) -> None:
    voters = {each.node_id for each in (await admin.describe_quorum()).voters}
    for controller in sorted(set(wanted.controllers) - voters):
        await admin.add_voter(controller)
        print(f"added controller {controller}")
    for broker in wanted.surplus(_hosts(await admin.describe_cluster())):
        # This also moves the replicas of topics that were created after the check.
        await moves.remove(target, broker, throttle=_THROTTLE_BYTES_PER_S)


async def _create_topics(admin: Admin, topics: Sequence[NewTopic]) -> list[str]:
    failures = []
    for name, result in (await admin.create_topics(topics) if topics else {}).items():
        if not isinstance(result, KafkaError):
            print(f"created topic {name}")
        elif result.code is ErrorCode.TOPIC_ALREADY_EXISTS:
            print(f"topic {name} already exists and is left unchanged")
        elif result.code.retriable:
            raise result
        else:
            failures.append(f"topic {name} cannot be created: {result}")
    return failures


def _hosts(cluster: ClusterDescription) -> dict[int, str]:
    return {each.node_id: each.endpoint.host for each in (*cluster.brokers, *cluster.fenced)}


def _has_address(host: str) -> bool:
    """Return False only if DNS says that the name does not exist."""
    try:
        socket.getaddrinfo(host, None)
    except socket.gaierror as error:
        return error.errno != socket.EAI_NONAME
    return True


def main(step: str, client_file: str) -> int:
    """Run one job and return the exit code."""
    # PID 1 ignores SIGTERM until it installs a handler.
    signal.signal(signal.SIGTERM, lambda number, _: os._exit(128 + number))
    fields = json.loads(os.environ["WANTED"])
    fields["settings"] = json.loads(os.environ.get("SETTINGS", "{}"))
    fields["allows_outage"] = os.environ.get("ALLOW_OUTAGE") == "true"
    fields["unchanged"] = os.environ.get("UNCHANGED", "").split()
    wanted = Wanted(**{**fields, "topics": [NewTopic(**each) for each in fields["topics"]]})
    settings = read_client_file(Path(client_file))
    target = Target(bootstrap_servers=settings.pop("bootstrap.servers"), timeout_ms=_TIMEOUT_MS, settings=settings)
    problems = asyncio.run(
        check(target, wanted, os.environ["NAMESPACE"]) if step == "check" else finish(target, wanted)
    )
    if step == "check" and wanted.topics and not problems:
        asyncio.run(announce_topics(target, wanted.topics))
    for problem in problems:
        print(f"Error: {problem}", file=sys.stderr)
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
