"""The `Admin` calls for SCRAM credentials.

The client salts and hashes each password, so brokers never receive it. Source: KIP-554.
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
    """A password to set. It replaces the user's existing password for the same mechanism."""

    user: str
    password: str = field(repr=False)
    mechanism: ScramMechanism = ScramMechanism.SCRAM_SHA_512
    #: Number of hash iterations, from 4,096 to 16,384.
    iterations: int = ITERATIONS_MIN


@dataclass(frozen=True, slots=True, kw_only=True)
class ScramCredentialInfo:
    """The public parameters of a stored credential."""

    mechanism: ScramMechanism
    iterations: int


class UserAdmin(AdminCalls):
    """Describes and changes SCRAM credentials."""

    async def describe_user_scram_credentials(
        self, users: Collection[str] | None = None, *, timeout_ms: int | None = None
    ) -> dict[str, tuple[ScramCredentialInfo, ...] | KafkaError]:
        """Return the SCRAM mechanisms configured for each of `users` (default: all users with a credential)."""
        deadline = self._cluster.deadline(timeout_ms)
        # Both null and an empty list mean all users, but Apache Kafka sends no response when it denies null.
        names = [] if users is None else [UserName(name=name) for name in dict.fromkeys(users)]
        request = DescribeUserScramCredentialsRequest(users=names)

        async def attempt() -> dict[str, tuple[ScramCredentialInfo, ...] | KafkaError]:
            response = await self._cluster.request(None, request, deadline)
            if response.error_code != ErrorCode.NONE:
                raise failure(response.error_code, "users", response.error_message)
            return {
                item.user: failure(item.error_code, item.user, item.error_message)
                if item.error_code != ErrorCode.NONE
                else tuple(
                    ScramCredentialInfo(mechanism=ScramMechanism(info.mechanism), iterations=info.iterations)
                    for info in sorted(item.credential_infos, key=lambda info: info.mechanism)
                    if info.mechanism in frozenset(ScramMechanism)
                )
                for item in response.results
            }

        return await self._cluster.retrying(attempt, deadline) if names or users is None else {}

    async def alter_user_scram_credentials(
        self,
        new: Sequence[NewScramCredential] = (),
        deleted: Collection[tuple[str, ScramMechanism]] = (),
        *,
        timeout_ms: int | None = None,
    ) -> dict[str, KafkaError | None]:
        """Set the `new` passwords and delete the (user, mechanism) pairs in `deleted`.

        Return None for each user that was changed. If a user has an error, none of that user's changes were applied.
        """
        deadline = self._cluster.deadline(timeout_ms)
        request = AlterUserScramCredentialsRequest(
            deletions=[ScramCredentialDeletion(name=user, mechanism=mechanism) for user, mechanism in deleted],
            upsertions=[_upsertion(each) for each in new],
        )

        async def attempt() -> dict[str, KafkaError | None]:
            response = await self._call_controller(request, deadline)
            return {
                item.user: error_or_none(item.error_code, item.user, item.error_message) for item in response.results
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
