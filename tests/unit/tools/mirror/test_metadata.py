"""Which topics a mirror follows, and which configs their copies get."""

import pytest

from cluster.config.keys import TOPIC_KEYS
from cluster.ids import format_uuid
from cluster.metadata.mirroring import MIRROR_SOURCE, MIRROR_SWITCH, MirrorSource
from tests.unit.broker.api.rig import cluster_image, partition_image, topic_id
from tools.copying.patterns import Patterns
from tools.mirror.configs import SourceConfig
from tools.mirror.options import MirrorOptions
from tools.mirror.topics import plan_topics


def image(*names, **settings):
    return cluster_image({name: [partition_image()] for name in names}, **settings)


def test_a_copy_follows_only_the_topic_that_it_began_with():
    source = image("new", "copy", "done", "anew", "own", "foreign", "tmp.1")

    def origin(name, cluster_id=source.cluster_id):
        return {MIRROR_SOURCE: MirrorSource(cluster_id, format_uuid(topic_id(name)), "old:1").encode()}

    configs = {"copy": origin("copy"), "done": origin("done") | {MIRROR_SWITCH: "1:0"}, "anew": origin("earlier")}
    configs |= {"foreign": origin("foreign", "other"), "gone": origin("gone")}
    options = MirrorOptions(servers="old:2", topics=Patterns(excluded=("tmp.*",)))
    plan = plan_topics(source, image("own", *configs, mirrors=configs), options)
    assert ([each.name for each in plan.missing], [each.name for each, _ in plan.mirrored]) == (["new"], ["copy"])
    assert (list(plan.switched), plan.taken, set(plan.problems)) == (["done"], {"own", "foreign"}, {"anew", "gone"})


@pytest.mark.parametrize("key", [name for name, key in TOPIC_KEYS.items() if key.broker_key and not key.inert])
def test_an_inherited_value_that_differs_is_set_or_named(key):
    values = ("true", "false") if key.endswith(".enable") else ("1", "2")
    for theirs, ours in (values, values[::-1]):
        config = SourceConfig({}, {key: theirs}, {key: ours})
        assert (config.wanted == {key: theirs}) != (key in "".join(config.describe_other_defaults()))


@pytest.mark.parametrize(
    ("key", "safer", "weaker"),
    [
        ("min.insync.replicas", "2", "1"),
        ("flush.messages", "1", "9"),
        ("unclean.leader.election.enable", "false", "true"),
    ],
)
def test_the_safer_of_two_inherited_values_applies(key, safer, weaker):
    assert SourceConfig({}, {key: safer}, {key: weaker}).wanted == {key: safer}
    assert SourceConfig({}, {key: weaker}, {key: safer}).wanted == {}


def test_a_change_that_would_delete_records_weakens_a_copy():
    own = {"retention.ms": "-1", "cleanup.policy": "compact"}
    config = SourceConfig(own, {"retention.bytes": "5"}, {"cleanup.policy": "delete"})
    assert config.weakened({"retention.ms": "9", "cleanup.policy": None, "retention.bytes": "-1"}) == own
