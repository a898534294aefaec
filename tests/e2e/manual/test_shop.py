"""The shop of examples/shop, unchanged and with default arguments, is exact although each of its parts is killed."""

import itertools
import random
import re
import runpy
import textwrap
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress

import psutil
import pytest

from blumfeld import AclFilter, Avro, SerializationContext, load_settings, sync
from blumfeld.testing import local_cluster
from tests.e2e.manual.page_examples import ROOT

SHOP = ROOT / "examples" / "shop"
#: For `manage.py shell`. Each transaction notes its number as its last step, and so in the order of the commits.
CONCURRENT_PRICES = """
import itertools, random, time
from concurrent.futures import ThreadPoolExecutor
from django.db import connection, transaction
from shop.events import Price
from shop.models import Order
from shop.outbox import publish

def change_price(number):
    with transaction.atomic():
        publish("prices", product := f"product{number % 3}", Price(cents=number))
        time.sleep(random.random() / 50)
        Order.objects.create(customer=product, cents=number)
        transaction.set_rollback(number % 7 == 0)
    connection.close()

with ThreadPoolExecutor(8) as pool:
    list(pool.map(change_price, range(150)))
"""


class Customers:
    """Every fifth order is rolled back, and has a customer of its own. One of the threads also changes the price."""

    def __init__(self, shop):
        self.shop, self.accepted, self.declined_count = shop, {}, 0
        self._is_done = threading.Event()

    @contextmanager
    def ordering(self):
        with ThreadPoolExecutor() as pool:
            threads = [pool.submit(self._order, seed) for seed in range(3)]
            try:
                yield
            finally:
                self._is_done.set()
        for thread in threads:
            thread.result()

    def _order(self, seed):
        rng = random.Random(seed)
        for number in itertools.count(1):
            if self._is_done.wait(0.1):
                return
            if number % 5 == 0:
                status, _ = self.shop.call("/orders", customer="nobody", product="tea", card="declined")
                self.declined_count += status == 402
            elif seed == 0:
                self.shop.call("/prices/tea", cents=350 + number)
            else:
                status, order = self.shop.call("/orders", customer=f"customer{rng.randrange(5)}", product="tea")
                if status == 201:
                    self.accepted[order["id"]] = order["cents"]


def kill(process):
    """PostgreSQL's children have process groups of their own."""
    (parent := psutil.Process(process.pid)).suspend()
    for each in (*parent.children(), parent):
        with suppress(psutil.NoSuchProcess):
            each.kill()
    process.wait()


def test_totals_are_exact_and_orders_are_mailed_although_every_part_is_killed(tmp_path):
    local = runpy.run_path(str(SHOP / "local.py"))
    wait_for = local["wait_for"]
    with (
        local_cluster(file=SHOP / "blumfeld.yaml", secure=True) as cluster,
        local["running_shop"](cluster, tmp_path, REVIEW_DELAY_S="1") as shop,
    ):
        query, customers = shop.postgres.query, Customers(shop)

        def wait_for_orders():
            wanted = len(customers.accepted) + 20
            wait_for(lambda: len(customers.accepted) >= wanted)

        def wait_for_work():
            """The next kill hits a shop whose parts are all working again."""
            wait_for_orders()
            last = max(customers.accepted.copy())
            wait_for(lambda: query(f"SELECT 1 FROM shop_counted WHERE order_id = {last}"))
            wait_for(lambda: f"Receipt for order {last}\n" in shop.log("mailer"))

        with customers.ordering():
            wait_for_work()
            cluster.kill(node := cluster.leader("orders", 0))
            wait_for_work()
            cluster.start(node)
            for names in (["relay"], ["totals", "mailer"]):
                for name in names:
                    kill(shop.processes[name])
                wait_for_orders()
                for name in names:
                    shop.start(name)
                wait_for_work()
            kill(shop.postgres.process)
            # The outage must reach the handlers, and outlast the retries after which an error makes a dead letter.
            cluster.send("orders", cluster.read("orders", 1)[0].value)
            wait_for(lambda: "the database is down" in shop.log("totals"))
            attempts = shop.log("relay").count("will try again")
            wait_for(lambda: shop.log("relay").count("will try again") >= attempts + 5)
            shop.postgres.start()
            wait_for_work()

        wait_for(lambda: not query("SELECT 1 FROM shop_outbox"))
        cluster.wait_until_consumed("totals", "orders", timeout_s=120)
        cluster.wait_until_consumed("mailer", "emails", timeout_s=120)
        orders = dict(query("SELECT id, cents FROM shop_order"))
        # An order whose response was lost with PostgreSQL may be committed too.
        assert orders.items() >= customers.accepted.items()
        assert customers.declined_count > 10
        assert shop.call("/totals")[1] == dict(query("SELECT customer, sum(cents) FROM shop_order GROUP BY customer"))
        assert "nobody" not in shop.call("/totals")[1]
        for subject in (r"Receipt for order (\d+)", r"How was order (\d+)"):
            assert set(map(int, re.findall(subject, shop.log("mailer")))) == orders.keys()
        assert cluster.read("orders.dead") == cluster.read("dlq.mailer") == []

        prices = [value["cents"] for _, value in values_of(cluster, "prices")]
        assert prices == sorted(prices)
        wait_for(lambda: shop.call("/prices") == (200, {"tea": prices[-1]}))
        wait_for(lambda: shop.call("/health")[0] == 200)
        assert [process.poll() for process in shop.processes.values()] == [None] * 4
    # Django logs a traceback for each request during the outage. No other log may have one.
    (tmp_path / "web.log").unlink()


@pytest.fixture
def running(tmp_path):
    local = runpy.run_path(str(SHOP / "local.py"))
    with (
        local_cluster(file=SHOP / "blumfeld.yaml", secure=True) as cluster,
        local["running_shop"](cluster, tmp_path) as shop,
    ):
        yield cluster, shop, local["wait_for"]


def values_of(cluster, topic):
    reader, where = (
        Avro(load_settings(environment=cluster.environment).registry),
        SerializationContext(topic, "value", ()),
    )
    return [(record.key.decode(), reader.deserialize(record.value, where)) for record in cluster.read(topic)]


@pytest.mark.release
def test_two_relays_publish_concurrent_transactions_once_and_in_the_order_of_their_commits(running):
    cluster, shop, wait_for = running
    shop.processes["first relay"] = shop.processes["relay"]
    shop.start("relay")
    wait_for(lambda: shop.postgres.query("SELECT count(*) FROM pg_stat_activity WHERE query = 'COMMIT'")[0][0] >= 2)
    shop.manage("shell", "--verbosity=0", "-c", CONCURRENT_PRICES)
    wait_for(lambda: not shop.postgres.query("SELECT 1 FROM shop_outbox"))
    published = [(key, value["cents"]) for key, value in values_of(cluster, "prices") if key != "tea"]
    committed = shop.postgres.query("SELECT customer, cents FROM shop_order ORDER BY customer, id")
    assert sorted(published, key=lambda each: each[0]) == committed
    assert len(committed) == 128


@pytest.mark.release
def test_a_row_that_must_wait_does_not_make_the_relay_repeat_the_others(running):
    cluster, shop, wait_for = running
    with sync.Admin(load_settings(environment=cluster.environment).admin) as admin:
        admin.delete_acls([AclFilter(principal="User:relay", resource_name="orders")])
    # The permission is gone once a row stays.
    wait_for(lambda: shop.call("/orders", customer="ada", product="tea") and "try again" in shop.log("relay"))
    wait_for(lambda: shop.log("relay").count("try again") >= 4)
    subjects = [value["subject"] for _, value in values_of(cluster, "emails")]
    assert subjects == [f"Receipt for order {number + 1}" for number in range(len(subjects))]
    assert shop.call("/health")[1]["set_aside"] == {}


def test_the_page_about_databases_quotes_the_shop():
    source = "".join(each.read_text() for each in (SHOP / "shop").glob("*.py"))
    blocks = re.findall(r"```python\n(.*?)```", (ROOT / "docs" / "databases.md").read_text(), re.DOTALL)
    assert len(blocks) == 2
    for block in blocks:
        assert any(textwrap.indent(block, " " * width) in source for width in (4, 8)), block
