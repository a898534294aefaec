"""Choose the version of the rules that the active controller stamps on a command. No I/O.

Every controller that gets the log must know the rules of each command in it. Controllers announce their rules to each
other. The rules rise only when all have announced newer ones, and fall when a voter of the previous release returns.
"""

from collections.abc import Collection, Mapping
from typing import NamedTuple


class AgreedRules(NamedTuple):
    rules: int
    #: The controllers that are not known to support newer rules, sorted.
    limited_by: tuple[int, ...]


def agree_on_rules(announced: Mapping[int, int | None], voters: Collection[int], in_force: int) -> AgreedRules:
    """Return the newest rules that all controllers are known to support.

    `announced` has this controller, the voters and the other connected controllers; None is for one that was not heard.
    `in_force` are the rules of the last command, which every voter has to apply anyway.
    """
    limits = {}
    for controller_id, rules in sorted(announced.items()):
        if rules is None:
            limits[controller_id] = in_force
        elif controller_id not in voters:
            # Any process can connect, so only a voter lowers the rules.
            limits[controller_id] = max(rules, in_force)
        else:
            limits[controller_id] = rules
    lowest = min(limits.values())
    return AgreedRules(lowest, tuple(each for each, limit in limits.items() if limit == lowest))
