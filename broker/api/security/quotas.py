"""DescribeClientQuotas (48) and AlterClientQuotas (49), versions 0-1; v1 differs only in encoding (KIP-546)."""

from typing import Final

from broker.metadata.commands import Controller, submit_and_wait
from broker.requests.registry import serves
from broker.requests.responses import HandlerResult, RequestContext
from broker.requests.turns import in_turns
from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.commands import AlterClientQuotas, QuotaChange, QuotaChanges
from cluster.metadata.results import CommandFailed, Outcome
from cluster.security import quotas
from cluster.tasks.steps import Steps, collect, sort
from cluster.wire.messages.quotas import (
    ALTER_CLIENT_QUOTAS,
    DESCRIBE_CLIENT_QUOTAS,
    AlterClientQuotasRequest,
    AlterClientQuotasResponse,
    AlteredQuotaEntry,
    AlterQuotaEntry,
    DescribeClientQuotasRequest,
    DescribeClientQuotasResponse,
    QuotaComponent,
    QuotaEntity,
    QuotaEntry,
    QuotaValue,
)

_KINDS: Final = frozenset((quotas.USER, quotas.CLIENT_ID, quotas.IP))
#: The request has no timeout field.
_TIMEOUT_MS: Final = 30_000


class QuotasApi:
    def __init__(self, *, controller: Controller) -> None:
        self._controller = controller

    @serves(DESCRIBE_CLIENT_QUOTAS, "0-1")
    def describe_client_quotas(
        self, request: DescribeClientQuotasRequest, context: RequestContext
    ) -> HandlerResult[DescribeClientQuotasResponse]:
        """With `strict`, match only entities that have no components besides those in the filter."""
        try:
            requested = _parse_filter(request)
        except KafkaError as error:
            return DescribeClientQuotasResponse(error_code=error.code, error_message=error.message, entries=None)
        quotas = self._controller.image.client_quotas

        def describe() -> Steps[DescribeClientQuotasResponse]:
            found = yield from collect(
                entity
                if _matches(requested, entity) and (not request.strict or len(entity.parts) == len(requested))
                else None
                for entity in quotas
            )
            found = yield from sort(found, key=lambda entity: entity.parts)
            entries = yield from collect(
                QuotaEntry(
                    entity=_entity_to_wire(entity),
                    values=[QuotaValue(key=key, value=value) for key, value in sorted(quotas[entity].items())],
                )
                for entity in found
            )
            return DescribeClientQuotasResponse(entries=entries)

        return in_turns(describe())

    @serves(ALTER_CLIENT_QUOTAS, "0-1")
    async def alter_client_quotas(
        self, request: AlterClientQuotasRequest, context: RequestContext
    ) -> AlterClientQuotasResponse:
        command = AlterClientQuotas(
            entities=tuple(_changes(entry) for entry in request.entries), validate_only=request.validate_only
        )
        decision = await submit_and_wait(self._controller, command, _TIMEOUT_MS)
        if isinstance(decision, CommandFailed):
            failed = Outcome(error_code=decision.error_code, error_message=decision.message)
            outcomes = [failed] * len(request.entries)
        else:
            outcomes = list(decision.items)
        return AlterClientQuotasResponse(
            entries=[
                AlteredQuotaEntry(
                    error_code=outcome.error_code, error_message=outcome.error_message or None, entity=entry.entity
                )
                for entry, outcome in zip(request.entries, outcomes, strict=True)
            ]
        )


def _parse_filter(request: DescribeClientQuotasRequest) -> dict[str, QuotaComponent]:
    """Return the filter's components by entity type. Raises KafkaError for an invalid filter."""
    found: dict[str, QuotaComponent] = {}
    for component in request.components:
        kind = component.entity_type
        if kind not in _KINDS:
            code = ErrorCode.UNSUPPORTED_VERSION if kind else ErrorCode.INVALID_REQUEST
            raise KafkaError(code, f"unknown quota entity type {kind!r}")
        if component.match_type not in frozenset(quotas.QuotaMatch):
            raise KafkaError(ErrorCode.INVALID_REQUEST, f"unknown match type {component.match_type}")
        if kind in found:
            raise KafkaError(ErrorCode.INVALID_REQUEST, f"entity type {kind} is in the filter twice")
        if (component.match is None) is (component.match_type == quotas.QuotaMatch.EXACT):
            raise KafkaError(ErrorCode.INVALID_REQUEST, "an exact match needs a name; other match types take none")
        found[kind] = component
    if quotas.IP in found and len(found) > 1:
        raise KafkaError(ErrorCode.INVALID_REQUEST, "an ip filter cannot be combined with user or client-id")
    return found


def _matches(requested: dict[str, QuotaComponent], entity: quotas.QuotaEntity) -> bool:
    parts = {part.kind: part for part in entity.parts}
    for kind, component in requested.items():
        part = parts.get(kind)
        if part is None:
            return False
        if component.match_type == quotas.QuotaMatch.DEFAULT and not part.is_default:
            return False
        if component.match_type == quotas.QuotaMatch.EXACT and (part.is_default or part.name != component.match):
            return False
    return True


def _entity_to_wire(entity: quotas.QuotaEntity) -> list[QuotaEntity]:
    return [
        QuotaEntity(entity_type=part.kind, entity_name=None if part.is_default else part.name) for part in entity.parts
    ]


def _changes(entry: AlterQuotaEntry) -> QuotaChanges:
    parts = sorted(
        quotas.QuotaPart(kind=part.entity_type, name=part.entity_name or "", is_default=part.entity_name is None)
        for part in entry.entity
    )
    return QuotaChanges(
        entity=quotas.QuotaEntity(parts=tuple(parts)),
        changes=tuple(QuotaChange(key=op.key, value=None if op.remove else op.value) for op in entry.ops),
    )
