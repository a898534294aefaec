"""Update feature levels. A level is raised only if every broker supports it (KIP-584). No I/O.

`blumfeld.version` and `kraft.version` are never lowered, because a lower level may not understand data written at a
higher one. The others can be lowered, as in Kafka: open transactions continue with the protocol that they started with,
and groups of a disabled type keep their state.
"""

from cluster.errors import ErrorCode
from cluster.metadata.commands import UpdateFeature
from cluster.metadata.features import ADJUSTABLE_FEATURES, AdjustableFeature
from cluster.metadata.records import FeatureLevelRecord
from controller.decision import Context, Decision, reject, with_cause

BLUMFELD_VERSION = "blumfeld.version"
#: The highest level of `blumfeld.version` that this software knows.
LEVEL_MAX = 1


def supported_by_software(level: int) -> bool:
    return 1 <= level <= LEVEL_MAX


def decide_update_feature(context: Context, command: UpdateFeature) -> Decision:
    """Set the level of a feature. Setting the current level has no effect."""
    feature = ADJUSTABLE_FEATURES.get(command.name)
    if feature is not None and context.stamp.rules >= feature.since.rules:
        return _decide_adjustable(context, command, feature)
    image = context.image
    if command.name != BLUMFELD_VERSION:
        return reject(ErrorCode.INVALID_REQUEST, f"there is no feature {command.name!r}")
    current = image.features.get(command.name, 0)
    if command.level == current:
        return Decision()
    if command.level < current:
        return reject(ErrorCode.FEATURE_UPDATE_FAILED, f"{command.name} is at level {current} and cannot be lowered")
    outdated_brokers = [
        broker_id for broker_id in sorted(image.brokers) if image.brokers[broker_id].feature_level_max < command.level
    ]
    if outdated_brokers or not supported_by_software(command.level):
        unsupported_by = "the controller" if not outdated_brokers else "broker " + ", ".join(map(str, outdated_brokers))
        return reject(
            ErrorCode.FEATURE_UPDATE_FAILED,
            f"{command.name} level {command.level} is not supported by {unsupported_by}",
        )
    record = FeatureLevelRecord(name=command.name, level=command.level)
    return Decision(records=(with_cause(record, "an operator raised the feature level"),))


def _decide_adjustable(context: Context, command: UpdateFeature, feature: AdjustableFeature) -> Decision:
    """Raise or lower a feature. Brokers need no check: these rules apply only if all of them support it."""
    current = context.image.feature_level(command.name)
    level_max, problem = feature.level_max(context.stamp.rules), ""
    if not feature.level_min <= command.level <= level_max:
        problem = f"The controllers only support versions {feature.level_min}-{level_max}."
    elif command.level < current and not feature.can_be_lowered:
        problem = f"The current level is {current}, and it cannot be lowered."
    elif command.level < current and not command.downgrade:
        problem = f"The current level is {current}; lowering it needs a safe or unsafe downgrade type."
    elif command.level > current and command.downgrade:
        problem = f"The current level is {current}, so this is not a downgrade."
    if problem:
        return reject(
            ErrorCode.INVALID_UPDATE_VERSION,
            f"Invalid update version {command.level} for feature {command.name}. {problem}",
        )
    if command.validate_only or command.level == current:
        return Decision()
    record = FeatureLevelRecord(name=command.name, level=command.level)
    verb = "lowered" if command.downgrade else "raised"
    return Decision(records=(with_cause(record, f"an operator {verb} the feature level"),))
