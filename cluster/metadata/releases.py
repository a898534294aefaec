"""The releases that changed what nodes must agree on, with one step for each release.

The nodes of a cluster may run this release and the previous one. A broker starts a new behaviour only when
`image.supports(RELEASE.level)`, and a controller decides in a new way only when `stamp.rules >= RELEASE.rules`.
The broker's check goes once `OLDEST_PEER` has reached that step. The controller's check stays for ever, because the
commands of a stored journal are decided again at each start.

Journals store both numbers, so a released number never changes. No release had a number that is missing here.
"""

from typing import Final, NamedTuple


class Release(NamedTuple):
    """The first release with a broker level and a version of the controllers' rules."""

    name: str
    #: The `feature_level_max` with which the brokers of the release register.
    level: int
    #: The version of the rules by which the controllers of the release decide commands; see `Stamp.rules`.
    rules: int


#: The first of the two releases that were named 0.1.0.
V0_1_FIRST: Final = Release("0.1.0", level=1, rules=0)
#: Kafka's validation and error codes, `transaction.version`, users, ACLs and quotas.
V0_1: Final = Release("0.1.0", level=4, rules=3)
#: Batches of up to 100 MiB, keys between brokers, share and Streams groups, reports of logs for unclean elections,
#: automatic balancing, changes of the voters, and restores.
V0_3: Final = Release("0.3.0", level=7, rules=5)
#: The retry delay of share groups.
V0_4: Final = Release("0.4.0", level=8, rules=6)
#: Mirrored topics. Reports of logs include the high watermark, and the last known leader is elected only after its log
#: was compared with the others.
V0_5: Final = Release("0.5.0", level=9, rules=7)
#: Tiered storage, the catalog, a mirror's state apart from the topic's configs, and replicas spread over machines.
V0_6: Final = Release("0.6.0", level=10, rules=8)
#: Brokers exchange their wall times. An election after a crash waits for all last eligible replicas, and compares the
#: logs of brokers that are shutting down. Restore points, pages of manifests, and the features and keys of Kafka 4.4.
V0_7: Final = Release("0.7.0", level=13, rules=11)
#: Controllers announce their rules. No reassignment gives up a complete replica for one that is out of sync.
#: Brokers exchange their settings, and only leaders apply retention.
#: An automatic unclean election waits for missing replicas. A full disk is a state of its broker.
#: A preferred election can name the successor.
V0_8: Final = Release("0.8.0", level=14, rules=12)
#: Brokers set deleted segments aside, and exchange what clients have erased. The rules stay, so a cluster can go back.
V0_9: Final = Release("0.9.0", level=15, rules=12)
#: A broker registers its setup: no partition waits for an ephemeral directory, and defaults follow the brokers' files.
#: New partitions avoid drained brokers, and a committed offset has its topic's id.
V0_10: Final = Release("0.10.0", level=16, rules=13)
#: Only new settings. The rules stay, so a cluster can go back.
V0_11: Final = Release("0.11.0", level=17, rules=13)
#: Only a new setting. The rules stay, so a cluster can go back.
V0_14: Final = Release("0.14.0", level=18, rules=13)
#: Only new settings. The rules stay, so a cluster can go back.
V0_15: Final = Release("0.15.0", level=19, rules=13)

#: In ascending order of both numbers.
RELEASES: Final = (V0_1_FIRST, V0_1, V0_3, V0_4, V0_5, V0_6, V0_7, V0_8, V0_9, V0_10, V0_11, V0_14, V0_15)
CURRENT: Final = RELEASES[-1]
#: The step of the previous release. Stored data of every release is readable, but no older node may run in the cluster.
OLDEST_PEER: Final = V0_14


def release_of_level(level: int) -> Release:
    """Return the newest release whose behaviour a broker with this `feature_level_max` supports."""
    return next((each for each in reversed(RELEASES) if each.level <= level), V0_1_FIRST)


def release_name(level: int) -> str:
    """Name the release of a broker with this `feature_level_max`, as far as that is known."""
    if level < OLDEST_PEER.level:
        return f"a release before {OLDEST_PEER.name}"
    return f"a release after {CURRENT.name}" if level > CURRENT.level else release_of_level(level).name


def why_unsupported(node: str) -> str:
    """Return the message that refuses a node of a release before `OLDEST_PEER`."""
    return (
        f"{node} runs a release before {OLDEST_PEER.name}, and cannot be in one cluster with this release -> upgrade "
        "release by release, or stop all nodes before you start the first one with this release"
    )


def is_known_under(rules: int, release: Release) -> bool:
    """Return whether every controller that may decide by `rules` knows what `release` has added."""
    return rules >= release.rules and all(each.level >= release.level for each in RELEASES if each.rules >= rules)
