"""Share groups (KIP-932): membership and assignment. `broker.share` delivers their records."""
