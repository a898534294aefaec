"""Builds the commands and reports that controllers receive."""

from cluster.ids import TopicPartition
from cluster.metadata.commands import (
    ConfigChange,
    ConfigChanges,
    ConfigOperation,
    ElectionType,
    ElectLeaders,
    IncrementalAlterConfigs,
)
from cluster.metadata.log_ends import BrokerLogs, LogEnd, LogReport
from cluster.metadata.messages import ControllerAddress, StatusResponse
from cluster.metadata.records import ResourceType

MIN_ISR, UNCLEAN = "min.insync.replicas", "unclean.leader.election.enable"


def status(node_id, term=0, voters=None):
    controllers = tuple(
        ControllerAddress(controller_id=each, endpoint=address, is_voter=True)
        for each, address in (voters or {}).items()
    )
    unknown = {"active": False, "leader_id": None, "applied_index": 1, "metadata_offset": -1, "cluster_id": ""}
    return StatusResponse(node_id=node_id, term=term, controllers=controllers, **unknown)


def alter(world, key, value, name=""):
    change = ConfigChange(key=key, operation=ConfigOperation.SET if value else ConfigOperation.DELETE, value=value)
    resource = ConfigChanges(resource_type=ResourceType.BROKER, resource_name=name, changes=(change,))
    assert not world.do(IncrementalAlterConfigs(resources=(resource,))).resources[0].error_code


def log_end(last_epoch, end_offset, high_watermark=0, previous=(0, 0)):
    ends = {"end_offset": end_offset, "previous_end_offset": previous[1], "high_watermark": high_watermark}
    return LogEnd(last_epoch=last_epoch, previous_epoch=previous[0], **ends)


def election(world, ends):
    report = {"topic_id": world.image.topic("t").topic_id, "partition": 0}
    report["leader_epoch"] = world.partition("t").leader_epoch
    logs = tuple(
        BrokerLogs(
            broker_id=broker,
            broker_epoch=world.epoch(broker),
            reports=(LogReport(**report, end=log_end(*end)),),
        )
        for broker, end in ends.items()
    )
    return ElectLeaders(election=ElectionType.UNCLEAN, partitions=(TopicPartition("t", 0),), logs=logs)
