"""The paths by which releases before 0.11.0 know the calls that `proto/` declares. No I/O.

A node serves both paths of a call with one handler. It calls the declared path, and the earlier one if the peer lacks
that. On its earlier path, a stream is accepted by an empty message.
"""

from typing import Final

#: The package and service in `proto/`, the earlier ones, and the calls. A new call gets no earlier path.
_SERVICES: Final = (
    (
        "blumfeld.broker.Broker",
        "broker.Broker",
        "Ask Ping ReadClock ReadCopy ReadErasures ReadHistory ReadRemovals ReportOffsets RestorePoint",
    ),
    ("blumfeld.broker.Node", "blumfeld.Node", "Login"),
    ("blumfeld.controller.Broker", "broker.Broker", "Probe"),
    (
        "blumfeld.controller.Controller",
        "controller.Controller",
        "ChangeVoters Checksums QueryHistory ReportOtherHistory Session Status Submit Watch",
    ),
    ("blumfeld.raft.Raft", "raft.Raft", "Stream"),
    ("blumfeld.replication.Broker", "broker.Broker", "ReadView"),
    ("blumfeld.replication.Replication", "replication.Replication", "Follow"),
)
EARLIER_PATHS: Final = {
    f"{declared}/{call}": f"{earlier}/{call}" for declared, earlier, calls in _SERVICES for call in calls.split()
}
DECLARED_PATHS: Final = {earlier: declared for declared, earlier in EARLIER_PATHS.items()}

#: These need no login. An earlier release would take their declared paths for an intruder's, and not say that it lacks
#: them.
_WITHOUT_LOGIN: Final = ("blumfeld.broker.Node/Login", "blumfeld.controller.Broker/Probe")


def first_path(method: str, *, is_earlier_peer: bool = False) -> str:
    """Return the path that a caller tries first."""
    return EARLIER_PATHS.get(method, method) if is_earlier_peer or method in _WITHOUT_LOGIN else method
