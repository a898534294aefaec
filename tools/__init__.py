"""What works on any Kafka cluster through the client: backup, mirror, verification, reports and the console."""
