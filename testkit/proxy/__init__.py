"""A proxy in front of a local cluster that delays, holds or refuses chosen requests, or loses their responses."""
