"""The schema of UpdateFeatures, which changes the cluster's feature levels. Source: KIP-584, KIP-778."""

from __future__ import annotations

from cluster.wire.schema import Api, Array, Request, Response, Struct, field, int8, int16, int32

#: v1 upgrade_type and validate_only (KIP-778), v2 no per-feature results.
UPDATE_FEATURES = Api(57, "UpdateFeatures", versions="0-2", flexible="0+")


class UpdateFeaturesRequest(Request["UpdateFeaturesResponse"], api=UPDATE_FEATURES):
    timeout_ms: int32 = field("0+", default=60000)
    feature_updates: Array[FeatureUpdateKey] = field("0+")
    validate_only: bool = field("1+")


class FeatureUpdateKey(Struct):
    feature: str = field("0+")
    max_version_level: int16 = field("0+")
    allow_downgrade: bool = field("0")
    #: 1 upgrade, 2 safe downgrade, 3 unsafe downgrade.
    upgrade_type: int8 = field("1+", default=1)


class UpdateFeaturesResponse(Response, api=UPDATE_FEATURES):
    throttle_time_ms: int32 = field("0+")
    error_code: int16 = field("0+")
    error_message: str | None = field("0+", nullable="0+")
    results: Array[UpdatableFeatureResult] = field("0-1")


class UpdatableFeatureResult(Struct):
    feature: str = field("0+")
    error_code: int16 = field("0+")
    error_message: str | None = field("0+", nullable="0+")
