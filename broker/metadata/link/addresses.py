"""The addresses of the controllers, from the configuration and from the controllers themselves. No I/O."""

from collections.abc import Container, Iterable, Mapping, Sequence
from itertools import chain

from cluster.diagnostics.outage import NO_MAJORITY, describe_outage
from cluster.ids import Endpoint
from cluster.metadata.messages import ControllerAddress, StatusResponse


class ControllerAddresses:
    """`configured` holds the controllers that the configuration names by id, and `servers` further addresses."""

    def __init__(self, configured: Mapping[int, Endpoint], servers: Sequence[Endpoint] = ()) -> None:
        self._configured = dict(sorted(configured.items()))
        self._servers = servers
        self._learned: dict[int, ControllerAddress] = {}
        #: The controllers in the last status of each controller, which may know of a move before this broker does.
        self._reported: dict[int, Sequence[ControllerAddress]] = {}
        #: The address at which each controller last responded.
        self._responded: dict[int, Endpoint] = {}

    def all(self) -> dict[int, Endpoint]:
        """Return the address of every known controller, voter or not, sorted by id."""
        learned = {controller_id: each.endpoint for controller_id, each in self._learned.items()}
        return dict(sorted((learned | self._configured | self._responded).items()))

    def voters(self) -> dict[int, Endpoint]:
        """Return the address of every voter, sorted by id."""
        ids = {each.controller_id for each in self._learned.values() if each.is_voter} or self._configured.keys()
        return {controller_id: address for controller_id, address in self.all().items() if controller_id in ids}

    def candidates(self, failed: Container[Endpoint] = ()) -> list[Endpoint]:
        """Return all addresses at which a controller may be. One whose usual address has `failed` may have moved."""
        usual = {key: each.endpoint for key, each in self._learned.items()} | self._configured
        moved = (
            each.endpoint
            for each in chain(self._learned.values(), *self._reported.values())
            if each.controller_id in usual and usual[each.controller_id] in failed
        )
        learned = (*usual.values(), *moved)
        return list(dict.fromkeys((*self._configured.values(), *self._servers, *learned, *self._responded.values())))

    def is_configured(self, address: Endpoint) -> bool:
        return address in self._servers or address in self._configured.values()

    def on_status(self, address: Endpoint, status: StatusResponse) -> None:
        """Learn from any controller's status. It may be outdated, so it only adds to what is known."""
        self._responded = {key: at for key, at in self._responded.items() if at != address} | {status.node_id: address}
        self._learned = {each.controller_id: each for each in status.controllers} | self._learned
        self._reported[status.node_id] = status.controllers

    def on_active_controller(self, controllers: Iterable[ControllerAddress]) -> None:
        """Replace the known controllers with those that the active controller reports."""
        learned = {each.controller_id: each for each in controllers}
        if learned and learned != self._learned:
            self._learned, self._reported = learned, {}
            self._responded = {key: address for key, address in self._responded.items() if key in learned}

    def describe_outage(self, errors: Mapping[Endpoint, str], duration_ms: int) -> str:
        """Describe why no controller is active. `errors` holds the addresses that did not respond."""
        voters = self.voters()
        if not voters:
            reasons = "".join(f"; {error}" for error in errors.values())
            return f"{NO_MAJORITY} {duration_ms // 1000} s: no bootstrap server has a cluster{reasons}"
        return describe_outage(voters, {key: errors[at] for key, at in voters.items() if at in errors}, duration_ms)
