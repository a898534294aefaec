"""Parts of a broker without the protections that a test does not name. The parts themselves have no such defaults."""

from functools import partial

from broker.api.assembly import build_apis
from broker.coordinator.groups.group import GroupContext
from broker.log import log_dir
from broker.log.deletion.policy import scratch_policy
from broker.log.journal.journal import Journal
from broker.network.listener import ClientListener
from broker.peer_state.lease import Lease
from broker.quotas.backpressure import Backpressure
from broker.quotas.request_throttle import RequestThrottle
from broker.replication.follower_streams import FollowerStreams
from broker.replication.full_disks import FullDisks
from broker.replication.group_commit import GroupCommit
from broker.replication.leadership import ActiveLeaderships
from broker.replication.manager import ReplicaManager
from broker.replication.partition import Partition
from tests.fakes.clocks import LoopClock
from tests.unit.controller.fakes import Spawner

#: For brokers that run no group commit, without which a flushed record is never committed.
UNFLUSHED = {"log.flush.interval.messages": str(2**63 - 1)}

group_context = partial(GroupContext, may_describe_topic=None)
apis = partial(
    build_apis, redirects=None, failover=None, access=None, read_stores=None, repair=None, is_disk_hung=lambda: False
)


def ignore(*_):
    pass


def open_log_dir(disk, **given):
    return log_dir.open_log_dir(disk, **{"on_catalog_failure": ignore, "policy": scratch_policy(), **given})


def partition(**given):
    defaults = {"lease": Lease(), "full_disks": FullDisks(), "active_leaderships": ActiveLeaderships(ignore)}
    return Partition(**{**defaults, "on_repair_needed": ignore, **given})


def replica_manager(**given):
    defaults = {"lease": Lease(), "witnesses": None, "on_first_active": ignore, "on_repair_needed": ignore}
    return ReplicaManager(**{**defaults, **given})


def group_commit(flusher, on_storage_error, **given):
    """Without a journal, each log syncs its own files."""
    defaults = {"journal": Journal(None), "clock": LoopClock(), "spawner": Spawner()}
    return GroupCommit(flusher=flusher, on_storage_error=on_storage_error, **{**defaults, **given})


def follower_streams(**given):
    return FollowerStreams(**{"backpressure": Backpressure(), **given})


def client_listener(**given):
    return ClientListener(**{"backpressure": Backpressure(), "secure_port": None, "authenticator": None, **given})


def request_throttle(client_quotas):
    return RequestThrottle(client_quotas, Backpressure())
