"""The parts of `ControllerLink`: discovery, the heartbeat session, the metadata watch and command submission."""
