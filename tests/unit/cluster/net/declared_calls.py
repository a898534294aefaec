"""The calls that `proto/` declares."""

from cluster.rpc import broker_pb2, controller_pb2, raft_pb2, replication_pb2

#: The descriptor of each call, by its path.
DECLARED = {
    f"{service.full_name}/{call.name}": call
    for module in (broker_pb2, controller_pb2, raft_pb2, replication_pb2)
    for service in module.DESCRIPTOR.services_by_name.values()
    for call in service.methods
}
