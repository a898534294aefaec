"""Copies the versions that the tests pin into the tables of protocol.md."""

import re
from pathlib import Path

ROOT = Path(__file__).parents[1]
_INTEROP, _CONTAINERS = "tests/interop/", "tests/containers/"
_KAFKA = (_INTEROP + "java/pom.xml", "<kafka.version>")
_NEWEST_KAFKA = (_INTEROP + "install.sh", "kafka_release ")
#: By the first cell of a row: the files that pin its versions, each with the text before the version.
_PINS = {
    "Apache Kafka's Java client": (_KAFKA, (_INTEROP + "java/older.xml", "<kafka.version>")),
    **{
        row: (("constraints.txt", f"{name}=="), (_INTEROP + "older-requirements.txt", f"{name}=="))
        for row, name in (("confluent-kafka (Python, librdkafka)", "confluent-kafka"), ("kafka-python", "kafka-python"))
    },
    "aiokafka": (("constraints.txt", "aiokafka=="),),
    **{
        name: ((_INTEROP + "go/go.mod", f"/{name} v"), (_INTEROP + "go/older.mod", f"/{name} v"))
        for name in ("franz-go", "sarama")
    },
    "kafkajs": ((_INTEROP + "js/package.json", '"kafkajs": "'),),
    "@platformatic/kafka": ((_INTEROP + "platformatic/package.json", '"@platformatic/kafka": "'),),
    "Apache Kafka's command-line tools": (_NEWEST_KAFKA, _KAFKA),
    "Kafka Streams": (_NEWEST_KAFKA, _KAFKA),
    "Kafka Connect and MirrorMaker": (_KAFKA,),
    "Arroyo": ((_INTEROP + "applications/requirements.txt", "sentry-arroyo=="),),
    "NestJS microservices": ((_INTEROP + "applications/package.json", '"@nestjs/microservices": "'),),
    "Testcontainers for Java": ((_CONTAINERS + "java/pom.xml", "testcontainers-kafka</artifactId>\n      <version>"),),
    "Testcontainers for Go": ((_CONTAINERS + "go/go.mod", "modules/kafka v"),),
    "Testcontainers for Python": ((_CONTAINERS + "test_testcontainers.py", "testcontainers=="),),
    "Testcontainers for Node.js": ((_CONTAINERS + "test_testcontainers.py", "@testcontainers/kafka@"),),
}


def with_versions(page: str) -> str:
    """Return the page with the second cell of each row replaced."""
    for name, pins in _PINS.items():
        versions = ", ".join(_pinned(*pin) for pin in pins)
        page, count = re.subn(rf"(?m)^(\| {re.escape(name)} \|)[^|]*", rf"\1 {versions} ", page)
        assert count == 1, f"protocol.md needs one row for {name}"
    return page


def _pinned(path: str, prefix: str) -> str:
    found = re.search(re.escape(prefix) + r"(\d[\d.]*\d)", (ROOT / path).read_text())
    assert found, f"{path} has no version after {prefix!r}"
    return found[1]
