"""A schema registry with Confluent's REST API. It is a Kafka client, and its state is the topic `_schemas`.

Pure: `state` replays the topic's `records`; `queries` read the state; `registration`, `deletion` and `configs` decide
on new records; `routes` maps requests to them. Shells: `topic`, `store`, `logins`, `app` and `server`.
"""
