"""Commit what leaders have uploaded, and switch tiered storage off. No I/O.

Only the current leader changes a `RemoteLog`, and it replaces the manifest by compare-and-set on the sequence. So the
late commit of a deposed leader changes nothing, and a new leader knows every offset that any replica has evicted.

Source: KIP-405, KIP-950.
"""

from collections.abc import Mapping
from dataclasses import replace

from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.commands import AlterRemoteLogs, RemoteLogAlteration
from cluster.metadata.image import MetadataImage, PartitionImage, TopicImage
from cluster.metadata.records import CausedRecord, PartitionChangeRecord, RemoteLogRecord
from cluster.metadata.releases import V0_6
from cluster.metadata.remote_log import DELETE_ON_DISABLE, ENABLE, RemoteLog, is_compacted, is_set
from cluster.metadata.request_limits import PARTITIONS_MAX
from cluster.metadata.results import Outcome, Outcomes
from controller.decision import Context, Decision, current_broker, reject, with_cause


def has_remote_logs(image: MetadataImage) -> bool:
    """Return whether any partition is tiered, or was."""
    return any(each.remote is not None for topic in image.topics.values() for each in topic.partitions)


def decide_alter_remote_logs(context: Context, command: AlterRemoteLogs) -> Decision:
    if context.stamp.rules < V0_6.rules:
        return reject(ErrorCode.UNSUPPORTED_VERSION, "tiered storage begins once every node is newer than 0.5.4")
    broker = current_broker(context, command.broker_id, command.broker_epoch)
    if isinstance(broker, Decision):
        return broker
    keys = {(item.topic_id, item.partition) for item in command.partitions}
    if not len(command.partitions) == len(keys) <= PARTITIONS_MAX:
        return reject(ErrorCode.INVALID_REQUEST, "the request has a duplicate partition or too many partitions")
    records: list[CausedRecord] = []
    outcomes = []
    for item in command.partitions:
        try:
            records += _alter(context.image, command.broker_id, item)
        except KafkaError as error:
            outcomes.append(Outcome(error_code=error.code, error_message=error.message))
        else:
            outcomes.append(Outcome())
    return Decision(result=Outcomes(items=tuple(outcomes)), records=tuple(records))


def _alter(image: MetadataImage, leader: int, item: RemoteLogAlteration) -> list[CausedRecord]:
    state = image.partition(item.topic_id, item.partition)
    if state is None:
        raise KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, "the partition does not exist")
    if (state.leader, state.leader_epoch) != (leader, item.leader_epoch):
        raise KafkaError(ErrorCode.NOT_LEADER_OR_FOLLOWER, f"broker {leader} no longer leads the partition")
    config = image.topic_config(image.topics[item.topic_id].name)
    if not is_set(config, ENABLE) or is_compacted(config):
        raise KafkaError(ErrorCode.INVALID_CONFIG, f"the topic is compacted, or does not have {ENABLE}=true")
    new = _altered(state, item)
    record = RemoteLogRecord(topic_id=item.topic_id, partition=item.partition, remote=new)
    records = [] if new == state.remote else [with_cause(record, f"leader {leader} changed the remote log")]
    if item.is_restored:
        # A consumer ignores a leader whose epoch is below that of a record that it has read.
        last_epoch = max((each.leader_epoch for each in new.uploaded.epochs), default=-1)
        change = PartitionChangeRecord(
            topic_id=item.topic_id, partition=item.partition, leader=leader, leader_epoch_min=last_epoch + 1
        )
        records.append(with_cause(change, "the partition was restored from the object store"))
    return records


def _altered(state: PartitionImage, item: RemoteLogAlteration) -> RemoteLog:
    old = state.remote or RemoteLog(sequence=0, is_enabled=False)
    start_offset = max(old.start_offset, item.start_offset)
    if item.uploaded is None and old.is_enabled:
        return replace(old, start_offset=start_offset)
    if item.uploaded is None or item.sequence != old.sequence + 1:
        raise KafkaError(ErrorCode.INVALID_UPDATE_VERSION, f"the remote log has sequence {old.sequence} now")
    new = RemoteLog(sequence=item.sequence, start_offset=start_offset, uploaded=item.uploaded)
    if new.end_offset < old.end_offset:
        raise KafkaError(ErrorCode.INVALID_REQUEST, f"replicas may have evicted the offsets below {old.end_offset}")
    return new


def records_for_config(topic: TopicImage, old: Mapping[str, str], config: Mapping[str, str]) -> list[CausedRecord]:
    """Return the records with which a topic's new config switches tiering off. Raises KafkaError if it is refused."""
    if not is_set(old, ENABLE) or (is_set(config, ENABLE) and not is_compacted(config)):
        return []
    tiered = [(number, each.remote) for number, each in enumerate(topic.partitions) if each.is_tiered and each.remote]
    if not tiered:
        return []
    if is_set(config, ENABLE):
        raise KafkaError(ErrorCode.INVALID_CONFIG, f"a topic with {ENABLE}=true cannot be compacted")
    if not is_set(config, DELETE_ON_DISABLE):
        raise KafkaError(
            ErrorCode.INVALID_CONFIG,
            f"switching {ENABLE} off deletes the records that are only in the object store: confirm that with "
            f"{DELETE_ON_DISABLE}=true, or keep them readable and stop the uploads with remote.log.copy.disable=true",
        )
    return [
        with_cause(
            RemoteLogRecord(
                topic_id=topic.topic_id,
                partition=number,
                remote=RemoteLog(sequence=remote.sequence + 1, is_enabled=False),
            ),
            "a client switched tiered storage off",
        )
        for number, remote in tiered
    ]
