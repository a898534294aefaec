"""Secured set-ups with one mistake each, judged by the config parser of Apache Kafka and the wrapper of its image."""

import json
import subprocess
from pathlib import Path
from typing import NamedTuple

import pytest

from cli.container.settings import read_container
from cluster.config.open_listeners import PROTOCOL_MAP, PROTOCOLS
from cluster.config.properties import render_properties
from cluster.config.values import ConfigError
from tests.interop.jvm import NEWEST_KAFKA
from tests.interop.runs import need

MOUNTED, DEFAULT = "mnt/shared/config/server.properties", "etc/kafka/docker/server.properties"
USERS = 'org.apache.kafka.common.security.plain.PlainLoginModule required username="a" password="b" user_a="b";'
SASL = {"sasl.enabled.mechanisms": "PLAIN", "sasl.mechanism.inter.broker.protocol": "PLAIN"}
TLS = {"ssl.keystore.location": "/k.pem", "ssl.truststore.location": "/t.pem", "ssl.client.auth": "required"}
CONTROLLER_PORT = 9090


def node(keys, controller="PLAINTEXT", **clients):
    addresses = ",".join(f"{name}://kafka:{port}" for port, name in enumerate(clients, 9092))
    protocols = {**clients, "CONTROLLER": controller}
    return {
        "node.id": "1",
        "process.roles": "broker,controller",
        "controller.quorum.voters": f"1@kafka:{CONTROLLER_PORT}",
        "controller.listener.names": "CONTROLLER",
        "listeners": f"{addresses},CONTROLLER://kafka:{CONTROLLER_PORT}",
        "inter.broker.listener.name": next(iter(clients)),
        PROTOCOL_MAP: ",".join(map(":".join, protocols.items())),
        **{f"listener.name.{it.lower()}.plain.sasl.jaas.config": USERS for it in protocols if "SASL" in protocols[it]},
        **keys,
    }


NODES = (
    node(SASL, IN="PLAINTEXT", OUT="SASL_PLAINTEXT"),
    node(SASL | {"advertised.listeners": "SASL_PLAINTEXT://kafka:9092"}, SASL_PLAINTEXT="SASL_PLAINTEXT"),
    node(SASL, PLAINTEXT="SASL_PLAINTEXT"),
    node(SASL | {"sasl.mechanism.controller.protocol": "PLAIN"}, "SASL_PLAINTEXT", IN="SASL_PLAINTEXT"),
    node(TLS | {"log.dirs": "/data"}, PLAINTEXT="PLAINTEXT", OUT="SSL"),
    node(TLS, "SSL", IN="SSL", OUT="SSL"),
    node(TLS | SASL, IN="SSL", OUT="SASL_SSL"),
)


class Case(NamedTuple):
    label: str
    root: Path
    variables: dict
    #: Kafka's results for this set-up, and for the same one without the mistake.
    kafka: dict
    intended: dict


def mistakes_in_a_list(text):
    entries = text.split(",")
    for place, entry in enumerate(entries):
        name, _, rest = entry.partition(":")
        changed = (f"{name}X:{rest}", f"OTHER:{rest}", f"{name} :{rest}", f"{name}={rest}", entry.lower())
        for instead in ([], [name], *([each] for each in changed)):
            yield ",".join((*entries[:place], *instead, *entries[place + 1 :]))
        for separator in ("", " ", ";") if place else ():
            yield separator.join((",".join(entries[:place]), ",".join(entries[place:])))
    yield f'"{text}"'


def mistakes(keys):
    yield "none", keys
    for key, value in keys.items():
        others = {name: keys[name] for name in keys if name != key}
        yield f"no {key}", others
        yield f"misspelt {key}", others | {key[:-1]: value}
        for text in ("", *(mistakes_in_a_list(value) if key in (PROTOCOL_MAP, "listeners") else ())):
            yield f"{key}={text}", others | {key: text}
    yield "the sample map", keys | {PROTOCOL_MAP: "CONTROLLER:PLAINTEXT," + ",".join(f"{p}:{p}" for p in PROTOCOLS)}
    for entry in keys[PROTOCOL_MAP].split(","):
        yield f"{entry} twice", keys | {PROTOCOL_MAP: f"{keys[PROTOCOL_MAP]},{entry.partition(':')[0]}:PLAINTEXT"}


def set_ups(keys):
    """Yield a label, the variables and the files. None stands for a directory. The first has no mistake."""
    for label, each in mistakes(keys):
        yield f"file: {label}", {}, {MOUNTED: each}
        variables = {f"KAFKA_{key.replace('_', '__').replace('.', '_').upper()}": each[key] for key in each}
        yield f"variables: {label}", variables, {}
    for variables in ({}, {"KAFKA_NUM_PARTITIONS": "2"}):
        for files in ({MOUNTED: None}, {DEFAULT: None}, {DEFAULT: keys}, {MOUNTED: {}, DEFAULT: keys}):
            yield f"{list(files)} with {variables}", variables, files


@pytest.fixture(scope="module")
def cases(tmp_path_factory):
    need(None if NEWEST_KAFKA.is_dir() else f"{NEWEST_KAFKA.name} is not installed")
    directory, found = tmp_path_factory.mktemp("containers"), []
    for keys in NODES:
        first = len(found)
        for label, variables, files in set_ups(keys):
            root = directory / str(len(found))
            (root / "proc/self").mkdir(parents=True)
            for name, content in files.items():
                (root / name if content is None else (root / name).parent).mkdir(parents=True)
                if content is not None:
                    (root / name).write_text(render_properties(content))
            found.append((f"{keys[PROTOCOL_MAP]}; {label}", root, variables, first))
    program = Path(__file__).with_name("config_parser") / "ReadConfigs.java"
    request = json.dumps([{"root": str(root), "variables": variables} for _, root, variables, _ in found])
    command = ["java", "-XX:TieredStopAtLevel=1", "-cp", f"{NEWEST_KAFKA}/*", program]
    done = subprocess.run(command, input=request, capture_output=True, text=True, timeout=600)
    assert done.returncode == 0, done.stderr
    results = json.loads(done.stdout)
    return [Case(*each[:3], result, results[each[3]]) for each, result in zip(found, results, strict=True)]


@pytest.fixture(scope="module")
def outcomes(cases):
    """Each case with our config or error. The directory that Kafka would use is a volume."""
    found = []
    for case in cases:
        volume = case.kafka.get("directory", "/tmp/kafka-logs")
        (case.root / "proc/self/mountinfo").write_text(f"1 0 0:1 / / rw - overlay\n2 1 8:1 /v {volume} rw - ext4\n")
        try:
            found.append((case, read_container(case.variables, case.root).config()))
        except ConfigError as error:
            if case.kafka is case.intended:
                raise
            found.append((case, error))
    return found


def open_ports(config):
    ports = {each.bind.port for each in config.listeners if not (each.tls or each.sasl)}
    # Differs from Kafka: beside secured clients, a controller without an entry and without keys starts with a warning.
    # Beside logins, only a node that has data does.
    is_named = any("anyone who reaches the controller" in each for each in config.properties.warnings)
    if config.controller_link.protocol == "PLAINTEXT" and config.controller_bind.host != "127.0.0.1" and not is_named:
        ports.add(config.controller_bind.port)
    return ports


def test_no_port_is_open_where_kafka_refuses_or_secures(outcomes):
    opened = []
    for case, ours in outcomes:
        protocols = case.kafka.get("protocols", case.intended["protocols"])
        if not isinstance(ours, ConfigError) and any(protocols.get(str(it)) != "PLAINTEXT" for it in open_ports(ours)):
            opened.append(case.label)
    assert not opened, "\n".join(opened)


def test_no_open_listener_that_kafka_accepts_is_refused(outcomes):
    refused = [case for case, ours in outcomes if isinstance(ours, ConfigError) and "asks for security" in str(ours)]
    assert len(refused) > 100
    assert not [case.label for case in refused if "error" not in case.kafka]


def test_the_data_is_on_the_volume_that_kafka_would_use(outcomes):
    started = [
        (case, ours) for case, ours in outcomes if "error" not in case.kafka and not isinstance(ours, ConfigError)
    ]
    assert len(started) > 100
    assert not [case.label for case, ours in started if ours.log_dir != case.kafka["directory"]]
