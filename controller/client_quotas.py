"""Set and remove client quotas. No I/O. Source: KIP-546, KIP-599, KIP-612."""

import math
from collections.abc import Mapping
from typing import Final

from cluster.errors import ErrorCode
from cluster.metadata.commands import AlterClientQuotas, QuotaChanges
from cluster.metadata.records import CausedRecord, ClientQuotaRecord
from cluster.metadata.results import Outcome, Outcomes
from cluster.security.quotas import (
    CLIENT_ID,
    CONNECTION_CREATION_RATE,
    CONSUMER_BYTE_RATE,
    CONTROLLER_MUTATION_RATE,
    IP,
    PRODUCER_BYTE_RATE,
    REQUEST_PERCENTAGE,
    USER,
    QuotaEntity,
    is_address,
)
from controller.decision import Context, Decision, with_cause

_NAME_CHARS_MAX: Final = 1000
_CLIENT_KEYS: Final = frozenset((PRODUCER_BYTE_RATE, CONSUMER_BYTE_RATE, REQUEST_PERCENTAGE, CONTROLLER_MUTATION_RATE))
#: The valid quota keys for each combination of entity types.
_KEYS: Final[Mapping[tuple[str, ...], frozenset[str]]] = {
    (USER,): _CLIENT_KEYS,
    (CLIENT_ID,): _CLIENT_KEYS,
    (CLIENT_ID, USER): _CLIENT_KEYS,
    (IP,): frozenset((CONNECTION_CREATION_RATE,)),
}
#: Keys whose values must be integers.
_INTEGER_KEYS: Final = frozenset((PRODUCER_BYTE_RATE, CONSUMER_BYTE_RATE, CONNECTION_CREATION_RATE))


def decide_alter_client_quotas(context: Context, command: AlterClientQuotas) -> Decision:
    """Apply the changes of each entity atomically. Entities succeed or fail independently."""
    outcomes: list[Outcome] = []
    records: list[CausedRecord] = []
    seen: set[QuotaEntity] = set()
    for item in command.entities:
        problem = "duplicate entity in the request" if item.entity in seen else _validation_error(item)
        seen.add(item.entity)
        if problem:
            outcomes.append(Outcome(error_code=ErrorCode.INVALID_REQUEST, error_message=problem))
            continue
        outcomes.append(Outcome())
        current = context.image.client_quotas.get(item.entity, {})
        records += [
            with_cause(
                ClientQuotaRecord(entity=item.entity, key=change.key, value=change.value),
                "an operator changed the quota",
            )
            for change in item.changes
            if current.get(change.key) != change.value
        ]
    return Decision(result=Outcomes(items=tuple(outcomes)), records=() if command.validate_only else tuple(records))


def _validation_error(item: QuotaChanges) -> str:
    """Return why an entity's changes are invalid, or an empty string if they are valid."""
    parts = item.entity.parts
    if not parts:
        return "Invalid empty client quota entity"
    allowed = _KEYS.get(tuple(part.kind for part in parts))
    if allowed is None:
        kinds = ", ".join(part.kind[:_NAME_CHARS_MAX] for part in parts)
        return f"invalid quota entity types {kinds}: use user, client-id, both together, or ip"
    for part in parts:
        if not part.is_default and not 0 < len(part.name) <= _NAME_CHARS_MAX:
            return f"Empty {part.kind} not supported" if not part.name else f"the {part.kind} name is too long"
        if part.kind == IP and not part.is_default and not is_address(part.name):
            return f"{part.name} is not a valid IP address"
    keys = [change.key for change in item.changes]
    for change in item.changes:
        if keys.count(change.key) > 1:
            return f"Duplicate quota key {change.key[:_NAME_CHARS_MAX]}"
        if change.value is None:
            continue
        if change.key not in allowed:
            key = change.key[:_NAME_CHARS_MAX]
            return f"Invalid configuration key {key}: valid keys are {', '.join(sorted(allowed))}"
        if not math.isfinite(change.value) or (change.key in _INTEGER_KEYS and change.value != int(change.value)):
            return f"Configuration {change.key} must be a {'whole ' if change.key in _INTEGER_KEYS else ''}number"
        # Differs from Kafka, where a client with a zero quota is throttled forever without an explanation.
        if change.value < 0 or (change.value == 0 and change.key != CONNECTION_CREATION_RATE):
            return f"{change.key} must be greater than 0: to block a client, use an ACL"
    return ""
