"""The `Admin` calls for cluster-wide feature levels. Source: KIP-584, KIP-778."""

from collections.abc import Mapping
from dataclasses import dataclass

from client import VERSION
from client.admin.calls import AdminCalls
from client.errors import failure
from cluster.errors import ErrorCode
from cluster.wire.messages.api_versions import OWN_SOFTWARE_NAME, ApiVersionsRequest
from cluster.wire.messages.features import FeatureUpdateKey, UpdateFeaturesRequest

#: The protocol's upgrade types.
_UPGRADE = 1
_SAFE_DOWNGRADE = 2


@dataclass(frozen=True, slots=True, kw_only=True)
class FeatureDescription:
    """A cluster feature. `lowest` and `highest` are the levels supported by the broker that responded."""

    name: str
    #: The finalized level, or 0 if the feature is disabled.
    level: int
    lowest: int
    highest: int


class FeatureAdmin(AdminCalls):
    """Describes and updates feature levels."""

    async def describe_features(self, *, timeout_ms: int | None = None) -> list[FeatureDescription]:
        """Return all supported features, sorted by name. Raises KafkaError."""
        deadline = self._cluster.deadline(timeout_ms)

        async def attempt() -> list[FeatureDescription]:
            request = ApiVersionsRequest(client_software_name=OWN_SOFTWARE_NAME, client_software_version=VERSION)
            response = await self._cluster.request(None, request, deadline)
            levels = {feature.name: feature.max_version_level for feature in response.finalized_features}
            return [
                FeatureDescription(
                    name=feature.name,
                    level=levels.get(feature.name, 0),
                    lowest=feature.min_version,
                    highest=feature.max_version,
                )
                for feature in sorted(response.supported_features, key=lambda feature: feature.name)
            ]

        return await self._cluster.retrying(attempt, deadline)

    async def update_features(
        self,
        levels: Mapping[str, int],
        *,
        downgrade: bool = False,
        validate_only: bool = False,
        timeout_ms: int | None = None,
    ) -> None:
        """Update feature levels atomically. Raises KafkaError.

        Set `downgrade` to lower the levels instead of raising them. With `validate_only`, nothing is changed.
        """
        deadline = self._cluster.deadline(timeout_ms)
        kind = _SAFE_DOWNGRADE if downgrade else _UPGRADE

        async def attempt() -> None:
            request = UpdateFeaturesRequest(
                timeout_ms=self._cluster.broker_timeout_ms(deadline),
                feature_updates=[
                    FeatureUpdateKey(feature=name, max_version_level=level, upgrade_type=kind)
                    for name, level in levels.items()
                ],
                validate_only=validate_only,
            )
            response = await self._call_controller(request, deadline)
            if response.error_code != ErrorCode.NONE:
                raise failure(response.error_code, ", ".join(levels), response.error_message)
            for result in response.results:
                if result.error_code != ErrorCode.NONE:
                    raise failure(result.error_code, result.feature, result.error_message)

        await self._cluster.retrying(attempt, deadline)
