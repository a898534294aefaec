"""`doctor` and a topic's guarantee name what shares a machine or a rack."""

import pytest

from cli.doctor.placement import placement_findings
from client.admin.health import Health
from client.admin.quorum import QuorumDescription, Voter
from client.network.metadata import Broker, ClusterDescription, PartitionMetadata, TopicMetadata
from cluster.ids import ZERO_UUID, Endpoint
from tools.reports.topics import view_of

ONE = "in 1 partition: t/0 (brokers 1,2:"


def health(machines, racks="xxxx"):
    """Brokers 1 to 3 hold a partition, and nodes 2 to 4 are controllers."""
    brokers = tuple(Broker(n + 1, Endpoint("proxy", n), racks[n], machines[n]) for n in range(4))
    partition = PartitionMetadata(partition=0, leader_id=1, leader_epoch=0, replicas=(1, 2, 3), isr=(1, 2, 3))
    return Health(
        cluster=ClusterDescription(cluster_id="c", controller_id=1, brokers=brokers),
        quorum=QuorumDescription(leader_id=2, voters=tuple(Voter(node_id=n) for n in (2, 3, 4))),
        topics=[TopicMetadata(name="t", topic_id=ZERO_UUID, is_internal=False, partitions={0: partition})],
        log_dirs={},
        min_insync={},
    )


@pytest.mark.parametrize(
    ("machines", "racks", "expected"),
    [
        ("abca", "xxxx", []),
        ([None] * 4, "xxxx", []),
        ("aaaa", "xxxx", ["all brokers run on 'a'"]),
        ("aabc", "xxxx", [f"machine {ONE} 'a') -> run: blumfeld cluster balance"]),
        ("abcd", "xxyz", [f"rack {ONE} 'x') -> run: blumfeld cluster balance"]),
        ("aabb", "xxxx", ["-> add a machine", "3,4 share the machine 'b'"]),
    ],
)
def test_doctor_names_what_fails_together(machines, racks, expected):
    for finding, text in zip(placement_findings(health(machines, racks)), expected, strict=True):
        assert text in f"{finding.text} -> {finding.cure}"


@pytest.mark.parametrize(("machines", "text"), [("aaab", "But all replicas"), ("aabc", "But 2 replicas"), ("abca", "")])
def test_the_guarantee_names_replicas_on_one_machine(machines, text):
    state = health(machines)
    guarantee = view_of(state.topics[0], (), state.cluster, state.quorum).durability.describe()
    assert text in guarantee
    assert ("machine" in guarantee) == bool(text)
