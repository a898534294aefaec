"""Faults: which requests each selects, what it does to them, and how often it has fired. No I/O."""

from dataclasses import dataclass
from difflib import get_close_matches
from typing import Final

from cluster.wire.registry import APIS
from testkit.proxy.calls import TOPIC_FIELDS, Call
from testkit.proxy.refusals import ERRORS

ACTIONS: Final = ("delay", "hold", "refuse", "lose-response")
_APIS: Final = {api.name.lower(): api for api in APIS.values()}
_FAULTS_MAX: Final = 1000


class InvalidFault(ValueError):
    """The error for a fault that cannot be added or found. The message gives the cause and a fix."""


def selectors_of(api: str) -> list[str]:
    """Return the fields by which a fault can select the requests of an API."""
    has_group = "group_id" in _APIS[api.lower()].request.rows
    applies = {"topic": api in TOPIC_FIELDS, "group": has_group, "client": True}
    return [name for name in applies if applies[name]]


@dataclass(slots=True)
class Fault:
    """A rule that selects requests and delays, holds or refuses them, or loses their responses.

    An empty selector matches everything, and a `count` of 0 is no limit. The constructor raises InvalidFault.
    """

    action: str
    api: str
    topic: str = ""
    group: str = ""
    client: str = ""
    count: int = 0
    #: This many matching requests pass first.
    after: int = 0
    delay_ms: int = 0
    error: str = ""
    id: int = 0
    passed: int = 0
    fired: int = 0

    def __post_init__(self) -> None:
        if self.action not in ACTIONS:
            raise InvalidFault(f"there is no action {self.action} -> use one of {', '.join(ACTIONS)}")
        if (api := _APIS.get(self.api.lower().replace("-", "").replace("_", ""))) is None:
            similar = get_close_matches(self.api.lower(), _APIS, 1) or ["produce"]
            raise InvalidFault(f"there is no API {self.api} -> use Kafka's name, such as {_APIS[similar[0]].name}")
        self.api = api.name
        if self.topic and "topic" not in selectors_of(api.name):
            raise InvalidFault(f"a topic selects only {', '.join(TOPIC_FIELDS)} -> omit the topic")
        if self.group and "group" not in selectors_of(api.name):
            raise InvalidFault(f"a group does not select {self.api} -> select by client id")
        if (self.action == "delay") != (self.delay_ms > 0):
            raise InvalidFault("the action delay needs a delay in milliseconds, and no other action takes one")
        if self.action == "refuse":
            if self.api not in ERRORS:
                raise InvalidFault(f"only {', '.join(ERRORS)} can be refused -> use hold or lose-response")
            self.error = self.error.upper() or ERRORS[self.api][0]
            if self.error not in ERRORS[self.api]:
                allowed = ", ".join(ERRORS[self.api])
                raise InvalidFault(f"{self.api} cannot be refused with {self.error} -> use one of {allowed}")
        elif self.error:
            raise InvalidFault("only the action refuse takes an error")

    def matches(self, call: Call) -> bool:
        return (
            call.api == self.api
            and not 0 < self.count <= self.fired
            and self.topic in ("", *call.topics)
            and self.group in ("", *call.groups)
            and self.client in ("", call.header.client_id)
            and (self.action != "lose-response" or call.has_response)
            and (self.action != "refuse" or call.body is not None)
        )


class Faults:
    """The active faults of a proxy, in the order in which they were added."""

    def __init__(self) -> None:
        self.by_id: dict[int, Fault] = {}
        self._last_id = 0

    def add(self, fault: Fault) -> Fault:
        """Raises InvalidFault."""
        if len(self.by_id) >= _FAULTS_MAX:
            raise InvalidFault(f"there are {_FAULTS_MAX} faults already -> clear them")
        fault.id = self._last_id = self._last_id + 1
        self.by_id[fault.id] = fault
        return fault

    def get(self, fault_id: int) -> Fault:
        """Raises InvalidFault."""
        if fault_id not in self.by_id:
            raise InvalidFault(f"there is no fault {fault_id} -> see blumfeld fault list")
        return self.by_id[fault_id]

    def select(self, call: Call) -> Fault | None:
        """Return the oldest fault that applies. The caller counts it as fired."""
        for fault in self.by_id.values():
            if fault.matches(call):
                if fault.passed >= fault.after:
                    return fault
                fault.passed += 1
        return None
