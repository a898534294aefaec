# The tests and the deployment use this file: blumfeld apply blumfeld.yaml
topics:
  orders: {partitions: 3, replicas: 3}
  orders.dead: {partitions: 1, replicas: 3}
  emails: {partitions: 1, replicas: 3}
  dlq.mailer: {partitions: 1, replicas: 3}
  prices: {partitions: 1, replicas: 3, configs: {cleanup.policy: compact}}
subjects:
  orders-value: {schemas: shop.events:OrderPlaced}
  emails-value: {schemas: shop.events:Email}
  prices-value: {schemas: shop.events:Price}
services:
  web:
    read: [prices]
    password: {variable: WEB_PASSWORD}
  relay:
    write: [orders, emails, prices]
    password: {variable: RELAY_PASSWORD}
  totals:
    read: [orders]
    write: [orders.dead]
    groups: [totals]
    password: {variable: TOTALS_PASSWORD}
  mailer:
    read: [emails]
    groups: [mailer]
    password: {variable: MAILER_PASSWORD}
