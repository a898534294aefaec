"""The fixtures come with Blumfeld. They start three secured nodes and a registry, with what blumfeld.yaml declares."""

import json

import pytest
from local import running_shop, wait_for


@pytest.fixture
def shop(blumfeld_clean, tmp_path):
    with running_shop(blumfeld_clean, tmp_path) as shop:
        yield shop


def test_only_a_committed_order_is_counted_and_mailed_in_the_trace_of_its_request(shop):
    assert shop.call("/orders", customer="ada", product="tea", card="declined")[0] == 402
    assert shop.call("/orders", customer="ada", product="tea") == (201, {"id": 2, "cents": 350})
    wait_for(lambda: shop.call("/totals") == (200, {"ada": 350}) and "Receipt for order 2" in shop.log("mailer"))
    shop.stop()
    assert "order 1" not in shop.log("mailer")
    spans = [json.loads(line) for line in (shop.directory / "traces").read_text().splitlines()]
    traces = {span["name"]: span["context"]["trace_id"] for span in spans}
    assert traces["POST /orders"] == traces["process orders"] == traces["process emails"]


def test_a_delayed_job_waits_until_it_is_due(shop):
    shop.call("/orders", customer="ada", product="tea")
    wait_for(lambda: "Receipt for order 1" in shop.log("mailer"))
    wait_for(lambda: shop.postgres.query("SELECT value->>'subject' FROM shop_outbox") == [("How was order 1?",)])
    shop.postgres.query("UPDATE shop_outbox SET not_before = now() RETURNING id")
    wait_for(lambda: "How was order 1?" in shop.log("mailer"))


def test_a_row_that_can_never_be_sent_is_reported_and_blocks_no_other(shop):
    too_large = "publish('emails', 'ada', Email(to='ada@example.com', subject='x' * 2_000_000))"
    invalid = "publish('emails', 'ada', Price(cents=1))"
    imports = "from shop.events import Email, Price; from shop.outbox import publish"
    shop.manage("shell", "--verbosity=0", "-c", f"{imports}; {too_large}; {invalid}")
    shop.call("/orders", customer="ada", product="tea")
    wait_for(lambda: "Receipt for order 1" in shop.log("mailer"))
    status, report = shop.call("/health")
    assert (status, len(report["set_aside"])) == (503, 2)
