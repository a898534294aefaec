"""The console on a cluster that it did not start. CONSOLE_PICTURES names a directory for a picture of each page."""

import json
import os
import re
import subprocess
import threading
from base64 import b64encode
from contextlib import contextmanager, suppress
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from blumfeld.sync import Producer
from tests.console.pages import button, expect, stat
from tests.e2e.commands.consoles import standalone_console

AXE = Path(__file__).parents[2] / "build" / "axe-4.11"
#: Address -> a text that shows that the page has loaded.
PAGES = {
    "cluster": "shipping",
    "topics": "7 days",
    "topics/orders": "the largest of",
    "topics/orders/groups": "The lag is that in",
    "topics/orders/partitions": "Offsets held",
    "topics/orders/configuration": "cleanup.policy",
    "topics/failed/dead-letters": "Select all",
    "groups": "shipping",
    "groups/shipping": "The lag leaves out",
    "schemas": "No schema registry",
    "transactions": "No transaction is open",
    "access": "no authorizer",
    "brokers": "Settings of broker",
}


@pytest.fixture(scope="module")
def console(lab):
    cluster, own = lab
    for name, partitions in (("orders", 2), ("clicks", 1), ("failed", 1), ("prod.fraud.scores.by-region.v2", 1)):
        cluster.create_topic(name, partitions=partitions, retention_ms="604800000")
    with Producer(bootstrap_servers=cluster.bootstrap) as producer:
        for number in range(300):
            producer.send("orders", json.dumps({"id": number, "city": "Bonn"}), partition=number % 2)
            producer.send("clicks", "x")
        for error in ("Timeout", "Unknown city"):
            producer.send(
                "failed", "x", headers={"__streams.errors.topic": "clicks", "__streams.errors.message": error}
            )
    own.post("group/seek", name="shipping", topic="orders", partition=0, to="100")
    own.post("group/seek", name="sink", topic="orders", to="end")
    own.post("group/seek", name="sink", topic="clicks", to="beginning")
    with standalone_console("-b", cluster.bootstrap) as console:
        yield console


@pytest.fixture(scope="module")
def axe():
    if not (script := AXE / "node_modules/axe-core/axe.min.js").exists():
        subprocess.run(["npm", "install", "--silent", "--prefix", AXE, "axe-core@~4.11.0"], check=True)
    return script.read_text()


def check_contrast(page, axe, name):
    page.evaluate(axe)
    found = page.evaluate("axe.run({runOnly: ['color-contrast', 'link-in-text-block']})")
    if directory := os.environ.get("CONSOLE_PICTURES"):
        page.screenshot(path=f"{directory}/{name.replace('/', '-')}.png", scale="css")
    assert found["passes"]
    return [(name, each["html"], each["failureSummary"]) for rule in found["violations"] for each in rule["nodes"]]


def test_the_first_page_leads_with_the_lagging_groups_and_folds_the_test_load_away(console, page):
    page.goto(console.url)
    groups = page.get_by_role("region", name="Most lagging groups")
    expect(groups.locator("tbody tr")).to_have_text([re.compile(r"^sink.*300$"), re.compile(r"^shipping.*50 to 200$")])
    assert groups.bounding_box()["y"] < page.get_by_role("region", name="Nodes").bounding_box()["y"]
    expect(button(page, "Start test load")).to_be_hidden()
    page.get_by_text("Test load", exact=True).click()
    expect(button(page, "Start test load")).to_be_visible()


def test_a_topic_opens_with_its_figures_and_keeps_rare_actions_in_a_menu(console, page):
    page.goto(f"{console.url}#/topics/orders/groups")
    figures = {"Records": "300", "Retention": "7 days", "Replication": "3 replicas", "Consumer lag": "50 to 200"}
    for label, text in (figures | {"Size": re.compile(r"KiB$")}).items():
        expect(stat(page, label)).to_have_text(text)
    expect(page.get_by_role("row", name="sink").get_by_role("cell").last).to_have_text("0")
    expect(button(page, "Delete topic")).to_be_hidden()
    actions = page.get_by_text("Actions", exact=True)
    actions.focus()
    for key in ("Enter", "Tab", "Enter"):
        page.keyboard.press(key)
    expect(page.get_by_role("dialog")).to_contain_text("Add partitions to orders")
    page.keyboard.press("Escape")
    expect(actions).to_be_focused()


@pytest.mark.parametrize(("address", "text", "name"), [("topics", "ORD", "orders"), ("groups", "ship", "shipping")])
def test_back_keeps_a_filter(console, page, address, text, name):
    page.goto(f"{console.url}#/{address}")
    page.get_by_label("Filter by name").fill(text)
    expect(page.locator("tbody tr")).to_have_count(1)
    page.get_by_role("link", name=name).click()
    expect(page.get_by_role("heading", name=name)).to_be_visible()
    page.go_back()
    expect(page.get_by_label("Filter by name")).to_have_value(text)
    expect(page.locator("tbody tr")).to_have_count(1)


@pytest.mark.parametrize(("theme", "width"), [("light", 1360), ("dark", 1360), ("light", 400)])
def test_every_page_has_enough_contrast_and_fits_the_window(console, page, axe, theme, width):
    page.emulate_media(color_scheme=theme, reduced_motion="reduce")
    page.set_viewport_size({"width": width, "height": 860})
    problems = []
    for address, text in PAGES.items():
        page.goto(f"{console.url}#/{address}")
        expect(page.locator("main")).to_contain_text(text)
        if address == "topics/orders":
            page.locator(".record summary").first.click()
        problems += check_contrast(page, axe, f"{theme}-{width}-{address}")
        wide = "[...document.querySelectorAll('html, .scroll')].filter((it) => it.scrollWidth > it.clientWidth).length"
        problems += [(address, "scrolls sideways")] * page.evaluate(wide)
    assert not problems


@contextmanager
def proxy_with_password(port):
    """Like nginx with auth_basic, which also passes the Authorization header on."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            status, headers, body = 401, [("WWW-Authenticate", 'Basic realm="console"')], b""
            if self.headers["Authorization"] == "Basic " + b64encode(b"ann:secret").decode():
                connection = HTTPConnection("127.0.0.1", port)
                connection.request("GET", self.path, headers=dict(self.headers))
                with connection.getresponse() as response:
                    status, headers, body = response.status, response.getheaders(), response.read()
                connection.close()
            with suppress(ConnectionError):
                self.send_response(status)
                for header in headers:
                    self.send_header(*header)
                self.end_headers()
                self.wfile.write(body)

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server.server_port
        server.shutdown()


@pytest.mark.parametrize("token", ["", "a-token-of-the-test"])
def test_the_console_works_behind_a_proxy_with_basic_authentication(lab, console, browser, monkeypatch, token):
    if token:
        monkeypatch.setenv("BLUMFELD_CONSOLE_TOKEN", token)
    with standalone_console("-b", lab[0].bootstrap) as own, proxy_with_password(own.port) as port:
        page = browser.new_page()
        page.goto(f"http://ann:secret@127.0.0.1:{port}/#/topics")
        if token:
            page.get_by_label("Token", exact=True).fill(token)
            page.keyboard.press("Enter")
        expect(page.get_by_role("link", name="orders")).to_be_visible()
        page.close()


def test_an_outage_is_a_short_list_with_one_step_and_the_brokers_show_their_state(lab, console, page, axe):
    page.emulate_media(reduced_motion="reduce")
    page.goto(f"{console.url}#/brokers/3")
    row = page.get_by_role("row", name="Broker 3")
    expect(row).to_contain_text(re.compile(r"in service.*iB.*iB"))
    for node in (2, 3):
        lab[0].kill(node)
    banner = page.get_by_role("alert").filter(has_text="Next step")
    expect(banner.locator(".cure")).to_have_text("Next step: start or reconnect nodes 2,3")
    assert 2 <= banner.get_by_role("listitem").count() <= 4
    expect(row).to_contain_text(re.compile("down|not responding"))
    problems = check_contrast(page, axe, "outage")
    page.get_by_role("link", name="Groups").click()
    expect(page.get_by_text(re.compile("this page cannot be loaded: no", re.IGNORECASE))).to_be_visible(timeout=60_000)
    expect(page.get_by_text("Loading…")).to_be_hidden()
    page.goto(f"{console.url}#/brokers/3")
    expect(row).to_be_visible()
    lab[0].kill(1)
    expect(row).to_contain_text("unknown")
    assert not problems + check_contrast(page, axe, "unreachable")
