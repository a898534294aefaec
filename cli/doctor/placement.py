"""Finds what the loss of one machine or rack would take at once. No I/O."""

from collections.abc import Iterator, Mapping
from typing import Final

from cli.doctor.findings import Finding, Severity
from client.admin.health import Health
from client.wording import count, join_ids
from cluster.ids import TopicPartition
from tools.reports.machines import indispensable_controllers, machines_of, most_shared

_PARTITIONS_NAMED_MAX: Final = 5


def placement_findings(health: Health) -> Iterator[Finding]:
    brokers = (*health.cluster.brokers, *health.cluster.fenced)
    machines, racks = machines_of(brokers), {broker.node_id: broker.rack for broker in brokers if broker.rack}
    if len(set(racks.values())) > 1:
        yield from _shared_replicas(health, "rack", racks)
    if len(machines) > 1 and len(set(machines.values())) == 1:
        text = f"all brokers run on {machines[min(machines)]!r}: the loss of that machine loses every record"
        cure = "use three machines for anything but development; if only the host name is shared, set blumfeld.machine"
        yield Finding(Severity.WARNING, "machines", text, cure)
        return
    yield from _shared_replicas(health, "machine", machines)
    voters = [voter for voter, _ in health.controllers()]
    # A controller without a broker registers no machine.
    hosts = {voter.node_id: voter.endpoint.host for voter in voters if voter.endpoint} | machines
    if machines and (shared := indispensable_controllers([voter.node_id for voter in voters], hosts)):
        text = f"{join_ids(shared)} share the machine {hosts[shared[0]]!r}, whose loss stops all failovers and changes"
        cure = "move a controller to another machine: blumfeld quorum --help"
        yield Finding(Severity.WARNING, "controllers", text, cure)


def _shared_replicas(health: Health, kind: str, places: Mapping[int, str]) -> Iterator[Finding]:
    place_count = len(set(places.values()))
    by_cure: dict[str, list[str]] = {}
    for topic in health.topics:
        for number, partition in topic.partitions.items():
            # A partition that is being moved has its old and its new replicas.
            adding = health.adding.get(TopicPartition(topic.name, number), ())
            replicas = [broker for broker in partition.replicas if broker not in adding]
            if shared := most_shared(replicas, places):
                can_spread = len({places.get(broker, broker) for broker in replicas}) < place_count
                cure = f"{'' if can_spread else f'add a {kind}, then '}run: blumfeld cluster balance"
                named = f"{topic.name}/{number} (brokers {join_ids(shared)}: {places[shared[0]]!r})"
                by_cure.setdefault(cure, []).append(named)
    for cure, partitions in by_cure.items():
        names = ", ".join(partitions[:_PARTITIONS_NAMED_MAX])
        more = f" and {len(partitions) - _PARTITIONS_NAMED_MAX} more" if len(partitions) > _PARTITIONS_NAMED_MAX else ""
        text = f"replicas share a {kind} in {count(len(partitions), 'partition')}: {names}{more}"
        yield Finding(Severity.WARNING, f"{kind}s", text, cure)
