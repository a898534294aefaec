"""What all API handlers build on: the registry, response types, and requests between brokers."""
