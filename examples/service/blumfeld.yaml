# The tests and the deployment use this file: blumfeld apply blumfeld.yaml
topics:
  jobs: {partitions: 3, replicas: 3}
queues:
  workers:
    configs: {share.auto.offset.reset: earliest}
services:
  api:
    write: [jobs]
    read: [jobs]
    groups: [receipts]
    password: {variable: API_PASSWORD}
  worker:
    read: [jobs]
    groups: [workers]
    password: {variable: WORKER_PASSWORD}
