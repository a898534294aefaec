topics:
  events: {partitions: 1, replicas: 1}
  pairs: {partitions: 1, replicas: 2}
  jobs: {partitions: 1, replicas: 1}
  orders: {partitions: 1, replicas: 1}
  dlq.packers: {partitions: 1, replicas: 1, configs: {errors.deadletterqueue.group.enable: true}}
queues:
  packers:
    configs: {share.delivery.count.limit: 3, errors.deadletterqueue.topic.name: dlq.packers}
subjects:
  notes-value:
    compatibility: FULL
    schemas: [note.avsc]
