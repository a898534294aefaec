"""Administration of features: which of a cluster's abilities its brokers use together.

Owns the part of `Admin` that concerns their levels. Source: KIP-584, KIP-778.
"""

from collections.abc import Mapping
from dataclasses import dataclass

from client import VERSION
from client.admin.calls import AdminCalls
from client.errors import failure
from cluster.errors import ErrorCode
from cluster.wire.messages.api_versions import ApiVersionsRequest
from cluster.wire.messages.features import FeatureUpdateKey, UpdateFeaturesRequest

#: The kinds of changes, as the protocol numbers them.
_UPGRADE = 1
_SAFE_DOWNGRADE = 2


@dataclass(frozen=True, slots=True, kw_only=True)
class FeatureDescription:
    """A feature of the cluster. `lowest` and `highest` are what the broker that was asked supports."""

    name: str
    #: The one that holds; 0 where the feature is not used.
    level: int
    lowest: int
    highest: int


class FeatureAdmin(AdminCalls):
    """The calls of `Admin` about features."""

    async def describe_features(self, *, timeout_ms: int | None = None) -> list[FeatureDescription]:
        """All features that the cluster supports, by name. Raises KafkaError."""
        deadline = self._cluster.deadline(timeout_ms)

        async def attempt() -> list[FeatureDescription]:
            request = ApiVersionsRequest(client_software_name="blumfeld-python", client_software_version=VERSION)
            response = await self._ask(None, request, deadline)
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
        """Bring features to other levels, all of them or none. Raises KafkaError.

        Levels rise, or fall with `downgrade`. Nothing is changed with `validate_only`.
        """
        deadline = self._cluster.deadline(timeout_ms)
        kind = _SAFE_DOWNGRADE if downgrade else _UPGRADE

        async def attempt() -> None:
            request = UpdateFeaturesRequest(
                timeout_ms=self._broker_timeout_ms(deadline),
                feature_updates=[
                    FeatureUpdateKey(feature=name, max_version_level=level, upgrade_type=kind)
                    for name, level in levels.items()
                ],
                validate_only=validate_only,
            )
            response = await self._ask_controller(request, deadline)
            if response.error_code != ErrorCode.NONE:
                raise failure(response.error_code, ", ".join(levels), response.error_message)
            for result in response.results:
                if result.error_code != ErrorCode.NONE:
                    raise failure(result.error_code, result.feature, result.error_message)

        await self._cluster.retrying(attempt, deadline)
