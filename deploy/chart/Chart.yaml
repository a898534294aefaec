apiVersion: v2
name: blumfeld
description: A replicated event log that speaks the Kafka protocol.
type: application
version: 0.15.0
appVersion: 0.15.0
# The label with a pod's index came with 1.28.
kubeVersion: ">=1.28.0-0"
