"""Administration of quotas: how much of a cluster a client gets.

Owns the part of `Admin` that concerns them. Whom a quota holds for is written {"user": "alice"}, {"client-id": "app"},
both, or {"ip": "10.0.0.1"}; None in place of a name means all who have no quota of their own. Limits have the names of
`cluster.security.quotas`, such as producer_byte_rate. Source: KIP-546.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass

from client.admin.calls import AdminCalls
from client.errors import failure
from cluster.errors import ErrorCode
from cluster.security.quotas import QuotaMatch
from cluster.wire.messages.quotas import (
    AlterClientQuotasRequest,
    AlterQuotaEntry,
    DescribeClientQuotasRequest,
    QuotaComponent,
    QuotaEntity,
    QuotaOp,
)


@dataclass(frozen=True, slots=True, kw_only=True)
class ClientQuota:
    """The limits that are set for somebody; see this module for both."""

    entity: Mapping[str, str | None]
    limits: Mapping[str, float]


class QuotaAdmin(AdminCalls):
    """The calls of `Admin` about quotas."""

    async def describe_client_quotas(
        self,
        entity: Mapping[str, str | None] | None = None,
        *,
        kinds: Collection[str] = (),
        strict: bool = False,
        timeout_ms: int | None = None,
    ) -> list[ClientQuota]:
        """All quotas, or those that are about this entity, and about anybody of these `kinds`. Raises KafkaError.

        With `strict` they are about nothing else: {"user": "alice"} without her client ids.
        """
        deadline = self._cluster.deadline(timeout_ms)
        components = [
            QuotaComponent(
                entity_type=kind, match_type=QuotaMatch.DEFAULT if name is None else QuotaMatch.EXACT, match=name
            )
            for kind, name in (entity or {}).items()
        ]
        components += [QuotaComponent(entity_type=kind, match_type=QuotaMatch.ANY, match=None) for kind in kinds]
        request = DescribeClientQuotasRequest(components=components, strict=strict)

        async def attempt() -> list[ClientQuota]:
            response = await self._ask(None, request, deadline)
            if response.error_code != ErrorCode.NONE:
                raise failure(response.error_code, "quotas", response.error_message)
            found = [
                ClientQuota(
                    entity={part.entity_type: part.entity_name for part in sorted(entry.entity, key=_kind)},
                    limits={value.key: value.value for value in sorted(entry.values, key=lambda value: value.key)},
                )
                for entry in response.entries or ()
            ]
            return sorted(found, key=lambda quota: [(kind, name or "") for kind, name in quota.entity.items()])

        return await self._cluster.retrying(attempt, deadline)

    async def alter_client_quotas(
        self,
        entity: Mapping[str, str | None],
        limits: Mapping[str, float | None],
        *,
        validate_only: bool = False,
        timeout_ms: int | None = None,
    ) -> None:
        """Set limits for somebody, or take away those that are None; others stay as they are. Raises KafkaError."""
        deadline = self._cluster.deadline(timeout_ms)
        entry = AlterQuotaEntry(
            entity=[QuotaEntity(entity_type=kind, entity_name=name) for kind, name in entity.items()],
            ops=[QuotaOp(key=key, value=value or 0.0, remove=value is None) for key, value in limits.items()],
        )
        request = AlterClientQuotasRequest(entries=[entry], validate_only=validate_only)

        async def attempt() -> None:
            response = await self._ask_controller(request, deadline)
            for answer in response.entries:
                if answer.error_code != ErrorCode.NONE:
                    raise failure(answer.error_code, _subject(entity), answer.error_message)

        await self._cluster.retrying(attempt, deadline)


def _kind(part: QuotaEntity) -> str:
    # Kafka names users before their client ids.
    return {"user": "0", "client-id": "1"}.get(part.entity_type, part.entity_type)


def _subject(entity: Mapping[str, str | None]) -> str:
    return ", ".join(f"{kind} {'(default)' if name is None else name}" for kind, name in entity.items())
