"""The registry asks the cluster for a right only if no recent login has shown it."""

import asyncio
import base64
from types import SimpleNamespace

import pytest

from cluster.security.acls import AclOperation
from node.registry.errors import RegistryError
from node.registry.logins import Logins
from tools.http.logins import REMEMBERED_MS

WRITE = AclOperation.WRITE


class KnownRights(Logins):
    def __init__(self, **topics_by_user):
        self.writable, self.login_count, self.now_ms = topics_by_user, 0, 0
        super().__init__(SimpleNamespace(clock=SimpleNamespace(now_ms=lambda: self.now_ms)), "_schemas")

    async def _authorized_operations(self, user, password, topics):
        self.login_count += 1
        return {name: (name in self.writable[user]) << WRITE for name in topics}

    def register(self, user, subject):
        asyncio.run(self.check(f"Basic {base64.b64encode(f'{user}:secret'.encode()).decode()}", WRITE, subject))


def test_one_login_of_an_administrator_serves_all_subjects_until_it_expires():
    logins = KnownRights(admin={"_schemas"})
    for number in range(5):
        logins.register("admin", f"topic-{number}-value")
    assert logins.login_count == 1
    logins.writable["admin"], logins.now_ms = set(), REMEMBERED_MS
    with pytest.raises(RegistryError, match="denied"):
        logins.register("admin", "topic-0-value")


def test_a_right_on_one_topic_serves_no_other_subject_or_user():
    logins = KnownRights(admin={"_schemas"}, ann={"orders"})
    logins.register("admin", "bills-value")
    logins.register("ann", "orders-value")
    for subject in ("bills-value", None):
        with pytest.raises(RegistryError, match="denied"):
            logins.register("ann", subject)
