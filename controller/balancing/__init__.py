"""Returns leaderships to the preferred replicas, and moves replicas when brokers join or stay away."""
