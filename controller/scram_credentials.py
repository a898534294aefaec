"""Set and delete SCRAM credentials. No I/O. Source: KIP-554."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from cluster.errors import ErrorCode
from cluster.metadata.commands import AlterScramCredentials, UserCredential
from cluster.metadata.image import MetadataImage
from cluster.metadata.records import ScramCredentialRecord
from cluster.metadata.results import Outcome, Outcomes
from cluster.security.scram import ITERATIONS_MAX, ITERATIONS_MIN
from controller.decision import Context, Decision, with_cause

_NAME_CHARS_MAX: Final = 1000
_BYTES_MAX: Final = 1000


def decide_alter_scram_credentials(context: Context, command: AlterScramCredentials) -> Decision:
    """Decide each item independently. If a user appears more than once, all of that user's items fail."""
    counts = Counter(item.user for item in command.credentials)
    outcomes = [_outcome(context.image, item, counts) for item in command.credentials]
    accepted = [item for item, outcome in zip(command.credentials, outcomes, strict=True) if not outcome.error_code]
    return Decision(
        result=Outcomes(items=tuple(outcomes)),
        records=tuple(
            with_cause(record, f"an operator {'removed' if record.credential is None else 'set'} the credential")
            for record in credential_records(accepted)
        ),
    )


def credential_records(credentials: Sequence[UserCredential]) -> Iterator[ScramCredentialRecord]:
    for item in credentials:
        yield ScramCredentialRecord(user=item.user, mechanism=item.mechanism, credential=item.credential)


def _outcome(image: MetadataImage, item: UserCredential, counts: Mapping[str, int]) -> Outcome:
    if counts[item.user] > 1:
        return Outcome(
            error_code=ErrorCode.DUPLICATE_RESOURCE,
            error_message="A user credential cannot be altered twice in the same request",
        )
    if not item.user or len(item.user) > _NAME_CHARS_MAX:
        return _unacceptable(f"a user name must have 1 to {_NAME_CHARS_MAX} characters, not {len(item.user)}")
    if item.credential is None:
        if (item.user, item.mechanism) not in image.scram_credentials:
            return Outcome(
                error_code=ErrorCode.RESOURCE_NOT_FOUND,
                error_message="Attempt to delete a user credential that does not exist",
            )
        return Outcome()
    if not ITERATIONS_MIN <= item.credential.iterations <= ITERATIONS_MAX:
        few_or_many = "few" if item.credential.iterations < ITERATIONS_MIN else "many"
        return _unacceptable(f"Too {few_or_many} iterations: {ITERATIONS_MIN} to {ITERATIONS_MAX} are allowed")
    if not 0 < len(item.credential.salt) <= _BYTES_MAX:
        return _unacceptable(f"the salt must have 1 to {_BYTES_MAX} bytes")
    return Outcome()


def _unacceptable(message: str) -> Outcome:
    return Outcome(error_code=ErrorCode.UNACCEPTABLE_CREDENTIAL, error_message=message)
