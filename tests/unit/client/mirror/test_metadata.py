"""Which topics a mirror follows, and which ACLs it removes."""

import asyncio
from dataclasses import replace

from client.mirror.access import AccessCopy
from client.mirror.options import MirrorOptions, Patterns
from client.mirror.topics import plan_topics
from cluster.ids import format_uuid
from cluster.metadata.mirroring import MIRROR_SOURCE, MIRROR_SWITCH, MirrorSource
from cluster.security.acls import AclOperation, AclResourceType
from tests.unit.broker.api.guards.guarded import entry
from tests.unit.broker.api.rig import cluster_image, partition_image, topic_id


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
    assert (plan.switched, plan.taken, set(plan.problems)) == (["done"], {"own", "foreign"}, {"anew", "gone"})


class Acls(set):
    async def describe_acls(self):
        return list(self)

    async def create_acls(self, acls):
        self.update(acls)
        return {}

    async def delete_acls(self, filters):
        self.difference_update([acl for acl in self for each in filters if each.matches(acl)])
        return {}


def test_an_acl_is_removed_only_if_the_source_is_seen_without_it():
    own, copied = (entry(user, AclOperation.READ, AclResourceType.TOPIC, "t") for user in ("alice", "bob"))
    destination = Acls({own})
    access = AccessCopy(destination, MirrorOptions(servers="old:1"))
    asyncio.run(access.update(replace(image(), acls=frozenset({copied})), ()))
    asyncio.run(access.update(image(), ["ACLs (CLUSTER_AUTHORIZATION_FAILED)"]))
    assert destination == {own, copied}
    asyncio.run(access.update(image(), ()))
    assert destination == {own}
