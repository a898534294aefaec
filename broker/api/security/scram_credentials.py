"""DescribeUserScramCredentials (50) and AlterUserScramCredentials (51), version 0 (KIP-554).

A client sends the salted password. Only the keys derived from it are stored. They can verify a password, but are not
enough to log in.
"""

from collections import Counter
from operator import itemgetter
from typing import Final

from broker.metadata.commands import Controller, submit_and_wait
from broker.requests.registry import serves
from broker.requests.responses import HandlerResult, RequestContext
from broker.requests.turns import in_turns
from cluster.errors import ErrorCode
from cluster.metadata.commands import AlterScramCredentials, UserCredential
from cluster.metadata.results import CommandFailed, Outcome
from cluster.security.scram import ScramMechanism, credential
from cluster.tasks.steps import Steps, collect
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
    ) -> HandlerResult[DescribeUserScramCredentialsResponse]:
        """An empty list of names means all users."""
        credentials = self._controller.image.scram_credentials

        def infos(user: str) -> list[CredentialInfo]:
            found = ((mechanism, credentials.get((user, mechanism))) for mechanism in sorted(ScramMechanism))
            return [
                CredentialInfo(mechanism=mechanism, iterations=each.iterations) for mechanism, each in found if each
            ]

        def describe() -> Steps[DescribeUserScramCredentialsResponse]:
            counts = Counter(user.name for user in request.users or ())
            names = counts or sorted(set(map(itemgetter(0), credentials)))
            results = yield from collect(_describe_user(name, infos(name) or None, counts[name]) for name in names)
            return DescribeUserScramCredentialsResponse(results=results)

        return in_turns(describe())

    @serves(ALTER_USER_SCRAM_CREDENTIALS, "0")
    async def alter_credentials(
        self, request: AlterUserScramCredentialsRequest, context: RequestContext
    ) -> AlterUserScramCredentialsResponse:
        """Return one result for each user."""
        items: list[ScramCredentialDeletion | ScramCredentialUpsertion] = [*request.deletions, *request.upsertions]
        rejected = {item.name: outcome for item in items if (outcome := _rejection(item)) is not None}
        requested = tuple(_user_credential(item) for item in items if item.name not in rejected)
        decision = await submit_and_wait(self._controller, AlterScramCredentials(credentials=requested), _TIMEOUT_MS)
        if isinstance(decision, CommandFailed):
            failed = Outcome(error_code=decision.error_code, error_message=decision.message)
            outcomes = {item.user: failed for item in requested}
        else:
            outcomes = {item.user: outcome for item, outcome in zip(requested, decision.items, strict=True)}
        outcomes |= rejected
        return AlterUserScramCredentialsResponse(
            results=[
                AlterUserScramCredentialsResult(
                    user=name, error_code=outcomes[name].error_code, error_message=outcomes[name].error_message or None
                )
                for name in dict.fromkeys(item.name for item in items)
            ]
        )


def _describe_user(user: str, infos: list[CredentialInfo] | None, times: int) -> DescribeUserScramCredentialsResult:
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


def _rejection(item: ScramCredentialDeletion | ScramCredentialUpsertion) -> Outcome | None:
    """Return the errors that take precedence over those of the controller."""
    if not item.name:
        return Outcome(error_code=ErrorCode.UNACCEPTABLE_CREDENTIAL, error_message="the user name is empty")
    if item.mechanism not in frozenset(ScramMechanism):
        return Outcome(error_code=ErrorCode.UNSUPPORTED_SASL_MECHANISM, error_message="Unknown SCRAM mechanism")
    return None


def _user_credential(item: ScramCredentialDeletion | ScramCredentialUpsertion) -> UserCredential:
    mechanism = ScramMechanism(item.mechanism)
    stored = None
    if isinstance(item, ScramCredentialUpsertion):
        stored = credential(mechanism, bytes(item.salted_password), bytes(item.salt), item.iterations)
    return UserCredential(user=item.name, mechanism=mechanism, credential=stored)
