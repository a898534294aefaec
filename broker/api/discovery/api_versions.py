"""ApiVersions (18): which APIs and versions this broker serves.

Versions 0-5. Any other version gets a version 0 response with UNSUPPORTED_VERSION and the version range of this API, so
that a newer client can retry with a supported one (KIP-511). From version 3 on the client sends its software name, and
an invalid name is rejected. Producers choose their transaction protocol by the level of `transaction.version`
(KIP-890), using the features of the broker that reports the highest epoch. In version 5 a client may name the broker
that it expects, and any other broker sends it back to its bootstrap servers (KIP-1242).
"""

import re
from collections.abc import Iterable
from typing import Final

from broker.api.admin.features import adjustable_features
from broker.metadata.cluster_view import Images
from broker.requests.registry import VersionRange, served_apis, serves
from broker.requests.responses import Encoded, HandlerResult, RequestContext, encoded
from cluster.errors import ErrorCode
from cluster.metadata.image import MetadataImage
from cluster.metadata.releases import V0_15
from cluster.wire.messages.api_versions import (
    API_VERSIONS,
    OWN_SOFTWARE_NAME,
    ApiVersion,
    ApiVersionsRequest,
    ApiVersionsResponse,
    FinalizedFeatureKey,
    SupportedFeatureKey,
)

_SOFTWARE: Final = re.compile(r"[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?")
_FIRST_VERSION_WITH_SOFTWARE: Final = 3
#: Earlier versions omit supported features whose minimum level is 0 (KAFKA-17011).
_FIRST_VERSION_WITH_LEVEL_0: Final = 4


class ApiVersionsApi:
    """Lists the APIs in `others` and ApiVersions itself. Without `images`, no feature level has been set."""

    def __init__(self, others: Iterable[VersionRange], images: Images | None = None, broker_id: int = -1) -> None:
        self._broker_id = broker_id
        self._images = images
        #: The image that the cached responses were built from. They stay valid until a feature level changes.
        self._image = MetadataImage(offset=0) if images is None else images.image
        own_versions = [served.advertised for _, served in served_apis(ApiVersionsApi)]
        self._api_keys = [_api_version(item) for item in sorted([*others, *own_versions])]
        self._responses: dict[tuple[int, bool], Encoded] = {}
        unsupported = ApiVersionsResponse(
            error_code=ErrorCode.UNSUPPORTED_VERSION, api_keys=[_api_version(item) for item in own_versions]
        )
        self.unsupported_version = encoded(unsupported, 0)

    @serves(API_VERSIONS, "0-5")
    def api_versions(self, request: ApiVersionsRequest, context: RequestContext) -> HandlerResult[ApiVersionsResponse]:
        if context.login is not None and (refusal := context.login.on_api_versions()) is not None:
            return refusal
        version = context.api_version
        if version >= _FIRST_VERSION_WITH_SOFTWARE and not (
            _SOFTWARE.fullmatch(request.client_software_name) and _SOFTWARE.fullmatch(request.client_software_version)
        ):
            return encoded(ApiVersionsResponse(error_code=ErrorCode.INVALID_REQUEST), version)
        if context.software is not None:
            context.software.identify(request.client_software_name, request.client_software_version)
        if self._images is not None and self._images.image.features is not self._image.features:
            self._image = self._images.image
            self._responses.clear()
        if (request.cluster_id is None) != (request.node_id == -1):
            return encoded(ApiVersionsResponse(error_code=ErrorCode.INVALID_REQUEST), version)
        if request.cluster_id is not None and (request.cluster_id, request.node_id) != (
            self._image.cluster_id,
            self._broker_id,
        ):
            return encoded(ApiVersionsResponse(error_code=ErrorCode.REBOOTSTRAP_REQUIRED), version)
        acquires_parts = request.client_software_name == OWN_SOFTWARE_NAME and self._all_brokers_acquire_parts()
        key = version, acquires_parts
        if (response := self._responses.get(key)) is None:
            response = self._responses[key] = encoded(self._response(version, acquires_parts=acquires_parts), version)
        return response

    def _all_brokers_acquire_parts(self) -> bool:
        return self._images is not None and self._images.image.supports(V0_15.level)

    def _response(self, version: int, *, acquires_parts: bool) -> ApiVersionsResponse:
        features = adjustable_features(self._image)
        return ApiVersionsResponse(
            acquires_parts_of_batches=acquires_parts,
            api_keys=self._api_keys,
            finalized_features_epoch=self._image.offset,
            finalized_features=[
                FinalizedFeatureKey(name=each.name, max_version_level=each.level, min_version_level=each.level)
                for each in features
                if each.level > 0
            ],
            supported_features=[
                SupportedFeatureKey(name=each.name, min_version=each.lowest, max_version=each.highest)
                for each in features
                if each.lowest > 0 or version >= _FIRST_VERSION_WITH_LEVEL_0
            ],
        )


def _api_version(item: VersionRange) -> ApiVersion:
    return ApiVersion(api_key=item.api_key, min_version=item.min_version, max_version=item.max_version)
