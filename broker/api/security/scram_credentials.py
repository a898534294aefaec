"""DescribeUserScramCredentials (50) and AlterUserScramCredentials (51), version 0 (KIP-554).

A client sends the salted password. Only the keys derived from it are stored. They can verify a password, but are not
enough to log in.
"""

from collections import Counter
from typing import Final

from broker.metadata.commands import Controller, decided
from broker.requests.registry import serves
from broker.requests.responses import RequestContext
from cluster.errors import ErrorCode
from cluster.metadata.commands import AlterScramCredentials, UserCredential
from cluster.metadata.results import CommandFailed, Outcome
from cluster.security.scram import ScramMechanism, credential
from cluster.wire.messages.scram import (
    ALTER_USER_SCRAM_CREDENTIALS,
    DESCRIBE_USER_SCRAM_CREDENTIALS,
    AlterUserScramCredentialsRequest,
    AlterUserScramCredentialsResponse,
    AlterUserScramCredentialsResult,
    CredentialInfo,
    DescribeUserScramCredentialsRequest,
    DescribeUserScramCredentialsResponse,
    DescribeUserScramCredentialsResult,
    ScramCredentialDeletion,
    ScramCredentialUpsertion,
)

#: The request has no timeout field.
_TIMEOUT_MS: Final = 30_000


class ScramCredentialsApi:
    def __init__(self, *, controller: Controller) -> None:
        self._controller = controller

    @serves(DESCRIBE_USER_SCRAM_CREDENTIALS, "0")
    def describe_credentials(
        self, request: DescribeUserScramCredentialsRequest, context: RequestContext
    ) -> DescribeUserScramCredentialsResponse:
        """An empty list of names means all users."""
        infos: dict[str, list[CredentialInfo]] = {}
        known = self._controller.image.scram_credentials
        for user, mechanism in sorted(known):
            info = CredentialInfo(mechanism=mechanism, iterations=known[user, mechanism].iterations)
            infos.setdefault(user, []).append(info)
        asked = Counter(user.name for user in request.users or ())
        results = [_described(name, infos.get(name), asked[name]) for name in asked or infos]
        return DescribeUserScramCredentialsResponse(results=results)

    @serves(ALTER_USER_SCRAM_CREDENTIALS, "0")
    async def alter_credentials(
        self, request: AlterUserScramCredentialsRequest, context: RequestContext
    ) -> AlterUserScramCredentialsResponse:
        """Return one result for each user."""
        items: list[ScramCredentialDeletion | ScramCredentialUpsertion] = [*request.deletions, *request.upsertions]
        unknown = {item.name for item in items if item.mechanism not in frozenset(ScramMechanism)}
        wanted = tuple(_wanted(item) for item in items if item.name not in unknown)
        decision = await decided(self._controller, AlterScramCredentials(credentials=wanted), _TIMEOUT_MS)
        if isinstance(decision, CommandFailed):
            failed = Outcome(error_code=decision.error_code, error_message=decision.message)
            outcomes = {item.user: failed for item in wanted}
        else:
            outcomes = {item.user: outcome for item, outcome in zip(wanted, decision.items, strict=True)}
        refused = Outcome(error_code=ErrorCode.UNSUPPORTED_SASL_MECHANISM, error_message="Unknown SCRAM mechanism")
        outcomes.update(dict.fromkeys(unknown, refused))
        return AlterUserScramCredentialsResponse(
            results=[
                AlterUserScramCredentialsResult(
                    user=name, error_code=outcomes[name].error_code, error_message=outcomes[name].error_message or None
                )
                for name in dict.fromkeys(item.name for item in items)
            ]
        )


def _described(user: str, infos: list[CredentialInfo] | None, times: int) -> DescribeUserScramCredentialsResult:
    """`times` is how often the request names this user."""
    if times > 1:
        return DescribeUserScramCredentialsResult(
            user=user,
            error_code=ErrorCode.DUPLICATE_RESOURCE,
            error_message=f"Cannot describe SCRAM credentials for the same user twice in a single request: {user}",
        )
    if infos is None:
        return DescribeUserScramCredentialsResult(
            user=user,
            error_code=ErrorCode.RESOURCE_NOT_FOUND,
            error_message=f"Attempt to describe a user credential that does not exist: {user}",
        )
    return DescribeUserScramCredentialsResult(user=user, credential_infos=infos)


def _wanted(item: ScramCredentialDeletion | ScramCredentialUpsertion) -> UserCredential:
    mechanism = ScramMechanism(item.mechanism)
    kept = None
    if isinstance(item, ScramCredentialUpsertion):
        kept = credential(mechanism, bytes(item.salted_password), bytes(item.salt), item.iterations)
    return UserCredential(user=item.name, mechanism=mechanism, credential=kept)
