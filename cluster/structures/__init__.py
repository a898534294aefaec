"""Data structures that know nothing of Kafka."""
