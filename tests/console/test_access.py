"""The pages of a secured cluster: names that cannot match, the fix of a denial, and what a user may not see."""

import pytest

from blumfeld.sync import Producer
from cluster.errors import KafkaError
from tests.console.pages import button, dialog, expect, submit
from tests.e2e.commands.consoles import cluster_with_console, standalone_console
from tests.e2e.harness import wait_for


@pytest.fixture(scope="module")
def secured(tmp_path_factory):
    """Yield the console, and the client settings of the user bob, who has no permission."""
    directory = tmp_path_factory.mktemp("secured")
    with cluster_with_console(directory, "--secure", "-n", "1", "--no-registry", "--no-rest-proxy") as (lab, console):
        console.post("topic/create", name="orders", partitions=1, replicas=1)
        console.post("user/create", name="bob", password="his own")
        login = {"sasl.mechanism": "SCRAM-SHA-512", "sasl.username": "bob", "sasl.password": "his own"}
        place = {"bootstrap.servers": lab.bootstrap, "ssl.truststore.location": str(directory / "ca.pem")}
        yield console, login | place | {"security.protocol": "SASL_SSL"}


def test_a_wrong_token_gets_a_message(secured, page):
    page.goto(f"http://127.0.0.1:{secured[0].port}/")
    page.get_by_label("Token", exact=True).fill("wrong")
    button(page, "Open").click()
    expect(page.get_by_text("The token is wrong")).to_be_visible()


def test_names_that_can_never_match_are_refused(secured, page):
    console, _ = secured
    page.goto(console.url)
    page.get_by_role("link", name="Access").click()
    button(page, "Add entries").click()
    for user, topic, problem in (("bob ", "orders", "white space"), ("bob", "orders, payments", "No topic can have")):
        page.get_by_label("User", exact=True).fill(user)
        page.get_by_label("Name", exact=True).fill(topic)
        submit(page, "Add")
        expect(dialog(page)).to_contain_text(problem)
    for name in ("bob ", " "):
        console.post("user/create", 400, name=name, password="any")
    console.post("quota/set", 400, entity={"user": "User:bob"}, limits={"producer_byte_rate": "1M"})


def test_one_fix_lets_a_producer_write(secured, page):
    console, bob = secured

    def writes():
        try:
            with Producer(bob) as producer:
                return producer.send_and_wait("orders", "x")
        except KafkaError:
            return None

    assert not writes()
    page.goto(console.url)
    page.get_by_role("link", name="Access").click()
    page.get_by_role("link", name="Denials").click()
    page.get_by_role("row", name="describe on topic orders").get_by_role("button", name="Fix").click()
    submit(page, "Allow")
    expect(dialog(page)).to_have_count(0)
    wait_for(writes, "the write")


def test_a_user_who_may_not_describe_transactions_is_told_so(secured, page):
    settings = (word for key, value in secured[1].items() for word in ("-X", f"{key}={value}"))
    with standalone_console(*settings) as console:
        page.goto(console.url)
        page.get_by_role("link", name="Transactions").click()
        expect(page.get_by_text("Transactions may be missing")).to_be_visible()
        expect(page.get_by_text("No transaction is open")).to_have_count(0)


def test_on_a_phone_entries_and_quotas_can_be_removed_and_a_deletion_names_open_connections(secured, page):
    console, _ = secured
    form = {"user": "a-user-with-a-long-name", "resource_type": "TOPIC", "name": "prod.fraud.scores.by-region.v2"}
    console.post("acls/add", **console.get("acls/expand", **form, operation="DESCRIBE_CONFIGS", host="10.100.200.0/24"))
    console.post("quota/set", entity={"user": form["user"]}, limits={"producer_byte_rate": "4.1MB"})
    page.set_viewport_size({"width": 360, "height": 700})
    page.goto(console.url)
    page.get_by_role("link", name="Access").click()
    for tab, text in (("ACLs", form["name"]), ("Quotas", "4,100,000")):
        page.get_by_role("link", name=tab).click()
        box = page.locator("tr", has_text=text).get_by_role("button", name="Remove").bounding_box()
        assert box["x"] + box["width"] <= 360
    page.get_by_role("link", name="Users").click()
    page.locator("tr", has_text="bob").get_by_role("button", name="Delete").click()
    expect(dialog(page)).to_contain_text("closes its connections")
