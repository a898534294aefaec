"""Mutants that weaken a protection, or leave it out."""

import os
from types import SimpleNamespace

from broker.api.guards.access import AccessControl
from broker.peer_state.lease import Lease
from broker.replication.manager import ReplicaManager
from cluster.host import directory_store
from cluster.net import tls_server
from cluster.security.acls import AclOperation, AclResourceType


def a_tls_listener_also_trusts_the_systems_cas(patch):
    right = tls_server.trust
    patch.setattr(tls_server, "trust", lambda context, *store: (right(context, *store), context.load_default_certs()))


def describe_is_enough_to_read_a_queue(patch):
    def may_read_topic(self, context, topic):
        return self.allows(context, AclOperation.DESCRIBE, (AclResourceType.TOPIC, topic))

    patch.setattr(AccessControl, "may_read_topic", may_read_topic)


def the_directory_store_does_not_sync_an_object(patch):
    def sync_only_directories(descriptor):
        if os.path.isdir(descriptor):
            os.fsync(descriptor)

    patch.setattr(directory_store, "os", SimpleNamespace(**vars(os) | {"fsync": sync_only_directories}))


def the_replicas_get_no_lease(patch):
    right = ReplicaManager.__init__
    patch.setattr(ReplicaManager, "__init__", lambda self, **given: right(self, **given | {"lease": Lease()}))
