"""The file of a test cluster: applies it, also after a reset, and has the credentials of its services."""

import secrets
from dataclasses import replace
from pathlib import Path

from cluster.config.values import ConfigError, did_you_mean
from cluster.security.acls import WILDCARD
from cluster.security.scram import ScramMechanism
from testkit.local.cluster import ClusterError, LocalCluster
from testkit.local.declared import apply_to_local
from testkit.local.secure_clients import PASSWORD_BYTES, USER
from testkit.temporary.users import Secret
from tools.declared.file import read_declaration
from tools.declared.model import Password
from tools.test_support.users import Grant


class DeclaredState:
    """Each service gets a random password, whatever the file says. The methods raise ClusterError."""

    def __init__(self, path: Path) -> None:
        try:
            declared = read_declaration(path)
        except ConfigError as error:
            raise ClusterError(str(error)) from None
        self.path = path
        self.services = declared.services.keys()
        # The administrator keeps the password that the cluster was started with.
        users = self.services - {WILDCARD, USER}
        self._passwords = {name: Secret(secrets.token_urlsafe(PASSWORD_BYTES)) for name in users}
        services = {
            name: replace(service, password=Password(source="") if name in users else None)
            for name, service in declared.services.items()
        }
        self._declared = replace(declared, services=services)

    def apply(self, cluster: LocalCluster) -> None:
        apply_to_local(cluster, self._declared, test_passwords=self._passwords)

    def grants(self) -> set[Grant]:
        acls = (acl for service in self._declared.services.values() for acl in service.acls)
        return {*acls, *((name, mechanism) for name in self._passwords for mechanism in ScramMechanism)}

    def password_of(self, name: str) -> str:
        if name not in self._passwords:
            raise ClusterError(f"{self.path} declares no service {name!r}{did_you_mean(name, self._passwords)}")
        return self._passwords[name]
