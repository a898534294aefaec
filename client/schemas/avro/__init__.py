"""Avro schemas, with the texts and verdicts of Apache Avro's Java library, which Confluent's registry uses."""
