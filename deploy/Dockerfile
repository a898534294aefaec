# One node of Blumfeld. Build it from the root of the repository:
#
#     docker build -f deploy/Dockerfile -t blumfeld .
#     docker run --rm -p 127.0.0.1:9092:9092 blumfeld
#
# It takes the variables, files and volumes that the images of Apache Kafka, Confluent and Bitnami take: see
# docs/deployment.md. Without any, the node is a cluster of its own for clients of this machine. With arguments it is any
# `blumfeld` command; docker-compose.yml beside this file makes three nodes of it.
#
# BASE is a Debian with Python and its headers in /usr/local. BLUMFELD_COMPILE=0 builds faster and without a compiler,
# and the node then needs more processor time (docs/adr/0005-compiled.md).
ARG BASE=python:3.11-slim
FROM ${BASE} AS build

ARG BLUMFELD_COMPILE=1
RUN if [ "$BLUMFELD_COMPILE" != 0 ]; then \
        apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends gcc libc6-dev; \
    fi
COPY . /usr/src/blumfeld
RUN python -m pip install --no-cache-dir --disable-pip-version-check --root-user-action=ignore --root /installed \
        -c /usr/src/blumfeld/constraints.txt '/usr/src/blumfeld[re2]'

# The base stays whole: OpenSSL finds the certificate authorities, and scanners find the list of packages.
FROM ${BASE}

# The base has no bytecode of the standard library, and the node's user cannot write any: each start would compile it.
RUN python -c "import compileall, sysconfig; compileall.compile_dir(sysconfig.get_path('stdlib'), quiet=2, workers=0)"
# The data folders of this image and of Kafka's images. A new volume gets the owner of its folder. Group 0 is for
# platforms that choose a user of their own.
RUN mkdir -m 775 -p /etc/blumfeld /var/lib/blumfeld /var/lib/kafka /var/lib/kafka/data /bitnami /bitnami/kafka \
        /bitnami/kafka/data \
    && chown -R 1000:0 /var/lib/blumfeld /var/lib/kafka /bitnami
COPY --from=build /installed/usr/local /usr/local
COPY deploy/server.properties /etc/blumfeld/server.properties
COPY deploy/health.py /usr/local/bin/blumfeld-health

ENV LANG=C.UTF-8 HOME=/tmp PYTHONUNBUFFERED=1 PYTHONDONTWRITEBYTECODE=1
USER 1000:1000
WORKDIR /var/lib/blumfeld
VOLUME /var/lib/blumfeld
EXPOSE 9092

# Not readiness: Swarm ends an unhealthy container, and a node may need long to catch up.
HEALTHCHECK --interval=5s --timeout=5s --start-period=20s --retries=5 \
    CMD ["blumfeld-health", "--serving"]

ENTRYPOINT ["python", "-P", "-m", "blumfeld.node.container"]
