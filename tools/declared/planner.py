"""Compares the declared topics, services and queues with the state of a cluster. No I/O.

A plan depends only on the two, so after an interruption the next plan has exactly the steps that are left.
"""

import shlex
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import replace
from typing import Final, NamedTuple

from client.admin.admin import ConfigResource, ResourceType
from client.network.metadata import TopicMetadata
from client.wording import count
from cluster.config.losses import consequence_of, is_same
from cluster.config.share_defaults import DEAD_LETTER_CONFIGS, DEAD_LETTER_OPT_IN, DEAD_LETTER_TOPIC
from cluster.metadata.topic_names import metric_name
from cluster.security.acls import WILDCARD, Acl, Permission
from cluster.security.principals import user
from tools.declared.grant_lines import name_pattern
from tools.declared.model import Declaration, Service, Topic
from tools.declared.plan import (
    AddAcls,
    AddPartitions,
    CreateTopic,
    Plan,
    RemoveAcls,
    Risk,
    SetConfig,
    SetPassword,
    SetQuotas,
    Step,
)
from tools.declared.state import ClusterState, Configs, Security
from tools.security.acl_rules import operation_name

_USUAL_PREFIX: Final = "dlq."


class _Guarded(NamedTuple):
    """The resources with an ACL, in a cluster where all users may use the others, or that hides this."""

    before: set[str]
    after: set[str]


def with_dead_letter_configs(declared: Declaration, state: ClusterState) -> Declaration:
    """Give the declared dead-letter topics the configs that a broker gives those that it creates.

    A queue that the file omits has a default topic too, so every name with the brokers' prefix counts.
    """
    names = {state.dead_letter_topic(*each) for each in declared.queues.items()}
    if state.has_default_dead_letters:
        names.update(name for name in declared.topics if name.startswith(state.dead_letters.prefix or _USUAL_PREFIX))
    topics = dict(declared.topics)
    for name in names & topics.keys():
        # An existing topic keeps its cleanup policy and its retention, unless the file names others.
        needed = {DEAD_LETTER_OPT_IN: "true"} if name in state.topics else DEAD_LETTER_CONFIGS
        topics[name] = replace(topics[name], configs={**needed, **topics[name].configs})
    return replace(declared, topics=topics)


def check_dead_letters(plan: Plan, declared: Declaration, state: ClusterState) -> None:
    """Refuse a queue that would stop at its first dead letter. Where that is unknown, a new name is a risk."""
    unknown = set()
    for queue, configs in declared.queues.items():
        if not (name := state.dead_letter_topic(queue, configs)):
            continue
        planned = declared.topics[name].configs if name in declared.topics else None
        if obstacle := state.dead_letters.obstacle(name, planned):
            plan.refusals.append(f"queue {queue} cannot write its dead letters to {name}: {obstacle}")
        elif not state.dead_letters.is_known(name):
            unknown.add(queue)
            plan.unknown.append(
                f"whether {name} takes the dead letters of {queue} -> allow DescribeConfigs on it and on the cluster"
            )
    for number, step in enumerate(plan.steps):
        is_naming = isinstance(step.action, SetConfig) and step.action.key == DEAD_LETTER_TOPIC and step.is_drift
        if is_naming and step.kind == "queue" and step.name in unknown:
            confirmation = f"{step.name}/{DEAD_LETTER_TOPIC}={declared.queues[step.name][DEAD_LETTER_TOPIC]}"
            risk = Risk(confirmation, "the queue stops at its first dead letter if the topic does not take it")
            plan.steps[number] = step._replace(risk=risk)


def plan_cluster(declared: Declaration, state: ClusterState) -> Plan:
    plan = Plan(omitted=[f"topic {name}" for name in state.topics if name not in declared.topics])
    plan.refusals += _collisions(name for name in declared.topics if name not in state.topics)
    for name, topic in declared.topics.items():
        if name in state.topics:
            _plan_partitions(plan, name, topic, state.topics[name])
            resource = ConfigResource(ResourceType.TOPIC, name)
            _plan_configs(plan, resource, topic.configs, state.topic_configs[name], is_in_use=True)
        else:
            plan.steps.append(Step("topic", name, _creation_text(topic), CreateTopic(name, topic)))
    for name, configs in declared.queues.items():
        resource = ConfigResource(ResourceType.GROUP, name)
        _plan_configs(plan, resource, configs, state.queue_configs[name], is_in_use=name in state.groups)
    if declared.services:
        _plan_services(plan, declared.services, state.security)
    return plan


def _collisions(new_topics: Iterable[str]) -> Iterator[str]:
    """The cluster validates a name only against the topics that exist."""
    first_names: dict[str, str] = {}
    for name in new_topics:
        if (first := first_names.setdefault(metric_name(name), name)) != name:
            yield f"topics {first} and {name} collide, because '.' and '_' are the same in metric names -> rename one"


def _creation_text(topic: Topic) -> str:
    sizes = (
        count(number, noun) for number, noun in ((topic.partitions, "partition"), (topic.replicas, "replica")) if number
    )
    details = ", ".join((*sizes, *(f"{key}={value}" for key, value in topic.configs.items())))
    return f"create with {details}" if details else "create"


def _plan_partitions(plan: Plan, name: str, topic: Topic, found: TopicMetadata) -> None:
    present, wanted = len(found.partitions), topic.partitions or len(found.partitions)
    if wanted > present:
        risk = Risk(f"{name}/partitions={wanted}", "most keys move to another partition, and lose their order")
        plan.steps.append(Step("topic", name, f"partitions {present} -> {wanted}", AddPartitions(name, wanted), risk))
    elif wanted < present:
        plan.refusals.append(
            f"topic {name} has {present} partitions, which cannot be reduced to {wanted} -> declare {present}, or "
            f"declare a new topic and copy the records: blumfeld replay {name} --to NEW --send"
        )
    factors = sorted({len(each.replicas) for each in found.partitions.values()})
    if topic.replicas is not None and factors != [topic.replicas]:
        plan.refusals.append(
            f"topic {name} has a replication factor of {' and '.join(map(str, factors))}, not {topic.replicas}, and "
            f"apply moves no data -> "
            f"first name {topic.replicas} brokers in: blumfeld topic reassign {name} --to IDS"
        )


def _plan_configs(
    plan: Plan, resource: ConfigResource, wanted: Mapping[str, str], found: Configs, *, is_in_use: bool
) -> None:
    kind, name = "topic" if resource.type is ResourceType.TOPIC else "queue", resource.name
    plan.omitted += [f"{kind} {name}: {key}={value}" for key, value in found.own.items() if key not in wanted]
    for key, value in wanted.items():
        if key in found.own and is_same(key, found.own[key], value):
            continue
        old = found.values.get(key)
        text = f"{key} {shlex.quote(old or '')}{'' if key in found.own else ' (inherited)'} -> {shlex.quote(value)}"
        consequence = consequence_of(key, old, value) if is_in_use else None
        risk = Risk(f"{name}/{key}={value}", consequence) if consequence else None
        is_drift = old is None or not is_same(key, old, value)
        plan.steps.append(Step(kind, name, text, SetConfig(resource, key, value), risk, is_drift))


def _plan_services(plan: Plan, services: Mapping[str, Service], found: Security) -> None:
    if found.acls is None:
        plan.refusals.append(
            "the cluster has no authorizer, so it cannot enforce the permissions of the services -> set "
            "authorizer.class.name on its nodes, or pass --skip services"
        )
        return
    by_principal = defaultdict[str, set[Acl]](set)
    for acl in found.acls:
        by_principal[acl.principal].add(acl)
    allowed = {acl.principal for acl in found.acls if acl.permission is Permission.ALLOW}
    guarded = None
    if found.is_open_without_entries:
        final = by_principal | {user(name): service.acls for name, service in services.items()}
        guarded = _Guarded(
            before=set(map(_resource_text, found.acls)),
            after={_resource_text(acl) for acls in final.values() for acl in acls},
        )
    others = (by_principal.keys() | map(user, (*found.mechanisms, *found.quotas))) - set(map(user, services))
    plan.omitted += [f"user {each.removeprefix('User:')}" for each in sorted(others)]
    for name, service in services.items():
        _plan_user(plan, name, service, found)
        has_permissions = bool(allowed if name == WILDCARD else {user(name), user(WILDCARD)} & allowed)
        _plan_acls(plan, name, service.acls, by_principal[user(name)], guarded, has_permissions=has_permissions)


def _plan_user(plan: Plan, name: str, service: Service, found: Security) -> None:
    wanted = service.password.mechanisms if service.password else ()
    if missing := [each for each in wanted if each not in found.mechanisms.get(name, ())]:
        text = f"set the password for {' and '.join(each.sasl_name for each in missing)}"
        plan.steps.append(Step("service", name, text, SetPassword(name, missing)))
    quotas = found.quotas.get(name, {})
    plan.omitted += [
        f"service {name}: {key}={value:.15g}" for key, value in quotas.items() if key not in service.quotas
    ]
    if changed := {key: value for key, value in service.quotas.items() if quotas.get(key) != value}:
        text = f"set {', '.join(f'{key}={value:.15g}' for key, value in changed.items())}"
        plan.steps.append(Step("service", name, text, SetQuotas(name, changed)))


def _plan_acls(
    plan: Plan, name: str, wanted: frozenset[Acl], found: set[Acl], guarded: _Guarded | None, *, has_permissions: bool
) -> None:
    for resource, acls in _by_resource(wanted - found):
        risk = None
        if guarded is not None and resource not in guarded.before:
            risk = Risk(f"{name}/restrict:{resource}", "its first ACL can deny the resource to all other users")
        elif has_permissions and acls[0].permission is Permission.DENY:
            risk = Risk(f"{name}/deny:{resource}", "requests that succeed today can be denied")
        plan.steps.append(Step("service", name, _entries_text(resource, acls), AddAcls(acls), risk))
    staying = {_group_of(acls[0]): acls for _, acls in _by_resource(wanted)}
    for resource, acls in _by_resource(found - wanted):
        is_allowing = acls[0].permission is Permission.ALLOW
        consequence = "the service loses this permission" if is_allowing else "requests that are denied can succeed"
        if guarded is not None and resource not in guarded.after:
            consequence = "all users can use a resource that no ACL matches"
        # The confirmation names what stays, because an interruption changes what is left to remove.
        kept = [each.operation for each in staying.get(_group_of(acls[0]), ())]
        keeping = f"/keep={','.join(map(operation_name, kept))}" if kept else ""
        risk = Risk(f"{name}/{'remove' if is_allowing else 'remove-deny'}:{resource}{keeping}", consequence)
        plan.steps.append(Step("service", name, f"remove: {_entries_text(resource, acls)}", RemoveAcls(acls), risk))


def _by_resource(acls: Iterable[Acl]) -> list[tuple[str, list[Acl]]]:
    """Group the entries that differ only in their operation. A resource is named like `topic:orders`."""
    groups = defaultdict[tuple[object, ...], list[Acl]](list)
    for acl in sorted(acls):
        groups[_group_of(acl)].append(acl)
    return [(_resource_text(each[0]), each) for each in groups.values()]


def _group_of(acl: Acl) -> tuple[object, ...]:
    return acl.resource_type, acl.resource_name, acl.pattern_type, acl.permission, acl.host


def _resource_text(acl: Acl) -> str:
    return f"{acl.resource_type.name.lower()}:{name_pattern(acl)}"


def _entries_text(resource: str, acls: Collection[Acl]) -> str:
    first = next(iter(acls))
    operations = ", ".join(operation_name(each.operation) for each in acls)
    host = "" if first.host == WILDCARD else f" from {first.host}"
    return f"{first.permission.name.lower()} {operations} on {resource.replace(':', ' ', 1)}{host}"
