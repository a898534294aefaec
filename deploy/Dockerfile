# One node of Blumfeld. Build it from the root of the repository:
#
#     docker build -f deploy/Dockerfile -t blumfeld .
#     docker run --rm -p 127.0.0.1:9092:9092 blumfeld
#
# The image accepts the variables, files and volumes of the Apache Kafka, Confluent and Bitnami images: see
# docs/deployment.md. Without any, it runs a single-node cluster for clients on this machine. With arguments, it runs
# that `blumfeld` command or program. docker-compose.yml in this directory runs three nodes.
#
# BASE is a Debian image with Python and its headers in /usr/local. BLUMFELD_COMPILE=0 builds faster and needs no
# compiler, but the node then uses more CPU (docs/adr/0005-compiled.md).
ARG BASE=python:3.11-slim
FROM ${BASE} AS base

# The base image has no bytecode for the standard library, and the node's user cannot write any, so precompile it.
RUN python -c "import compileall, sysconfig; compileall.compile_dir(sysconfig.get_path('stdlib'), quiet=2, workers=0)"

FROM base AS build

ARG BLUMFELD_COMPILE=1
RUN if [ "$BLUMFELD_COMPILE" != 0 ]; then \
        apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends gcc libc6-dev; \
    fi
COPY . /usr/src/blumfeld
RUN python -m pip install --no-cache-dir --disable-pip-version-check --root-user-action=ignore --root /installed \
        -c /usr/src/blumfeld/constraints.txt '/usr/src/blumfeld[re2,s3]'

# Keep the whole base image, so that OpenSSL finds the CA certificates and scanners find the package list.
FROM base

# Health checks in compose files call nc and netstat. Scripts for Confluent's image expect that sh is bash.
RUN apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends netcat-openbsd net-tools \
    && rm -rf /var/lib/apt/lists/* && ln -sf bash /bin/sh
# Create the data directories of this image, and of Kafka's and ZooKeeper's. A new volume inherits its directory's owner.
# Group 0 is for platforms that assign their own user id.
RUN mkdir -m 775 -p /etc/blumfeld /var/lib/blumfeld /var/lib/kafka /var/lib/kafka/data /bitnami /bitnami/kafka \
        /bitnami/kafka/data /kafka /var/lib/zookeeper /var/lib/zookeeper/data /bitnami/zookeeper /data \
        /opt/zookeeper-3.4.13/data \
    && chown -R 1000:0 /var/lib/blumfeld /var/lib/kafka /bitnami /kafka /var/lib/zookeeper /data /opt/zookeeper-*
# Apache's image writes into these by default, under any user id.
RUN install -d -m 777 -o 1000 -g 0 /tmp/kafka-logs /tmp/kraft-combined-logs
COPY --from=build /installed/usr/local /usr/local
COPY deploy/server.properties /etc/blumfeld/server.properties
COPY deploy/health.py /usr/local/bin/blumfeld-health
# Testcontainers starts a node through the scripts of Kafka's images, and edits them first.
COPY --chown=1000:0 deploy/kafka-scripts /etc/confluent/docker
# The module for Rust writes its script into /opt/kafka.
RUN install -d -m 775 -o 1000 -g 0 /opt/kafka && mkdir -p /etc/kafka/docker \
    && ln -s /etc/confluent/docker/run /etc/kafka/docker/ \
    && ln -s /etc/confluent/docker/kafka-storage /usr/local/bin/ \
    && ln -s /etc/confluent/docker/run /usr/local/bin/start-kafka.sh
# Stand-ins for Kafka's tools, under the names and paths that they have in other images.
COPY deploy/kafka_tools /usr/local/lib/blumfeld/kafka_tools
COPY deploy/kafka-tool /usr/local/lib/blumfeld/
RUN cd /usr/local/lib/blumfeld && python -m compileall -q . && mkdir -p /opt/kafka/bin /opt/bitnami/kafka/bin \
    && link() { for at in /usr/bin /opt/kafka/bin /opt/bitnami/kafka/bin; do \
        ln -s "$1" "$at/$2" && ln -s "$1" "$at/$2.sh" || exit 1; done; } \
    && for name in kafka-server-start kafka-storage zookeeper-server-start; do \
        link "/etc/confluent/docker/$name" "$name"; done \
    && names=$(python -c "from kafka_tools.__main__ import *; print(*TOOLS, *OTHERS)") \
    && for name in $names; do link "$PWD/kafka-tool" "$name"; done

ENV LANG=C.UTF-8 HOME=/tmp KAFKA_HOME=/opt/kafka PYTHONUNBUFFERED=1 PYTHONDONTWRITEBYTECODE=1 BLUMFELD_IMAGE=1
USER 1000:1000
WORKDIR /var/lib/blumfeld
VOLUME /var/lib/blumfeld
EXPOSE 9092

# This does not check readiness: Swarm kills an unhealthy container, and a node may take a long time to catch up.
HEALTHCHECK --interval=5s --timeout=5s --start-period=20s --retries=5 \
    CMD ["blumfeld-health", "--container"]

ENTRYPOINT ["python", "-P", "-m", "blumfeld.cli.container"]
