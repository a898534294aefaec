"""The health reports and records of the clusters that commands are run against."""

from client.admin.cluster import ClusterDescription, LogDir
from client.admin.health import Health
from client.admin.quorum import QuorumDescription, Voter
from client.network.metadata import Broker, PartitionMetadata, TopicMetadata
from cluster.ids import ZERO_UUID, Endpoint
from cluster.records.record import Headers, NewRecord, build_batch
from tests.unit.client.fake_cluster import FakeTopic


def put(topic: FakeTopic, partition: int, key: str, value: str | None, headers: Headers = ()) -> None:
    log = topic.logs[partition]
    encoded = None if value is None else value.encode()
    log.append(build_batch([NewRecord(key.encode(), encoded, 1000 + log.end, headers)]))


def health(
    leader: int = 1, isr: tuple[int, ...] = (1, 2), needed: int = 1, free_bytes: int = 10**9, **log_dir
) -> Health:
    partition = PartitionMetadata(
        partition=0, leader_id=leader, leader_epoch=0, replicas=(1, 2), isr=isr, offline_replicas=(), error_code=0
    )
    brokers = tuple(Broker(node_id, Endpoint("h", node_id)) for node_id in (1, 2))
    return Health(
        cluster=ClusterDescription(cluster_id="c", controller_id=1, brokers=brokers),
        quorum=QuorumDescription(leader_id=1, voters=(Voter(node_id=1, silent_ms=0, behind_ms=0),)),
        topics=[TopicMetadata(name="t", topic_id=ZERO_UUID, is_internal=False, partitions={0: partition})],
        log_dirs={1: [LogDir(path="/d", error=None, total_bytes=-1, usable_bytes=free_bytes, replicas={}, **log_dir)]},
        min_insync={"t": needed},
    )
