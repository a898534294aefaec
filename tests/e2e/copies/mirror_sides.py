"""The source and the target of a mirror, and the manual's commands for them."""

import asyncio
import re
from pathlib import Path

from click.testing import CliRunner

from blumfeld.sync import Admin
from cli.mirror.command import mirror as mirror_command
from client.admin.admin import ConfigChange, ConfigResource, NewTopic, ResourceType
from client.offsets import OffsetAndMetadata
from cluster.ids import TopicPartition
from tests.e2e.copies.backed_up_topics import write
from tests.e2e.harness import running_cluster, wait_for
from tools.copying.calls import BackupAdmin
from tools.copying.patterns import Patterns
from tools.mirror.follower import Mirror
from tools.mirror.options import MirrorOptions

PAGE = (Path(__file__).parents[3] / "docs" / "migrating.md").read_text()


def commands_of(heading):
    """Return the commands in a section of the manual, without the program's name."""
    return re.findall(r"^ *blumfeld (.*)$", PAGE.split(f"## {heading}\n")[1].split("\n## ")[0], re.MULTILINE)


class Side:
    def __init__(self, cluster, admin):
        self.cluster, self.servers, self.admin = cluster, cluster.bootstrap, admin
        self.config = {"bootstrap.servers": cluster.bootstrap}

    def fill(self, topic, records=10):
        self.admin.create_topic(NewTopic(name=topic, partitions=1))
        write(self.config, topic, range(records))
        return TopicPartition(topic, 0)

    def delete(self, topic):
        self.admin.delete_topics([topic])
        wait_for(lambda: all(each.name != topic for each in self.admin.list_topics()) or None, "deletion")

    def commit(self, group, key, offset):
        assert self.admin.alter_group_offsets(group, {key: OffsetAndMetadata(offset)}) == {key: None}

    def configure(self, topic, key, value):
        self.admin.alter_configs(ConfigResource(ResourceType.TOPIC, topic), [ConfigChange(key, value)])

    def end_offset(self, key):
        return getattr(self.admin.list_offsets({key: -1})[key], "offset", None)


def side(tmp_path_factory, settings=None):
    with (
        running_cluster(tmp_path_factory.mktemp("cluster"), nodes=1, settings=settings) as cluster,
        Admin(bootstrap_servers=cluster.bootstrap) as admin,
    ):
        yield Side(cluster, admin)


def command(old, new, *arguments):
    return CliRunner().invoke(mirror_command, ["--from", old.servers, "-b", new.servers, *arguments])


def with_mirror(old, new, pattern, steps):
    """Call `steps` with a mirror that has copied everything once."""

    async def run():
        async with BackupAdmin(old.config) as source, BackupAdmin(new.config) as destination:
            options = MirrorOptions(servers=old.servers, topics=Patterns((pattern,)))
            mirror = Mirror(source, destination, options, print)
            await mirror.prepare()
            await copy_once(mirror)
            await steps(mirror)

    asyncio.run(run())


async def copy_once(mirror):
    await mirror.refresh()
    await mirror.locate()
    await mirror.copy_records(until_current=True)
    await mirror.save_checkpoints()


def copy(old, new, pattern):
    with_mirror(old, new, pattern, lambda _: asyncio.sleep(0))
