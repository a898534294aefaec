"""The console on Apache Kafka and behind a TLS proxy, with the dead letters of a real Kafka Connect worker."""

import asyncio
import ssl
import subprocess
import threading
import time
from contextlib import contextmanager, suppress

import pytest

from blumfeld.sync import Producer
from testkit.local.free_ports import free_ports
from tests.console.pages import button, choose, confirm, dialog, expect, stat, submit
from tests.e2e.commands.consoles import standalone_console
from tests.e2e.harness import blumfeld, read_all, wait_for
from tests.interop.apache_kafka import running_kafka
from tests.interop.jvm import JAVA, KAFKA

TOKEN = "a-token-of-the-test"


@contextmanager
def tls_proxy(port, directory):
    """Yield the port of a proxy that ends TLS, and passes the requests on unchanged."""
    key, certificate = directory / "key.pem", directory / "certificate.pem"
    request = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=localhost"]
    subprocess.run([*request, "-keyout", key, "-out", certificate], check=True, capture_output=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)

    async def copy(reader, writer):
        with suppress(OSError):
            while data := await reader.read(2**16):
                writer.write(data)
        writer.close()

    async def forward(reader, writer):
        from_console, to_console = await asyncio.open_connection("127.0.0.1", port)
        await asyncio.gather(copy(reader, to_console), copy(from_console, writer))

    async def serve():
        async with await asyncio.start_server(forward, "127.0.0.1", own, ssl=context):
            is_listening.set()
            await asyncio.to_thread(is_done.wait)

    own, is_listening, is_done = free_ports(1), threading.Event(), threading.Event()
    threading.Thread(target=lambda: asyncio.run(serve()), daemon=True).start()
    try:
        assert is_listening.wait(30)
        yield own
    finally:
        is_done.set()


@pytest.fixture(scope="module")
def kafka(tmp_path_factory):
    with running_kafka(tmp_path_factory.mktemp("kafka")) as places:
        yield places["PLAINTEXT"]


@pytest.fixture(scope="module")
def url(kafka, tmp_path_factory):
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("BLUMFELD_CONSOLE_TOKEN", TOKEN)
        with standalone_console("-b", kafka) as own, tls_proxy(own.port, tmp_path_factory.mktemp("tls")) as port:
            yield f"https://127.0.0.1:{port}/"


@pytest.fixture
def page(browser, url):
    problems = []
    page = browser.new_page(ignore_https_errors=True)
    page.on("pageerror", lambda error: problems.append(error))
    page.goto(f"{url}#token={TOKEN}")
    expect(page.locator(".verdict")).to_contain_text("healthy")
    yield page
    page.close()
    assert not problems


def test_a_topic_is_written_a_group_is_moved_and_the_topic_is_deleted(kafka, url, page):
    blumfeld("topic", "create", "orders", "-p", "1", "-b", kafka)
    page.goto(f"{url}#/topics/orders")
    button(page, "Send record").click()
    page.locator("textarea[name=value]").fill("tea")
    submit(page, "Send")
    expect(page.locator(".record")).to_contain_text(["tea"])

    blumfeld("group", "seek", "billing", "--to", "end", "-t", "orders", "--timeout", "60s", "-b", kafka)
    page.goto(f"{url}#/groups/billing")
    button(page, "Move offsets").click()
    submit(page, "Preview")
    expect(dialog(page)).to_contain_text("repeats 1 record")
    submit(page, "Move")
    expect(stat(page, "Lag")).to_have_text("1")

    page.goto(f"{url}#/transactions")
    expect(page.get_by_text("No transaction is open")).to_be_visible()
    page.goto(f"{url}#/brokers/1?filter=message.max.bytes")
    button(page, "Edit message.max.bytes").click()
    expect(dialog(page).get_by_role("option", name="broker 1 only")).to_be_attached()

    page.goto(f"{url}#/topics/orders")
    choose(page, "Actions", "Delete topic")
    confirm(page, "orders", "Delete")
    expect(page.locator("#toast")).to_have_text("Deleted orders")
    refused = blumfeld(
        "topic", "alter", "__consumer_offsets", "--set", "cleanup.policy=delete", "-b", kafka, check=False
    )
    assert "must keep its cleanup.policy" in refused.stderr


def test_a_move_to_a_time_passes_the_marker_at_which_kafkas_lookup_stops(kafka, url, page):
    blumfeld("topic", "create", "timed", "-p", "1", "-b", kafka)
    start_ms = round(time.time() * 1000) - 3_600_000
    with Producer(bootstrap_servers=kafka, transactional_id="timed") as producer:
        for number in range(10):
            with producer.transaction():
                producer.send("timed", "v", timestamp_ms=start_ms + 1000 * number)
    assert blumfeld("cat", "-Q", "-t", f"timed:0:{start_ms + 5000}", "-b", kafka).stdout == "timed [0] offset 1\n"
    blumfeld("group", "seek", "timed", "--to", "end", "-t", "timed", "--timeout", "60s", "-b", kafka)
    page.goto(f"{url}#/groups/timed")
    button(page, "Move offsets").click()
    dialog(page).locator("[name=to]").fill(f"@{start_ms + 5000}")
    submit(page, "Preview")
    expect(dialog(page)).to_contain_text("repeats 5 records")


def test_the_dead_letters_of_connect_are_grouped_and_sent_back(kafka, url, page, tmp_path):
    for topic in ("events", "dlq.events"):
        blumfeld("topic", "create", topic, "-p", "1", "-b", kafka)
    with Producer(bootstrap_servers=kafka) as producer:
        for value in ('{"id": 1}', "not JSON"):
            producer.send("events", value)
    (jar,) = KAFKA.glob("connect-file-*.jar")
    (plugins := tmp_path / "plugins").mkdir()
    (plugins / jar.name).symlink_to(jar)
    worker = {
        "bootstrap.servers": kafka,
        "listeners": f"http://127.0.0.1:{free_ports(1)}",
        "key.converter": "org.apache.kafka.connect.storage.StringConverter",
        "value.converter": "org.apache.kafka.connect.json.JsonConverter",
        "value.converter.schemas.enable": "false",
        "offset.storage.file.filename": tmp_path / "offsets",
        "plugin.path": plugins,
        "plugin.discovery": "service_load",
    }
    sink = {
        "name": "archive",
        "connector.class": "FileStreamSink",
        "topics": "events",
        "file": tmp_path / "archive.txt",
        "errors.tolerance": "all",
        "errors.deadletterqueue.topic.name": "dlq.events",
        "errors.deadletterqueue.context.headers.enable": "true",
    }
    for name, settings in (("worker", worker), ("sink", sink)):
        (tmp_path / name).write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
    command = [*JAVA, "org.apache.kafka.connect.cli.ConnectStandalone", tmp_path / "worker", tmp_path / "sink"]
    with (tmp_path / "connect.log").open("wb") as log, subprocess.Popen(command, stdout=log, stderr=log) as connect:
        try:
            wait_for(lambda: read_all(kafka, "dlq.events", 1)[0] or None, "the dead letter", 180)
        finally:
            connect.kill()

    page.goto(f"{url}#/topics/dlq.events/dead-letters")
    expect(row := page.get_by_role("row", name="DataException")).to_contain_text("archive")
    row.get_by_role("checkbox").check()
    button(page, "Send 1 record back").click()
    submit(page, "Send")
    expect(page.locator("#toast")).to_have_text("Sent 1 record back")
    events = blumfeld("consume", "events", "--until", "end", "-b", kafka).stdout
    assert events.splitlines() == ['{"id": 1}', "not JSON", "not JSON"]
