"""Advertises the share group APIs, and builds their handlers only when a share group is first used."""

from collections.abc import Callable
from functools import cached_property
from typing import TYPE_CHECKING, Any, Final

from broker.coordinator.effects import Waiter
from broker.maintenance.notices import Notice
from broker.requests.registry import Route, VersionRange
from broker.requests.responses import HandlerResult, RequestContext
from cluster.metadata.image import MetadataImage
from cluster.metadata.topic_names import SHARE_GROUP_STATE
from cluster.wire.messages import share_fetch, share_groups, share_state
from cluster.wire.schema import Api, Request

if TYPE_CHECKING:
    from broker.api.share.setup import ShareGroups

#: Each is served in all versions of its schema.
SHARE_APIS: Final = (
    share_groups.SHARE_GROUP_HEARTBEAT,
    share_groups.SHARE_GROUP_DESCRIBE,
    share_groups.DESCRIBE_SHARE_GROUP_OFFSETS,
    share_groups.ALTER_SHARE_GROUP_OFFSETS,
    share_groups.DELETE_SHARE_GROUP_OFFSETS,
    share_fetch.SHARE_FETCH,
    share_fetch.SHARE_ACKNOWLEDGE,
    share_state.INITIALIZE_SHARE_GROUP_STATE,
    share_state.READ_SHARE_GROUP_STATE,
    share_state.WRITE_SHARE_GROUP_STATE,
    share_state.DELETE_SHARE_GROUP_STATE,
    share_state.READ_SHARE_GROUP_STATE_SUMMARY,
)


class LazyShareGroups:
    """`build` imports and creates the handlers. It is called at most once."""

    def __init__(self, build: Callable[[], "ShareGroups"]) -> None:
        self._build = build
        #: Whether the topic has ever existed.
        self._has_state_topic = False
        self.client_routes: Final = [self._route(api) for api in SHARE_APIS]
        self.broker_route: Final = self._route(share_state.DESCRIBE_SHARE_PARTITIONS)

    @cached_property
    def _share_groups(self) -> "ShareGroups":
        return self._build()

    def _route(self, api: Api) -> Route:
        advertised = VersionRange(api.key, api.versions[0], api.versions[-1])
        return Route(api, api.request, api.versions, advertised, self._handle, None)

    def _handle(self, request: Request[Any], context: RequestContext) -> HandlerResult[Any]:
        return self._share_groups.apis[request.api.key].handle(request, context)

    def delete_group(self, group_id: str, waiter: Waiter) -> None:
        self._share_groups.delete_group(group_id, waiter)

    def on_image(self, image: MetadataImage) -> None:
        """Pass `image` to the share coordinator, if its topic exists. The replicas must have applied it already."""
        if SHARE_GROUP_STATE in image.topic_ids or self._has_state_topic:
            self._has_state_topic = True
            self._share_groups.coordinator.on_image(image)

    def find_leaderships(self) -> None:
        if self._has_state_topic:
            self._share_groups.coordinator.find_leaderships()

    def load_failures(self) -> list[str]:
        return self._share_groups.coordinator.load_failures() if self._has_state_topic else []

    def notices(self) -> list[Notice]:
        return self._share_groups.notices() if self._has_state_topic else []
