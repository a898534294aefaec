"""Names who gets in although this node's file suggests otherwise: stored SCRAM users, and an open controller.

The users of a file are stored once, when the cluster is created. Nothing here changes a user, because the files of the
nodes differ during every rolling change.
"""

import logging
import shlex
from collections.abc import Mapping
from typing import Final

from broker.maintenance.notices import Notice
from broker.metadata.cluster_view import Images
from cluster.config.node import NodeConfig
from cluster.config.open_listeners import describe_open_controller
from cluster.diagnostics.printable import one_line
from cluster.seams import Clock
from cluster.security.initial_users import parse_user_entries
from cluster.security.scram import ScramCredential, ScramMechanism

log = logging.getLogger(__name__)

_CHECK_INTERVAL_MS: Final = 500
#: The controller salts an initial user with a UUID, and `blumfeld user create` takes a longer salt.
_INITIAL_SALT_BYTES: Final = 16

_Credentials = Mapping[tuple[str, ScramMechanism], ScramCredential]


class LoginNotices:
    def __init__(self, config: NodeConfig, clock: Clock) -> None:
        self._config = config
        self._clock = clock
        text = config.properties.string("blumfeld.first.users") or ""
        self._entries = {(each.name, each.mechanism): each for each in parse_user_entries(text)}
        enabled = [item for each in config.listeners if each.sasl for item in each.sasl.mechanisms.items()]
        self._mechanisms = {each for each in ScramMechanism if each.sasl_name in dict(enabled)}
        self._plain_users = {user for _, settings in enabled for user in settings.users}
        self.compares_users: Final = bool(text and self._mechanisms)
        self._of_users: list[Notice] = []

    def for_status(self) -> list[Notice]:
        name, node_id = self._config.unlisted_controller, self._config.node_id
        return [*([Notice(*describe_open_controller(name, node_id))] if name else []), *self._of_users]

    async def run(self, images: Images) -> None:
        """Compare the users at the start, and whenever the stored ones change."""
        compared: _Credentials | None = None
        while True:
            if images.image.cluster_id and images.image.scram_credentials is not compared:
                compared = images.image.scram_credentials
                await self.compare(compared)
            await self._clock.sleep_ms(_CHECK_INTERVAL_MS)

    async def compare(self, stored: _Credentials) -> None:
        """Log each user whose stored password is not the file's."""
        outdated, set_by_command = set(), set()
        for (user, mechanism), credential in stored.items():
            if mechanism in self._mechanisms and not await self._is_in_file(user, mechanism, credential):
                has_two_passwords = user in self._plain_users and (user, mechanism) in self._entries
                if len(credential.salt) == _INITIAL_SALT_BYTES or has_two_passwords:
                    outdated.add(user)
                else:
                    set_by_command.add(user)
        logged, self._of_users = set(self._of_users), [self._notice(user) for user in sorted(outdated)]
        for notice in self._of_users:
            if notice not in logged:
                log.warning("%s -> %s", one_line(notice.text), one_line(notice.cure))
        if names := ", ".join(sorted(set_by_command)):
            log.info("SCRAM passwords that were set by a command, and are not in this node's file: %s", one_line(names))
        if names := ", ".join(sorted({user for user, _ in self._entries.keys() - stored.keys()})):
            log.info("users of this node's file that need `blumfeld user create` for SCRAM: %s", one_line(names))

    async def _is_in_file(self, user: str, mechanism: ScramMechanism, stored: ScramCredential) -> bool:
        entry = self._entries.get((user, mechanism))
        if entry is None:
            return False
        # Let the loop run between two hashes.
        await self._clock.sleep_ms(0)
        return entry.hashed(stored.salt, stored.iterations) == stored

    def _notice(self, user: str) -> Notice:
        file, word = f"the file of node {self._config.node_id}", shlex.quote(user)
        if any((user, each) in self._entries for each in ScramMechanism):
            return Notice(
                f"user {user} authenticates by SCRAM with another password than {file} has",
                f"to store the present password, run: blumfeld user create {word}",
            )
        return Notice(
            f"user {user} is not in {file}, but can still authenticate by SCRAM",
            f"to keep the user, set its password with `blumfeld user create`. Or else run: blumfeld user delete {word}",
        )
