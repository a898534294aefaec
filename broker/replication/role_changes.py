"""Logs the new roles of this broker's replicas, and counts the changes of the ISRs that it leads."""

import logging

from broker.replication.partition import Partition
from broker.replication.roles import FollowerRole, LeaderRole
from cluster.metadata.delta import MetadataDelta

log = logging.getLogger(__name__)

#: How many role changes from one image are logged individually.
ROLES_LOGGED_MAX = 100


class RoleChanges:
    def __init__(self, broker_id: int) -> None:
        self._broker_id = broker_id
        self._new_roles = 0
        self.isr_shrinks = 0
        self.isr_expansions = 0

    def on_delta(self, delta: MetadataDelta) -> None:
        for change in (*delta.to_lead, *delta.updated):
            if change.old is not None and change.new.leader == self._broker_id:
                self.isr_shrinks += len(change.new.isr) < len(change.old.isr)
                self.isr_expansions += len(change.new.isr) > len(change.old.isr)

    def on_new_role(self, partition: Partition) -> None:
        self._new_roles += 1
        if self._new_roles <= ROLES_LOGGED_MAX:
            log.info("%s-%d: %s", partition.topic, partition.partition, _describe(partition))

    def on_all_applied(self) -> None:
        """Log the remaining role changes as one line, because logging thousands would stall this broker."""
        if self._new_roles > ROLES_LOGGED_MAX:
            log.info("%d more partitions have a new role", self._new_roles - ROLES_LOGGED_MAX)
        self._new_roles = 0


def _describe(partition: Partition) -> str:
    """Describe a partition's role for a log message."""
    match partition.role:
        case LeaderRole(leader_epoch=epoch):
            return f"leads epoch {epoch} from offset {partition.log.log_end_offset}"
        case FollowerRole(leader_epoch=epoch, leader=leader):
            return f"follows broker {leader} in epoch {epoch} at offset {partition.log.log_end_offset}"
        case None:
            return "has no role"
