"""The base of all API handlers: the registry, the response types, and requests between brokers."""
