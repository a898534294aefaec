"""What a container was given is used or named. What would open a secured node, or hide its data, is refused."""

import re
import subprocess
from contextlib import nullcontext
from itertools import combinations, permutations, product
from pathlib import Path

import pytest

from broker.log.names import CATALOGS
from cli.container.config_file import APACHE_DEFAULT_FILE, MOUNTED_FILES, OWN_FILE
from cli.container.inputs import Mount, is_within, parse_mounts
from cli.container.settings import read_container
from cluster.config.keys import EPHEMERAL_LOG_DIR
from cluster.config.open_listeners import PROTOCOLS
from cluster.config.values import ConfigError
from tests.unit.cli.container.derived_settings import MAP, OWN, derive, meta, said

VOLUMES = (OWN, "/var/lib/kafka/data", "/bitnami", "/tmp/kafka-logs", "/tmp/kraft-combined-logs", "/kafka")
SECURED = b"listeners=SASL_PLAINTEXT://:9092\nsasl.enabled.mechanisms=SCRAM-SHA-256\n"
ROLES = {"KAFKA_PROCESS_ROLES": "broker,controller"}


@pytest.mark.parametrize("volumes", [each for size in (0, 1, 2) for each in combinations(VOLUMES, size)])
def test_the_data_goes_to_a_volume_and_any_other_volume_is_named(volumes):
    settings = derive(volumes=volumes)
    config = settings.config()
    used = [each for each in volumes if is_within(config.log_dir, each)]
    assert bool(used) == bool(volumes) != config.properties.boolean(EPHEMERAL_LOG_DIR)
    assert all(f"volume at {each} is not used" in said(settings) for each in set(volumes) - {*used, OWN})


@pytest.mark.parametrize("volume", VOLUMES[1:])
def test_earlier_data_stays_in_use_until_it_is_moved_as_the_warning_says(volume):
    settings = derive(volumes=[volume], data=[OWN])
    assert settings.config().log_dir == OWN
    target = said(settings).partition(f"move the files of {OWN}, also hidden ones, to ")[2]
    moved = derive(volumes=[volume], data=[target])
    assert (moved.config().log_dir, said(moved), is_within(target, volume)) == (target, "", True)


@pytest.mark.parametrize("volume", VOLUMES[1:])
def test_a_start_without_the_volume_leaves_nothing_that_hides_its_data(volume):
    directory = derive(volumes=[volume]).config().log_dir
    given = {"volumes": [volume], "data": [OWN, directory]}
    if volume in VOLUMES[1:3]:
        assert derive(**given).config().log_dir == directory
    else:
        with pytest.raises(ConfigError, match=f"KAFKA_LOG_DIRS={directory}"):
            derive(**given)
    for used, other in permutations(given["data"]):
        warnings = said(derive({"KAFKA_LOG_DIRS": used}, **given))
        assert f"the data in {other} is not used" in warnings
        assert "move the files" not in warnings


@pytest.mark.parametrize("volume", ["/var/lib/kafka", "/bitnami/kafka", "/mine"])
@pytest.mark.parametrize("below", ["", "/logs"])
def test_the_data_of_a_removed_variable_stops_the_start(tmp_path, volume, below):
    files = {
        f"{volume}{below}/meta.properties": meta(1),
        "/proc/self/mountinfo": f"2 1 8:1 /v {volume} rw - ext4".encode(),
    }
    for name, content in files.items():
        (tmp_path / name[1:]).parent.mkdir(parents=True)
        (tmp_path / name[1:]).write_bytes(content)
    with pytest.raises(ConfigError, match=f"set KAFKA_LOG_DIRS={volume}{below} ") as refusal:
        read_container({}, tmp_path)
    confirmation = tmp_path / str(refusal.value).partition("create the file /")[2]
    confirmation.parent.mkdir(parents=True)
    confirmation.touch()
    assert read_container({}, tmp_path).config().log_dir != volume + below
    confirmation.unlink()
    assert read_container({}, tmp_path, has_started=True).config().log_dir != volume + below


@pytest.mark.parametrize("identity", [{"KAFKA_NODE_ID": "2"}, {"KAFKA_CLUSTER_ID": "another"}])
def test_nodes_may_share_a_volume(identity):
    assert not said(derive({"KAFKA_LOG_DIRS": "/shared/b"} | identity, ["/shared"], data=["/shared/a"]))


def test_a_directory_on_no_mount_is_named_and_the_object_store_is_no_cure():
    variables = {"KAFKA_LOG_DIRS": "/var/lib/kafka/data", "KAFKA_BLUMFELD_REMOTE_STORAGE_URL": "file:///store"}
    (warning,) = derive(variables, ["/store"]).node.warnings
    assert warning.startswith("/var/lib/kafka/data is on no mount")


def test_a_generated_id_that_the_next_container_would_not_get_is_named():
    variables = {"KAFKA_ZOOKEEPER_CONNECT": "zk", "KAFKA_ADVERTISED_LISTENERS": "PLAINTEXT://kafka:9092"}
    before = {"data": [OWN], "owner": derive(variables).config().node_id}
    assert not said(derive(variables, **before))
    variables["KAFKA_ADVERTISED_LISTENERS"] += ",HOST://localhost:19092"
    assert f"set KAFKA_BROKER_ID={before['owner']}" in said(derive(variables, **before))


def test_bitnamis_variable_for_the_config_directory_is_followed():
    variables, files = {"KAFKA_MOUNTED_CONF_DIR": "/conf/"}, {"/conf/server.properties": SECURED}
    assert derive(variables, files=files).config().is_secured
    assert "/conf/server.properties does not exist" in said(derive(variables))
    with pytest.raises(ConfigError, match="less protected"):
        derive(variables | {"KAFKA_CFG_LISTENERS": "PLAINTEXT://:9092"}, files=files)
    with pytest.raises(ConfigError, match="asks for security"):
        derive(variables, files={"/conf/certs/kafka.keystore.jks": b"key"}).config()


def test_the_manuals_command_moves_hidden_files_too_and_creates_the_directory(tmp_path):
    manual = (Path(__file__).parents[4] / "docs/deployment.md").read_text()
    names = {"meta.properties", *CATALOGS}
    (tmp_path / "OLD").mkdir()
    for name in names:
        (tmp_path / "OLD" / name).touch()
    subprocess.run(["bash", "-c", re.search("--volumes-from .* -c '(.*)'", manual)[1]], cwd=tmp_path, check=True)
    assert {each.name for each in (tmp_path / "NEW").iterdir()} == names


@pytest.mark.parametrize(
    ("variables", "volume"),
    [({"KAFKA_LOG_DIRS": "/tmp/logs"}, "/var/lib/kafka/data"), ({}, "/var/lib/kafak"), (ROLES, "/kafka")],
)
def test_a_volume_beside_an_ephemeral_directory_is_named_with_a_cure(variables, volume):
    target = said(derive(variables, [volume])).partition("set KAFKA_LOG_DIRS=")[2]
    assert (target, said(derive({"KAFKA_LOG_DIRS": target}, [volume]))) == (volume, "")


@pytest.mark.parametrize(
    ("source", "kind", "is_lasting"),
    [
        ("/var/lib/docker/volumes/shop_data/_data", "ext4", True),
        (f"/var/lib/docker/volumes/{'a1' * 32}/_data", "ext4", False),
        ("/var/lib/kubelet/pods/1/volumes/kubernetes.io~empty-dir/data", "xfs", False),
        ("/", "tmpfs", False),
        ("/data", "tmpfs", True),
        ("/", "ceph", True),
    ],
)
def test_a_mount_lasts_unless_it_is_known_to_end_with_its_container(source, kind, is_lasting):
    line = rf"9 1 8:1 {source} /my\040data ro,relatime master:1 - {kind} /dev/sda rw"
    assert parse_mounts(line) == {"/my data": Mount(is_lasting, is_writable=False)}


@pytest.mark.parametrize("path", [*MOUNTED_FILES, OWN_FILE, APACHE_DEFAULT_FILE])
@pytest.mark.parametrize("mistake", ["directory", "broken link", "file as its directory"])
def test_a_config_path_is_used_or_refused(tmp_path, path, mistake):
    assert derive(files={path: SECURED}).config().is_secured
    file = tmp_path / path[1:]
    file.parent.mkdir(parents=True)
    if mistake == "directory":
        file.mkdir()
    elif mistake == "broken link":
        file.symlink_to("missing")
    else:
        file.parent.rmdir()
        file.parent.write_bytes(SECURED)
    with pytest.raises(ConfigError, match="cannot be read"):
        read_container({}, tmp_path)


def test_two_mounted_files_are_refused():
    with pytest.raises(ConfigError, match="mount only one"):
        derive(files=dict.fromkeys(MOUNTED_FILES[:2], SECURED))


@pytest.mark.parametrize("path", [APACHE_DEFAULT_FILE, "/mnt/shared/config/sever.properties", "/a/server.properties"])
def test_a_file_that_kafka_would_not_read_either_is_named(path):
    assert f"reads no settings from {path}" in said(derive(ROLES, files={path: SECURED}))


def test_a_file_that_earlier_releases_did_not_read_hides_no_data():
    given = {"files": {APACHE_DEFAULT_FILE: b"log.dirs=/tmp/logs"}, "data": [OWN]}
    with pytest.raises(ConfigError, match=f"set KAFKA_LOG_DIRS={OWN}"):
        derive(**given)
    assert derive({"KAFKA_LOG_DIRS": OWN}, **given).config().log_dir == OWN


@pytest.mark.parametrize(
    ("key", "value"),
    [
        ("CFG_LISTENERS", "PLAINTEXT://:9092"),
        ("CFG_LISTENER_SECURITY_PROTOCOL_MAP", "SASL_PLAINTEXT:PLAINTEXT"),
        ("CFG_SSL_CLIENT_AUTH", "none"),
        ("TLS_SSL_CLIENT_AUTH", "none"),
        ("CFG_ALLOW_EVERYONE_IF_NO_ACL_FOUND", "true"),
    ],
)
def test_no_variable_weakens_bitnamis_file(key, value):
    listeners = SECURED.replace(b":9092", b":9092,SSL://:9094")
    files = {MOUNTED_FILES[2]: listeners + b"ssl.client.auth=required\nauthorizer.class.name=Any"}
    assert derive({"KAFKA_CFG_NODE_ID": "5"}, files=files).node.values["node.id"] == "5"
    with pytest.raises(ConfigError, match="less protected"):
        derive({f"KAFKA_{key}": value}, files=files)


@pytest.mark.parametrize(("name", "old", "new"), list(product(("OUT", "CONTROLLER"), PROTOCOLS, PROTOCOLS)))
def test_no_variable_takes_tls_or_the_login_from_a_listener_of_bitnamis_file(name, old, new):
    file = f"listeners=OUT://:9092,CONTROLLER://:9093\nlistener.security.protocol.map={name}:{old}"
    is_weaker = any(layer in old and layer not in new for layer in ("SSL", "SASL"))
    with pytest.raises(ConfigError, match=f"{name} less protected") if is_weaker else nullcontext():
        derive({MAP: f"{name}:{new}"}, files={MOUNTED_FILES[2]: file.encode()})


@pytest.mark.parametrize("protocol", PROTOCOLS[1:])
def test_a_reversed_entry_of_the_map_opens_no_listener(protocol):
    with pytest.raises(ConfigError, match="asks for security"):
        derive({"KAFKA_LISTENERS": "OUT://:9092", MAP: f"{protocol}:OUT"}).config()


@pytest.mark.parametrize(
    "demand",
    [
        {"KAFKA_SSL_CLIENT_AUTH": "required"},
        {"KAFKA_LISTENER_NAME_OUT_PLAIN_SASL_JAAS_CONFIG": "Module required;"},
        {"KAFKA_OPTS": "-Djava.security.auth.login.config=/users.conf"},
        {"KAFKA_SSL_KEYSTORE_FILENAME": "kafka.jks"},
        {"KAFKA_BLUMFELD_FIRST_USERS": "SCRAM-SHA-256=[name=admin,password=secret]"},
    ],
)
@pytest.mark.parametrize("listeners", [{}, {"KAFKA_LISTENERS": "OUT://:9092"}])
def test_a_listener_is_open_beside_security_settings_only_if_a_setting_says_so(demand, listeners):
    assert not derive(listeners).config().is_secured
    with pytest.raises(ConfigError, match="asks for security"):
        derive(listeners | demand).config()
    settings = derive({"KAFKA_LISTENERS": "OUT://:9092", MAP: "OUT:PLAINTEXT"} | demand)
    assert "no listener is protected by" in "".join(settings.config().properties.warnings)
