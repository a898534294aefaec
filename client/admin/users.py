"""Administration of users and their passwords, as SCRAM keeps them.

Owns the part of `Admin` that concerns them. A password is hashed here, with a salt of its own: no broker ever gets to
see it. Source: KIP-554.
"""

import secrets
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from typing import Final

from client.admin.calls import AdminCalls, error_or_none
from client.errors import failure
from cluster.errors import ErrorCode, KafkaError
from cluster.security.scram import ITERATIONS_MIN, ScramMechanism, salted_password
from cluster.wire.messages.scram import (
    AlterUserScramCredentialsRequest,
    DescribeUserScramCredentialsRequest,
    ScramCredentialDeletion,
    ScramCredentialUpsertion,
    UserName,
)

_SALT_BYTES: Final = 24


@dataclass(frozen=True, slots=True, kw_only=True)
class NewScramCredential:
    """A password to be set, in place of the one that there may be for the same mechanism."""

    user: str
    password: str = field(repr=False)
    mechanism: ScramMechanism = ScramMechanism.SCRAM_SHA_512
    #: How often it is hashed: from 4,096 to 16,384 times.
    iterations: int = ITERATIONS_MIN


@dataclass(frozen=True, slots=True, kw_only=True)
class ScramCredentialInfo:
    """What can be told of a password that is set."""

    mechanism: ScramMechanism
    iterations: int


class UserAdmin(AdminCalls):
    """The calls of `Admin` about users."""

    async def describe_user_scram_credentials(
        self, users: Collection[str] | None = None, *, timeout_ms: int | None = None
    ) -> dict[str, tuple[ScramCredentialInfo, ...] | KafkaError]:
        """By which mechanisms each user can log in; all users that have a password for None."""
        deadline = self._cluster.deadline(timeout_ms)
        names = None if users is None else [UserName(name=name) for name in dict.fromkeys(users)]
        request = DescribeUserScramCredentialsRequest(users=names)

        async def attempt() -> dict[str, tuple[ScramCredentialInfo, ...] | KafkaError]:
            response = await self._ask(None, request, deadline)
            if response.error_code != ErrorCode.NONE:
                raise failure(response.error_code, "users", response.error_message)
            return {
                answer.user: failure(answer.error_code, answer.user, answer.error_message)
                if answer.error_code != ErrorCode.NONE
                else tuple(
                    ScramCredentialInfo(mechanism=ScramMechanism(info.mechanism), iterations=info.iterations)
                    for info in sorted(answer.credential_infos, key=lambda info: info.mechanism)
                    if info.mechanism in frozenset(ScramMechanism)
                )
                for answer in response.results
            }

        # Nobody is not everybody, as the protocol has it.
        return await self._cluster.retrying(attempt, deadline) if names != [] else {}

    async def alter_user_scram_credentials(
        self,
        new: Sequence[NewScramCredential] = (),
        deleted: Collection[tuple[str, ScramMechanism]] = (),
        *,
        timeout_ms: int | None = None,
    ) -> dict[str, KafkaError | None]:
        """Set passwords, and delete those of (user, mechanism). For each user None, or why nothing of it was done."""
        deadline = self._cluster.deadline(timeout_ms)
        request = AlterUserScramCredentialsRequest(
            deletions=[ScramCredentialDeletion(name=user, mechanism=mechanism) for user, mechanism in deleted],
            upsertions=[_upsertion(each) for each in new],
        )

        async def attempt() -> dict[str, KafkaError | None]:
            response = await self._ask_controller(request, deadline)
            return {
                answer.user: error_or_none(answer.error_code, answer.user, answer.error_message)
                for answer in response.results
            }

        return await self._cluster.retrying(attempt, deadline)


def _upsertion(new: NewScramCredential) -> ScramCredentialUpsertion:
    salt = secrets.token_bytes(_SALT_BYTES)
    return ScramCredentialUpsertion(
        name=new.user,
        mechanism=new.mechanism,
        iterations=new.iterations,
        salt=salt,
        salted_password=salted_password(new.mechanism, new.password, salt, new.iterations),
    )
