"""The `Admin` calls for client quotas.

A quota entity is {"user": "alice"}, {"client-id": "app"}, both combined, or {"ip": "10.0.0.1"}. A name of None selects
the default quota. Limits use the names in `cluster.security.quotas`, such as producer_byte_rate.

Source: KIP-546.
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
    """The limits set for one entity. The module docstring describes both fields."""

    entity: Mapping[str, str | None]
    limits: Mapping[str, float]


class QuotaAdmin(AdminCalls):
    """Describes and changes client quotas."""

    async def describe_client_quotas(
        self,
        entity: Mapping[str, str | None] | None = None,
        *,
        kinds: Collection[str] = (),
        strict: bool = False,
        timeout_ms: int | None = None,
    ) -> list[ClientQuota]:
        """Return the quotas that match the filters. Raises KafkaError.

        `entity` selects quotas by entity name. `kinds` lists entity types, such as "user", that a quota must have,
        under any name. Without filters, all quotas match. With `strict`, quotas that have additional entity types are
        excluded: {"user": "alice"} then does not match the quotas of her client ids.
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
            response = await self._cluster.request(None, request, deadline)
            if response.error_code != ErrorCode.NONE:
                raise failure(response.error_code, "quotas", response.error_message)
            quotas = [
                ClientQuota(
                    entity={part.entity_type: part.entity_name for part in sorted(entry.entity, key=_entity_order)},
                    limits={value.key: value.value for value in sorted(entry.values, key=lambda value: value.key)},
                )
                for entry in response.entries or ()
            ]
            return sorted(quotas, key=lambda quota: [(kind, name or "") for kind, name in quota.entity.items()])

        return await self._cluster.retrying(attempt, deadline)

    async def alter_client_quotas(
        self,
        entity: Mapping[str, str | None],
        limits: Mapping[str, float | None],
        *,
        validate_only: bool = False,
        timeout_ms: int | None = None,
    ) -> None:
        """Set limits for an entity. A value of None removes the limit; unlisted limits are kept. Raises KafkaError."""
        deadline = self._cluster.deadline(timeout_ms)
        entry = AlterQuotaEntry(
            entity=[QuotaEntity(entity_type=kind, entity_name=name) for kind, name in entity.items()],
            ops=[QuotaOp(key=key, value=value or 0.0, remove=value is None) for key, value in limits.items()],
        )
        request = AlterClientQuotasRequest(entries=[entry], validate_only=validate_only)

        async def attempt() -> None:
            response = await self._call_controller(request, deadline)
            for item in response.entries:
                if item.error_code != ErrorCode.NONE:
                    raise failure(item.error_code, _subject(entity), item.error_message)

        await self._cluster.retrying(attempt, deadline)


def _entity_order(part: QuotaEntity) -> str:
    # Sort the user before the client id, as Kafka does.
    return {"user": "0", "client-id": "1"}.get(part.entity_type, part.entity_type)


def _subject(entity: Mapping[str, str | None]) -> str:
    return ", ".join(f"{kind} {'(default)' if name is None else name}" for kind, name in entity.items())
