"""The steps that give a cluster its declared state, and how a plan reads. No I/O."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from client.admin.admin import ConfigResource
from cluster.security.acls import Acl
from cluster.security.scram import ScramMechanism
from tools.declared.model import Reference, Topic


class CreateTopic(NamedTuple):
    name: str
    topic: Topic


class AddPartitions(NamedTuple):
    name: str
    total: int


class SetConfig(NamedTuple):
    resource: ConfigResource
    key: str
    value: str


class SetPassword(NamedTuple):
    user: str
    mechanisms: Sequence[ScramMechanism]


class SetQuotas(NamedTuple):
    user: str
    limits: Mapping[str, float]


class AddAcls(NamedTuple):
    acls: Sequence[Acl]


class RemoveAcls(NamedTuple):
    acls: Sequence[Acl]


class SetCompatibility(NamedTuple):
    subject: str
    level: str


class RegisterSchema(NamedTuple):
    schema: Reference


class KeepVersion(NamedTuple):
    """Changes nothing: a version that is newer than the declared schemas stays the latest."""

    subject: str


Action = (
    CreateTopic
    | AddPartitions
    | SetConfig
    | SetPassword
    | SetQuotas
    | AddAcls
    | RemoveAcls
    | SetCompatibility
    | RegisterSchema
    | KeepVersion
)


class Risk(NamedTuple):
    #: The value of `--confirm`. It includes the new value, so that it confirms no later change.
    name: str
    consequence: str


class Step(NamedTuple):
    #: "topic", "service", "queue" or "subject".
    kind: str
    name: str
    text: str
    action: Action
    risk: Risk | None = None
    #: False if the step only makes an inherited value the resource's own.
    is_drift: bool = True

    def __str__(self) -> str:
        return f"{self.kind} {self.name}: {self.text}"


@dataclass(slots=True)
class Plan:
    steps: list[Step] = field(default_factory=list)
    #: Why the file cannot be applied, each with its fix. If there is any, no step is taken.
    refusals: list[str] = field(default_factory=list)
    #: What the cluster has and the file omits. It stays as it is.
    omitted: list[str] = field(default_factory=list)
    #: What could not be compared, each with its cause.
    unknown: list[str] = field(default_factory=list)

    @property
    def has_drift(self) -> bool:
        return bool(self.refusals) or any(each.is_drift for each in self.steps)

    def extend(self, other: "Plan") -> None:
        self.steps += other.steps
        self.refusals += other.refusals
        self.omitted += other.omitted
        self.unknown += other.unknown

    def unconfirmed(self, confirmed: Collection[str]) -> Iterator[tuple[Step, Risk]]:
        return ((each, each.risk) for each in self.steps if each.risk and each.risk.name not in confirmed)

    def as_json(self) -> dict[str, Any]:
        steps = [
            {
                "kind": step.kind,
                "name": step.name,
                "change": step.text,
                "confirm": step.risk and step.risk.name,
                "consequence": step.risk and step.risk.consequence,
            }
            for step in self.steps
        ]
        return {"steps": steps, "refusals": self.refusals, "not_in_file": self.omitted, "not_compared": self.unknown}
