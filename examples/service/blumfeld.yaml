# The tests and the deployment use this file: blumfeld apply blumfeld.yaml
topics:
  orders: {partitions: 3, replicas: 3}
  orders.dead: {partitions: 1, replicas: 3}
services:
  api:
    write: [orders]
    password: {variable: API_PASSWORD}
  workers:
    read: [orders]
    write: [orders.dead]
    groups: [billing, totals]
    password: {variable: WORKERS_PASSWORD}
