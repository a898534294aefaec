"""Finds what is broken in a cluster, and what one more failure would stop. No I/O."""

from collections.abc import Iterator
from typing import Final

from cli.doctor.findings import Finding, Severity
from cli.doctor.placement import placement_findings
from cli.output import join_ids
from client.admin.health import ControllerState, Health
from client.network.metadata import TopicMetadata
from client.wording import count
from cluster.diagnostics.outage import majority

#: Further topics at risk are only counted.
_TOPICS_LISTED_MAX: Final = 20


def health_findings(health: Health) -> Iterator[Finding]:
    cure = health.advice() or "see blumfeld cluster status and blumfeld topic describe"
    of_tiers = health.tiers.problems()
    for problem in health.problems():
        if problem not in of_tiers:
            yield Finding(Severity.PROBLEM, "cluster", problem, cure)
    yield from _tier_findings(health)
    yield from (Finding(Severity.WARNING, "brokers", text, cure) for text, cure in health.notices.items())
    for subject in health.unchecked():
        yield Finding(Severity.SKIPPED, "cluster", f"not checked: {subject}")
    if health.has_no_controller:
        yield Finding(Severity.SKIPPED, "topics", "their risks are checked once a controller is active")
        return
    if len(health.cluster.brokers) + len(health.missing_brokers) == 1:
        text = "it has one broker, whose failure stops every topic"
        yield Finding(Severity.WARNING, "cluster", text, "run three brokers for anything but development")
        return
    yield from _controller_findings(health)
    yield from _topic_findings(health)
    yield from placement_findings(health)


def _tier_findings(health: Health) -> Iterator[Finding]:
    tiers, subject = health.tiers, "tiered storage"
    cure = "check the store, and blumfeld.remote.storage.* of each broker; blumfeld topic describe shows the backlog"
    findings = [Finding(Severity.PROBLEM, subject, text, cure) for text in tiers.problems()]
    findings += [Finding(Severity.WARNING, subject, text) for text in tiers.warnings()]
    yield from findings
    if tiers.urls and not findings:
        text = f"no broker reports a problem with {tiers.urls[0]}; {count(len(tiers.logs), 'partition')} tiered"
        yield Finding(Severity.OK, subject, text)


def _controller_findings(health: Health) -> Iterator[Finding]:
    for observer, _ in health.observers():
        advice = f"stop it, or run: blumfeld quorum add {observer.node_id}"
        yield Finding(Severity.WARNING, "controllers", f"controller {observer.node_id} is not a voter", advice)
    states = [state for _, state in health.controllers()]
    working = sum(state not in (ControllerState.DOWN, ControllerState.CATCHING_UP) for state in states)
    if working == majority(len(states)):
        yield Finding(
            Severity.WARNING,
            "controllers",
            f"{working} of {len(states)} in service: one more failure stops all failovers and changes",
            "run three controllers" if working == len(states) else "start the controllers that are down",
        )


def _topic_findings(health: Health) -> Iterator[Finding]:
    risks = [risk for topic in health.topics if (risk := _risk(topic, health.min_insync.get(topic.name, 1)))]
    yield from risks[:_TOPICS_LISTED_MAX]
    if len(risks) > _TOPICS_LISTED_MAX:
        text = f"one more failure stops {count(len(risks) - _TOPICS_LISTED_MAX, 'other topic')} as well"
        yield Finding(Severity.WARNING, "topics", text, "see blumfeld topic describe")
    unknown = sum(topic.name not in health.min_insync for topic in health.topics)
    if unknown:
        text = f"min.insync.replicas of {count(unknown, 'topic')} could not be read and is assumed to be 1"
        yield Finding(Severity.SKIPPED, "topics", text)
    elif health.topics and not risks and not health.problems():
        internal = sum(topic.is_internal for topic in health.topics)
        checked = count(len(health.topics) - internal, "topic")
        if internal:
            checked += f" and {count(internal, 'internal topic')}"
        yield Finding(Severity.OK, "topics", f"{checked} checked; none stops if one broker fails")


def _risk(topic: TopicMetadata, min_insync: int) -> Finding | None:
    """Return a warning if a partition still works, but would not with one in-sync replica less."""
    at_risk = [
        partition
        for partition in topic.partitions.values()
        if partition.leader_id >= 0 and len(partition.isr) in (1, min(min_insync, len(partition.replicas)))
    ]
    if not at_risk:
        return None
    out_of_sync = sorted({broker for each in at_risk for broker in each.replicas if broker not in each.isr})
    fewest = min(len(partition.isr) for partition in at_risk)
    if out_of_sync:
        cure = f"see why broker {join_ids(out_of_sync)} is out of sync: blumfeld cluster status"
    elif fewest == 1:
        cure = "add replicas: blumfeld topic reassign --help"
    else:
        cure = f"add a replica, or: blumfeld topic alter {topic.name} --set min.insync.replicas={fewest - 1}"
    effect = "reads and writes" if fewest == 1 else "writes with acks=all"
    return Finding(
        Severity.WARNING,
        f"topic {topic.name}",
        f"one more failure stops {effect}: {len(at_risk)} of {count(len(topic.partitions), 'partition')} with no "
        f"in-sync replica to spare (min.insync.replicas={min_insync})",
        cure,
    )
