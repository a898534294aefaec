"""The real `Net` without any check of its callers."""

from cluster.net.loop_net import LoopNet
from cluster.net.node_security import NoSecurity


def open_net(name, *, uses_grpcio=False, cluster_id=""):
    return LoopNet(name, cluster_id=lambda: cluster_id, security=NoSecurity(), uses_grpcio=uses_grpcio)
