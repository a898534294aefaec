"""How the path of a call shows the release of the calling node. No I/O."""

from typing import Final

#: Nodes of 0.13.0 make these two calls by other paths than those of `proto/`, although they serve both.
DECLARED_PATHS: Final = {
    "blumfeld.Node/Login": "blumfeld.broker.Node/Login",
    "broker.Broker/Probe": "blumfeld.controller.Broker/Probe",
}
#: The first calls of a controller and of a broker before 0.11.0, whose services had no package.
FIRST_CALLS_OF_UNSUPPORTED_RELEASES: Final = ("raft.Raft/", "controller.Controller/")
