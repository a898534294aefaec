"""Copies a running Kafka-compatible cluster into Blumfeld with every offset kept. See docs/adr/0008-mirror.md."""
