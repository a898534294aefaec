"""The Kafka wire protocol: the schemas of all messages, and the codec that is generated from them.

- `frames` finds frame boundaries, `headers` and `requests` handle headers, and `codec` handles message bodies.
- `messages/` has the schemas, one module per family of APIs, and `registry` lists the APIs by key.
- `schema` defines the notation; `decoder`, `encoder`, `source` and `primitives` compile a schema into functions.

This package does no I/O, keeps no connection state, and does not interpret requests.
"""
