# Three nodes, each a controller and a broker. From this machine: 127.0.0.1:19092,127.0.0.1:19093,127.0.0.1:19094.
# From another container of the same network: node-1:9092,node-2:9092,node-3:9092.
# The console is on 127.0.0.1:19080; `docker compose logs console` shows its address with the token.
# The schema registry is on 127.0.0.1:18081, and on schema-registry:8081 in the network.
#
#     docker compose -f deploy/docker-compose.yml up --build
#
# BASE and BLUMFELD_COMPILE are passed to the Dockerfile. PORT_1 to PORT_3, CONSOLE_PORT and REGISTRY_PORT set the host ports.
# BLUMFELD_CONSOLE_TOKEN replaces the random token.
# METRICS_LISTENER=:9404 makes each node serve its metrics in the network; see monitoring/prometheus.yml.

x-node: &node
  image: blumfeld
  # Only node-1 builds the image, because concurrent builds of the same name would conflict.
  pull_policy: never
  restart: "no"
  # Gives a node time to hand over its leaderships before it stops.
  stop_grace_period: 60s

services:
  node-1:
    <<: *node
    build:
      context: ..
      dockerfile: deploy/Dockerfile
      args:
        BASE: ${BASE:-python:3.11-slim}
        BLUMFELD_COMPILE: ${BLUMFELD_COMPILE:-1}
    hostname: node-1
    environment:
      KAFKA_NODE_ID: 1
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://node-1:9092,HOST://127.0.0.1:${PORT_1:-19092}
      KAFKA_BLUMFELD_METRICS_LISTENER: ${METRICS_LISTENER:-}
    ports:
      - "127.0.0.1:${PORT_1:-19092}:19092"
    volumes:
      - ./cluster.properties:/etc/blumfeld/server.properties:ro
      - data-1:/var/lib/blumfeld

  node-2:
    <<: *node
    hostname: node-2
    environment:
      KAFKA_NODE_ID: 2
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://node-2:9092,HOST://127.0.0.1:${PORT_2:-19093}
      KAFKA_BLUMFELD_METRICS_LISTENER: ${METRICS_LISTENER:-}
    ports:
      - "127.0.0.1:${PORT_2:-19093}:19092"
    volumes:
      - ./cluster.properties:/etc/blumfeld/server.properties:ro
      - data-2:/var/lib/blumfeld

  node-3:
    <<: *node
    hostname: node-3
    environment:
      KAFKA_NODE_ID: 3
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://node-3:9092,HOST://127.0.0.1:${PORT_3:-19094}
      KAFKA_BLUMFELD_METRICS_LISTENER: ${METRICS_LISTENER:-}
    ports:
      - "127.0.0.1:${PORT_3:-19094}:19092"
    volumes:
      - ./cluster.properties:/etc/blumfeld/server.properties:ro
      - data-3:/var/lib/blumfeld

  console:
    image: blumfeld
    pull_policy: never
    # Only so that the image is built first. The console keeps running when nodes stop.
    depends_on: [node-1]
    command: console -b node-1:9092,node-2:9092,node-3:9092 --host 0.0.0.0 --port ${CONSOLE_PORT:-19080}
    environment:
      BLUMFELD_CONSOLE_TOKEN: ${BLUMFELD_CONSOLE_TOKEN:-}
      SCHEMA_REGISTRY_URL: http://schema-registry:8081
    ports:
      - "127.0.0.1:${CONSOLE_PORT:-19080}:${CONSOLE_PORT:-19080}"

  schema-registry:
    image: blumfeld
    pull_policy: never
    depends_on: [node-1]
    environment:
      SCHEMA_REGISTRY_KAFKASTORE_BOOTSTRAP_SERVERS: node-1:9092,node-2:9092,node-3:9092
    ports:
      - "127.0.0.1:${REGISTRY_PORT:-18081}:8081"

  # DECLARED=/path/to/directory docker compose run --rm apply
  apply:
    image: blumfeld
    pull_policy: never
    profiles: [apply]
    entrypoint: [blumfeld, apply, /declared/blumfeld.yaml, --skip, services, --timeout, 60s, -b, "node-1:9092,node-2:9092,node-3:9092", --registry, "http://schema-registry:8081"]
    command: [--format, text]
    volumes:
      - ${DECLARED:-.}:/declared:ro

volumes:
  data-1:
  data-2:
  data-3:
