"""Parts of a broker without the protections that a test does not name. The parts themselves have no such defaults."""

from functools import partial

from broker.api.assembly import build_apis
from broker.coordinator.groups.group import GroupContext
from broker.network.listener import ClientListener
from broker.peer_state.lease import Lease
from broker.quotas.backpressure import Backpressure
from broker.quotas.request_throttle import RequestThrottle
from broker.replication.follower_streams import FollowerStreams
from broker.replication.full_disks import FullDisks
from broker.replication.leadership import ActiveLeaderships
from broker.replication.manager import ReplicaManager
from broker.replication.partition import Partition

group_context = partial(GroupContext, may_describe_topic=None)
apis = partial(
    build_apis, redirects=None, failover=None, access=None, read_stores=None, repair=None, is_disk_hung=lambda: False
)


def partition(**given):
    defaults = {"lease": Lease(), "full_disks": FullDisks(), "active_leaderships": ActiveLeaderships()}
    return Partition(**{**defaults, "on_repair_needed": None, **given})


def replica_manager(**given):
    return ReplicaManager(**{"lease": Lease(), "witnesses": None, **given})


def follower_streams(**given):
    return FollowerStreams(**{"backpressure": Backpressure(), **given})


def client_listener(**given):
    return ClientListener(**{"backpressure": Backpressure(), "secure_port": None, "authenticator": None, **given})


def request_throttle(client_quotas):
    return RequestThrottle(client_quotas, Backpressure())
