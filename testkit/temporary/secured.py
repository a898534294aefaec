"""Creates and removes the users of a secured test cluster, and reports its denials.

DIR/users/NAME/    a user's client files, which `secure_clients` describes, and for mutual TLS user.pem
"""

import secrets
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING, Final, TypeVar

from client.admin.admin import Admin
from client.security.settings import canonical_name
from cluster.errors import KafkaError
from cluster.ids import Endpoint
from cluster.security.acls import Acl
from cluster.security.scram import ScramMechanism
from testkit.local import denial_log
from testkit.local.cluster import HOST, ClusterError
from testkit.local.faults import ProcessState, state_of
from testkit.local.secure_clients import PASSWORD_BYTES, USER, administrator_credentials, write_client_files
from testkit.temporary.cluster_handle import ClusterHandle
from testkit.temporary.denials import Denial, explain
from testkit.temporary.listeners import MUTUAL_TLS_PORT_OFFSET
from testkit.temporary.users import Secret, User
from tools.security.acl_rules import RuleError
from tools.target import Target
from tools.test_support.users import Grant, Permissions, add_user, check_user_name, read_grants, remove_grants
from tools.waiting import run_in_thread

if TYPE_CHECKING:
    from testkit.temporary.declared_state import DeclaredState

T = TypeVar("T")

_TIMEOUT_MS: Final = 30_000
_REPORT_TIMEOUT_MS: Final = 5000
_REPORTED_MAX: Final = 50


class SecuredCluster:
    """The methods raise ClusterError, unless they say otherwise."""

    def __init__(self, handle: ClusterHandle, declared: "DeclaredState | None" = None) -> None:
        self._declared = declared
        self._handle = handle
        self._directory = handle.local.directory
        self._credentials = administrator_credentials(handle.local)
        self.administrator = User(handle, self._credentials, self._directory)
        #: The administrator's settings by Kafka's names, as a `Target` has them.
        self.login = {canonical_name(key): value for key, value in self.administrator.settings.items()}
        #: What `remove_grants` leaves, by its owner.
        self._kept: dict[object, set[Grant]] = {USER: {(USER, each) for each in ScramMechanism}}
        if declared is not None:
            self.keep(declared, declared.grants())

    def create_user(self, name: str, permissions: Permissions, *, mutual_tls: bool) -> User:
        """Return once the brokers that respond know the user."""
        try:
            entries = permissions.entries(name)
        except RuleError as error:
            raise ClusterError(str(error)) from None
        password = Secret(secrets.token_urlsafe(PASSWORD_BYTES))

        async def add(admin: Admin, brokers: list[Endpoint]) -> None:
            if any(not isinstance(each, Acl) and each[0] == name for each in await read_grants(admin, brokers)):
                raise ClusterError(f"the user {name} exists already -> choose another name")
            await add_user(admin, name, password, entries, brokers, _TIMEOUT_MS)

        self._call(add)
        return self._user(name, password, mutual_tls=mutual_tls)

    def service(self, name: str, *, mutual_tls: bool) -> User:
        """Return the user of a service that the cluster's file declares."""
        if self._declared is None:
            raise ClusterError("the cluster has no file -> set blumfeld_file in pytest's configuration, or pass file=")
        password = self._declared.password_of(name)
        try:
            check_user_name(name)
        except RuleError as error:
            raise ClusterError(str(error)) from None
        return self._user(name, password, mutual_tls=mutual_tls)

    def _user(self, name: str, password: str, *, mutual_tls: bool) -> User:
        directory = self._directory / "users" / name
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        credentials = replace(self._credentials, name=name, password=password)
        if mutual_tls:
            servers = ",".join(f"{HOST}:{node.port + MUTUAL_TLS_PORT_OFFSET}" for node in self._handle.local.nodes)
            credentials = replace(credentials, bootstrap_servers=servers, key_store=directory / "user.pem")
            self._handle.issue_certificate(name, directory / "user.pem")
        write_client_files(directory, credentials)
        return User(self._handle, credentials, directory)

    def known_grants(self, timeout_ms: int = _TIMEOUT_MS) -> set[Grant]:
        """Return the credentials and ACLs that the brokers know, or none if the brokers do not respond."""
        try:
            return self._call(read_grants, timeout_ms)
        except ClusterError:
            return set()

    def keep(self, owner: object, grants: set[Grant]) -> None:
        """Protect these from `remove_grants`, until `release`."""
        if grants:
            self._kept[owner] = grants

    def release(self, owner: object) -> None:
        """Delete what was kept for `owner`. If that fails, the next `remove_grants` does it."""
        if grants := self._kept.pop(owner, None):
            with suppress(ClusterError):
                self.remove_grants(among=grants)

    def remove_grants(self, among: set[Grant] | None = None) -> None:
        """Delete the users and ACLs, by default all, except the administrator and those that are kept."""

        async def remove(admin: Admin, brokers: list[Endpoint]) -> None:
            grants = await read_grants(admin, brokers) if among is None else among
            await remove_grants(admin, grants.difference(*self._kept.values()), brokers, _TIMEOUT_MS)

        self._call(remove)

    def denials(self) -> list[Denial]:
        """This also works if no broker responds."""
        # A broker notices a failed handshake later than its client does, but before it answers a new client.
        is_up = bool(self.known_grants(_REPORT_TIMEOUT_MS))
        target = self._target(self._brokers(), _REPORT_TIMEOUT_MS) if is_up else None
        return run_in_thread(lambda: explain(denial_log.read(self._directory), target, self._declared))

    def forget_denials(self) -> None:
        denial_log.clear(self._directory)

    def report(self) -> str:
        """Return the first denials as text, which is empty if there are none."""
        denials = self.denials()
        more = [f"... {len(denials) - _REPORTED_MAX} more"] if len(denials) > _REPORTED_MAX else []
        return "\n".join([*map(str, denials[:_REPORTED_MAX]), *more])

    def _brokers(self) -> list[Endpoint]:
        nodes = self._handle.local.reloaded().nodes
        return [Endpoint(HOST, node.port) for node in nodes if state_of(node) is ProcessState.RUNNING]

    def _target(self, brokers: list[Endpoint], timeout_ms: int) -> Target:
        servers = ",".join(map(str, brokers))
        return Target(bootstrap_servers=servers, timeout_ms=timeout_ms, settings=self.login)

    def _call(self, work: Callable[[Admin, list[Endpoint]], Awaitable[T]], timeout_ms: int = _TIMEOUT_MS) -> T:
        if not (brokers := self._brokers()):
            raise ClusterError("all nodes are down, paused or cut off: heal() first")

        async def connected() -> T:
            async with Admin(self._target(brokers, timeout_ms).config()) as admin:
                return await work(admin, brokers)

        try:
            return run_in_thread(connected)
        except (KafkaError, TimeoutError) as error:
            raise ClusterError(str(error)) from None
