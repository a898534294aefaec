"""The mirror names the configs of groups that it cannot read."""

import asyncio
from types import SimpleNamespace

from client.config import client_config
from client.network.client import Cluster
from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.image import MetadataImage
from tools.copying.calls import BackupAdmin
from tools.copying.patterns import Patterns
from tools.mirror.group_configs import GroupConfigCopy


class EarlierKafka(Cluster):
    """Before 4.1, Kafka cannot list the groups that have configs."""

    async def request(self, *_, **__):
        raise KafkaError(ErrorCode.UNSUPPORTED_VERSION)


class EmptyLedger:
    async def around(self, read):
        return (b"", MetadataImage()), {}

    async def adopt(self, agreed, written):
        pass


def test_a_source_that_cannot_list_the_configs_of_groups_is_named_with_the_cure():
    notes = []

    async def update():
        source = BackupAdmin(cluster=EarlierKafka(client_config({"bootstrap.servers": "unused:1"})))
        destination = SimpleNamespace(export_metadata=None)
        await GroupConfigCopy(source, destination, EmptyLedger(), Patterns(), notes.append).update("source")

    asyncio.run(update())
    (note,) = notes
    assert note.startswith("not copied: the configs of all groups -> ")
    assert "4.1" in note
