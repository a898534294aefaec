"""UpdateFeatures (57), and the features that ApiVersions reports (KIP-584).

Versions 0-2. Version 1 adds the upgrade type and `validate_only` (KIP-778); version 2 has one result for all features.
Version 0 can only raise levels, because Kafka also ignores its downgrade flag. If one update is invalid, none is
applied.
"""

from dataclasses import replace
from enum import IntEnum
from typing import Final, NamedTuple

from broker.metadata.commands import Controller, submit_and_wait
from broker.requests.registry import serves
from broker.requests.responses import RequestContext
from cluster.errors import ErrorCode
from cluster.metadata.commands import UpdateFeature
from cluster.metadata.features import ADJUSTABLE_FEATURES
from cluster.metadata.image import BrokerImage, MetadataImage
from cluster.metadata.results import CommandFailed
from cluster.wire.messages.features import (
    UPDATE_FEATURES,
    FeatureUpdateKey,
    UpdatableFeatureResult,
    UpdateFeaturesRequest,
    UpdateFeaturesResponse,
)


class Feature(NamedTuple):
    """A feature as reported to clients. `lowest` and `highest` are the levels that this broker supports."""

    name: str
    lowest: int
    highest: int
    #: The finalized level; 0 for none.
    level: int


class UpgradeType(IntEnum):
    """The upgrade types, numbered as in the protocol."""

    UPGRADE = 1
    SAFE_DOWNGRADE = 2
    UNSAFE_DOWNGRADE = 3


#: The prefix of the error message. The first problem is appended to it.
_ALL_FAILED: Final = "The update failed for all features since the following feature had an error: "


def adjustable_features(image: MetadataImage) -> list[Feature]:
    return [
        Feature(name, each.level_min, each.level_max(), image.feature_level(name))
        for name, each in ADJUSTABLE_FEATURES.items()
    ]


class FeaturesApi:
    def __init__(self, *, controller: Controller) -> None:
        self._controller = controller

    @serves(UPDATE_FEATURES, "0-2")
    async def update_features(self, request: UpdateFeaturesRequest, context: RequestContext) -> UpdateFeaturesResponse:
        commands = []
        for update in request.feature_updates:
            problem = self._problem(update)
            if problem:
                text = f"Invalid update version {update.max_version_level} for feature {update.feature}. {problem}"
                return _failed(CommandFailed(error_code=ErrorCode.INVALID_UPDATE_VERSION, message=text))
            if not self._outdated_brokers(update.feature):
                command = UpdateFeature(
                    name=update.feature,
                    level=update.max_version_level,
                    downgrade=update.upgrade_type != UpgradeType.UPGRADE,
                    validate_only=request.validate_only,
                )
                commands.append(command)
        if len(commands) > 1 and not request.validate_only:
            # Validate all updates first, so that an invalid one prevents the others.
            commands[:0] = [replace(command, validate_only=True) for command in commands]
        for command in commands:
            result = await submit_and_wait(self._controller, command, request.timeout_ms)
            if isinstance(result, CommandFailed):
                return _failed(result)
        return UpdateFeaturesResponse(
            results=[UpdatableFeatureResult(feature=update.feature) for update in request.feature_updates]
            if context.api_version <= 1
            else ()
        )

    def _problem(self, update: FeatureUpdateKey) -> str:
        """Return why the update is invalid, as far as the broker can tell by itself; "" if it is not."""
        if update.upgrade_type not in UpgradeType.__members__.values():
            return "The controller does not support the given upgrade type."
        if update.max_version_level < 0:
            return "A feature version cannot be less than 0."
        adjustable = ADJUSTABLE_FEATURES.get(update.feature)
        if adjustable is None:
            return "The cluster does not support this feature."
        # While a broker is outdated the level is unset, and a tool may ask for that level along with others.
        is_unset = update.max_version_level == adjustable.level_unset
        return "" if is_unset else " ".join(map(_lacks_feature, self._outdated_brokers(update.feature)))

    def _outdated_brokers(self, feature: str) -> list[BrokerImage]:
        brokers, needed = self._controller.image.brokers, ADJUSTABLE_FEATURES[feature].since.level
        return [brokers[each] for each in sorted(brokers) if brokers[each].feature_level_max < needed]


def _lacks_feature(broker: BrokerImage) -> str:
    problem = f"Broker {broker.broker_id} does not support this feature."
    if not broker.fenced:
        return problem
    command = f"blumfeld cluster unregister {broker.broker_id}"
    return f"{problem} It is down: upgrade and start it, or remove it with `{command}`."


def _failed(failure: CommandFailed) -> UpdateFeaturesResponse:
    return UpdateFeaturesResponse(error_code=failure.error_code, error_message=_ALL_FAILED + failure.message)
