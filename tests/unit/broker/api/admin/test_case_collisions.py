"""Topics whose names differ only in case, on a file system that ignores case and on one that does not."""

import asyncio
from pathlib import Path

import pytest

from cluster.errors import ErrorCode
from cluster.host.disk import HostDisk
from cluster.metadata.results import CreatedTopic, TopicsCreated
from cluster.wire.messages.metadata import MetadataRequest, MetadataRequestTopic
from cluster.wire.messages.topics import CreatableTopic, CreateTopicsRequest
from tests.unit.broker.api.rig import Broker, cluster_image, partition_image
from tests.unit.broker.network.wire_rig import on_loop

NONE, INVALID = ErrorCode.NONE, ErrorCode.INVALID_TOPIC_EXCEPTION


def broker_with_orders(directory: Path, monkeypatch, *, ignores_case=True):
    """The controller accepts every topic that it is asked for."""
    fold = str.lower if ignores_case else str
    monkeypatch.setattr(HostDisk, "exists", lambda _, path: fold(path) == "meta.properties")
    broker = Broker(directory, cluster_image({"orders": [partition_image()]}))
    controller = broker.controller
    controller.on_command = lambda command: controller.script.append(
        TopicsCreated(topics=tuple(CreatedTopic(name=topic.name) for topic in command.topics))
    )
    return broker


async def create(broker, *names):
    request = CreateTopicsRequest(topics=[CreatableTopic(name=name) for name in names])
    return [topic.error_code for topic in (await broker.await_answer(request, 7)).topics]


@pytest.mark.parametrize(
    ("names", "codes"),
    [
        (["Orders"], [INVALID]),
        (["new", "ORDERS", "New", "other"], [NONE, INVALID, INVALID, NONE]),
        (["__Consumer_Offsets"], [INVALID]),
    ],
)
@pytest.mark.parametrize("ignores_case", [True, False])
@on_loop
async def test_a_name_collides_only_where_case_is_ignored(tmp_path, monkeypatch, names, codes, ignores_case):
    broker = broker_with_orders(tmp_path, monkeypatch, ignores_case=ignores_case)
    codes = codes if ignores_case else [NONE] * len(names)
    assert await create(broker, *names) == codes
    forwarded = [topic.name for command in broker.controller.commands for topic in command.topics]
    assert forwarded == [name for name, code in zip(names, codes, strict=True) if code is NONE]


@on_loop
async def test_a_name_collides_with_one_that_is_being_created(tmp_path, monkeypatch):
    broker = broker_with_orders(tmp_path, monkeypatch)
    assert await asyncio.gather(create(broker, "new"), create(broker, "New")) == [[NONE], [INVALID]]


@on_loop
async def test_a_colliding_name_is_not_created_automatically(tmp_path, monkeypatch):
    broker = broker_with_orders(tmp_path, monkeypatch)
    request = MetadataRequest(topics=[MetadataRequestTopic(name="Orders")], allow_auto_topic_creation=True)
    assert [topic.error_code for topic in (await broker.await_answer(request, 9)).topics] == [INVALID]
    assert broker.controller.commands == []
