"""The console's page in Chromium, on a real cluster. CONSOLE_PICTURE names a file for the picture of a failover."""

import json
import os
import re
import socket
import time
from pathlib import Path

import pytest

from blumfeld import Avro, SchemaRegistry, SchemaText
from blumfeld.sync import Producer, ShareConsumer
from cluster.errors import KafkaError
from tests.console.pages import button, choose, expect, stat
from tests.e2e.commands.consoles import cluster_with_console, standalone_console
from tests.e2e.harness import blumfeld, wait_for

MARKUP = "<img src=x onerror=alert(1)>"


def test_killing_a_leader_shows_the_new_leader_the_cause_the_stall_and_no_loss(lab, page):
    cluster, console = lab
    page.goto(console.url)
    expect(page.get_by_text("No topics yet")).to_be_visible()
    button(page, "Start test load").click()
    expect(stat(page, "Acknowledged")).to_have_text(re.compile(r"^1,\d{3}$|^[2-9],\d{3}$"))
    leader = cluster.leader("test-load")
    row = page.get_by_role("row", name="test-load/0")
    expect(row.get_by_role("img", name=f"Node {leader}: leader")).to_be_visible()

    button(page, f"Kill node {leader}").click()
    expect(row.get_by_role("img", name=re.compile(f"Node {leader}: out of sync, .* behind"))).to_be_visible()
    expect(row.get_by_role("img", name=re.compile(f"Node [^{leader}]: leader"))).to_be_visible()
    timeline = page.get_by_role("region", name="Timeline")
    expect(timeline).to_contain_text(f"You killed node {leader}")
    expect(timeline.locator(".event.decision", has_text=f"test-load/0: leader {leader} →")).to_contain_text("fenced")
    expect(page.locator("#throughput path.curve").first).to_be_attached()
    page.locator("#throughput").hover()
    expect(page.locator("#throughput .values")).to_contain_text(re.compile(r"written: [\d,.]+ records/s"))
    page.mouse.move(0, 0)
    expect(timeline).to_contain_text("Writes resumed after")
    incident = page.locator(".incidents p", has_text="You killed")
    expect(incident).to_contain_text(re.compile(f"You killed node {leader}; nodes? .* took over .* paused for .* ms;"))
    if picture := os.environ.get("CONSOLE_PICTURE"):
        page.wait_for_timeout(6000)
        page.screenshot(path=picture)

    button(page, f"Start node {leader}").click()
    expect(page.locator("header")).to_contain_text(re.compile(r"(?<!un)healthy"))
    button(page, "Stop and check").click()
    expect(page.get_by_text("Everything was read again: 0 lost, 0 duplicated, 0 out of order.")).to_be_visible()
    expect(stat(page, "Lost")).to_have_text("0")
    expect(incident).to_contain_text("it lost nothing.")
    expect(stat(page, "Longest stall")).to_have_text(re.compile(r"^[1-9][\d,]* m?s$"))


def test_a_topic_is_created_and_written_by_keyboard_and_its_records_stay_text(lab, page):
    page.goto(f"{lab[1].url}#/topics")
    button(page, "Create topic").focus()
    page.keyboard.press("Enter")
    expect(page.get_by_label("Name", exact=True)).to_be_focused()
    page.keyboard.type("not valid\n")
    expect(page.get_by_role("alert")).to_contain_text("INVALID_TOPIC")
    page.get_by_label("Name", exact=True).fill("notes")
    page.keyboard.press("Enter")
    expect(page.get_by_text("No records")).to_be_visible()

    button(page, "Send record").press("Enter")
    value = f'{{"id":12345678901234567890,"note":"{MARKUP}"}}'
    expect(page.get_by_role("dialog").get_by_label("Key", exact=True)).to_be_focused()
    for text in (MARKUP, "", value, "", "", "", "", "", "", f"{MARKUP}={MARKUP}", ""):
        page.keyboard.type(text)
        page.keyboard.press("Tab")
    page.keyboard.press("Enter")
    page.locator(".record summary").press("Enter")
    expect(page.locator(".record pre").nth(1)).to_have_text(
        f'{{\n  "id": 12345678901234567890,\n  "note": "{MARKUP}"\n}}'
    )
    expect(page.locator(".record h3").last).to_contain_text("Header <img src")
    expect(page.locator("main img")).to_have_count(0)

    page.get_by_label("Follow").check()
    lab[1].post("records/send", topic="notes", value="00ff41", hex=True)
    page.locator(".record", has_text="0x00ff41").click()
    expect(page.locator("pre.hex")).to_contain_text("00 ff 41")

    page.get_by_role("link", name="configuration").click()
    button(page, "Edit retention.ms").click()
    page.get_by_label("Value").fill("0")
    page.keyboard.press("Enter")
    expect(page.get_by_role("dialog")).to_contain_text("Retention will remove up to")
    page.get_by_label("Remove these records").check()
    page.get_by_label("Value").fill("1")
    with page.expect_request(lambda request: request.url.endswith("topic/configure")) as asked:
        page.keyboard.press("Enter")
    assert asked.value.post_data_json["dry_run"], "the confirmation was for another value"
    expect(page.get_by_label("Remove these records")).not_to_be_checked()
    page.get_by_label("Value").fill("123456789")
    page.keyboard.press("Enter")
    expect(page.get_by_role("row", name="set for this topic 123456789")).to_be_visible()
    page.get_by_role("link", name="history").click()
    expect(page.locator(".timeline")).to_contain_text("123456789")
    page.get_by_role("link", name="configuration").click()
    button(page, "Edit cleanup.policy").click()
    page.get_by_label("Value").fill("compact")
    page.keyboard.press("Enter")
    page.get_by_label("Remove these records").check()
    button(page, "Save").click()
    expect(page.get_by_role("row", name="cleanup.policy set for this topic compact")).to_be_visible()


def test_the_newest_records_are_found_behind_transactions_and_typed_times_are_local(lab, browser):
    cluster, console = lab
    cluster.create_topic("payments")
    page = browser.new_page(timezone_id="Asia/Tokyo")
    with Producer(bootstrap_servers=cluster.bootstrap, transactional_id="payer") as producer:
        for count, end in ((100, producer.commit), (260, producer.abort), (3, producer.flush)):
            producer.begin()
            for number in range(count):
                producer.send("payments", str(number))
            producer.flush()
            end()
        page.goto(f"{console.url}#/topics/payments")
        expect(page.locator(".record")).to_have_count(50)
        expect(page.locator(".record code").nth(1)).to_have_text("99")
        expect(page.get_by_role("alert")).to_contain_text("holds back 3 offsets")
        page.get_by_label("From").fill(page.locator(".record time").last.inner_text())
        page.get_by_label("Text contains").fill("99")
        button(page, "Search").click()
        expect(page.locator(".record")).to_have_count(1)
        expect(page.get_by_text(re.compile(r"^From [-\d]+ [:\d]+ \(Asia/Tokyo\)"))).to_be_visible()
        producer.abort()
    page.close()


def test_older_records_gaps_and_a_recreated_topic_are_shown_and_a_search_has_an_address(lab, page):
    cluster, console = lab
    cluster.create_topic("events")
    records = page.locator(".record")

    def send(numbers):
        # A transaction makes all records visible at once.
        with Producer(bootstrap_servers=cluster.bootstrap, transactional_id="events") as producer:
            producer.begin()
            for number in numbers:
                producer.send("events", f'{{"n": {number}}}')
            producer.commit()
        wait_for(lambda: not console.post("records/search", topic="events")["held_back"] or None, "the commit")

    send(range(70))
    page.goto(f"{console.url}#/topics/events/records?from=99999")
    expect(page.get_by_text("No records from there on")).to_be_visible()
    page.get_by_label("From").fill("")
    page.get_by_text("More filters").click()
    page.get_by_label("JSON field").fill("n")
    button(page, "Search").click()
    expect(page).to_have_url(re.compile(r"records\?field=n$"))
    page.reload()
    expect(page.get_by_text("50 of 70 matches shown")).to_be_visible()
    button(page, "Older").click()
    expect(records).to_have_count(70)
    expect(button(page, "Older")).to_have_count(0)

    send(range(70, 150))
    page.get_by_label("Follow").check()
    expect(page.locator(".record-gap")).to_have_text("30 records skipped")
    expect(page.locator(".record-gap + .record")).to_contain_text('{"n": 69}')
    console.post("topic/delete", name="events")
    console.post("topic/create", name="events", partitions=1, replicas=3)
    send([1])
    expect(page.get_by_text("deleted and created again")).to_be_visible()
    expect(records).to_have_count(1)


def test_a_large_value_is_shown_copied_downloaded_and_exported_whole(lab, page):
    cluster, console = lab
    cluster.create_topic("letters")
    value = json.dumps({"text": "x" * 20_000, "phone": "\u202a+49"}, ensure_ascii=False)
    page.context.grant_permissions(["clipboard-read", "clipboard-write"])
    page.goto(f"{console.url}#/topics/letters")
    button(page, "Send record").click()
    page.locator("textarea[name=value]").fill(value)
    page.locator("textarea[name=headers]").fill("h=1\nh=2")
    button(page, "Send").click()
    page.locator(".record summary").click()
    button(page, "Show more").click()
    expect(page.locator(".record .json-string").last).to_have_text('"\\u202a+49"')
    button(page, "Copy value").click()
    expect(page.locator("#toast")).to_have_text("Copied the value")
    assert page.evaluate("navigator.clipboard.readText()") == value

    def download(label):
        with page.expect_download() as started:
            choose(page, "More", label) if label == "Export" else button(page, label).click()
        return Path(started.value.path()).read_bytes()

    assert download("Download value") == value.encode()
    line = json.loads(download("Export"))
    assert (line["value"], [each["value"] for each in line["headers"]]) == (value, ["1", "2"])


def test_topics_are_sorted_and_one_is_deleted_after_its_name_was_typed(lab, page):
    cluster, console = lab
    for name, partitions in (("sorted-a", 1), ("sorted-b", 2)):
        cluster.create_topic(name, partitions=partitions)
    page.goto(f"{console.url}#/topics")
    page.get_by_label("Filter by name").fill("sorted-")
    button(page, "Partitions").click()
    expect(page.locator("tbody a")).to_have_text(["sorted-b", "sorted-a"])
    page.get_by_role("link", name="sorted-b").click()
    choose(page, "Actions", "Delete topic")
    expect(page.get_by_role("dialog")).to_contain_text("blumfeld salvage undo")
    page.get_by_label("Type the name").fill("sorted-a")
    button(page, "Delete").click()
    expect(page.get_by_role("dialog")).to_contain_text('The name is "sorted-b"')
    page.get_by_label("Type the name").fill("sorted-b")
    button(page, "Delete").click()
    expect(page.locator("tbody a", has_text="sorted-")).to_have_text(["sorted-a"])


def test_the_offsets_of_a_group_with_an_awkward_name_are_previewed_and_moved(lab, page):
    cluster, console = lab
    name = f"a/b %zz #{MARKUP}"
    cluster.create_topic("bills")
    console.post("records/send", topic="bills", value="a")
    console.post("group/seek", name=name, topic="bills", to="end")
    page.goto(f"{console.url}#/groups")
    page.get_by_role("link", name=name).click()
    expect(stat(page, "Lag")).to_have_text("0")
    button(page, "Move offsets").click()
    button(page, "Preview").click()
    expect(page.get_by_role("dialog").get_by_role("row", name="0 1 0")).to_be_visible()
    expect(page.get_by_role("dialog")).to_contain_text("The group repeats 1 record.")
    assert console.get("group", name=name)["total_lag"] == 0
    button(page, "Move").click()
    expect(stat(page, "Lag")).to_have_text("1")
    button(page, "Move offsets").click()
    page.get_by_label("To: beginning").fill("end")
    button(page, "Preview").click()
    expect(page.get_by_role("dialog").get_by_role("row", name="0 0 1")).to_be_visible()
    expect(page.get_by_role("dialog")).to_contain_text("The group skips 1 record.")
    for value in "bc":
        console.post("records/send", topic="bills", value=value)
    button(page, "Move").click()
    expect(page.get_by_role("dialog")).to_have_count(0)
    assert console.get("group", name=name)["total_lag"] == 2, "the offsets are those of the preview"
    button(page, "Delete group").click()
    page.get_by_label("Type the name").fill(name)
    button(page, "Delete").click()
    expect(page.get_by_role("region", name="All groups")).not_to_contain_text(name)
    page.get_by_role("link", name="Transactions").click()
    expect(page.get_by_text("No transaction is open")).to_be_visible()


def test_a_share_group_shows_its_waiting_held_and_given_up_records(lab, page):
    cluster, console = lab
    cluster.create_topic("jobs")
    cluster.create_topic("dlq.jobs", **{"errors.deadletterqueue.group.enable": "true"})
    for number in range(7):
        console.post("records/send", topic="jobs", value=str(number))
    blumfeld("group", "config", "workers", "--set=errors.deadletterqueue.topic.name=dlq.jobs", "-b", cluster.bootstrap)
    blumfeld("group", "seek", "workers", "--share", "--to", "beginning", "-t", "jobs", "-b", cluster.bootstrap)
    with ShareConsumer(bootstrap_servers=cluster.bootstrap, group_id="workers", max_poll_records=1) as worker:
        worker.subscribe("jobs")
        for _ in range(2):
            wait_for(lambda: worker.poll(0) or None, "a record")[0].reject()
        wait_for(lambda: worker.poll(0) or None, "a record")
        page.goto(f"{console.url}#/groups")
        expect(page.get_by_role("row", name="workers Stable share jobs 5")).to_be_visible()
        page.get_by_role("link", name="workers").click()
        for label, count in {"Waiting": "4", "Delayed": "0", "Held": "1", "Given up": "2", "Members": "1"}.items():
            expect(stat(page, label)).to_have_text(count)
        expect(page.get_by_role("row", name="jobs/0 2 5 4 0 1 2")).to_be_visible()
    expect(stat(page, "Waiting")).to_have_text("5")
    expect(stat(page, "Held")).to_have_text("0")
    wait_for(lambda: (console.get("overview")["points"][-1]["group_lag"] or 0) >= 5 or None, "its lag in the chart")
    expect(page.get_by_role("row", name="Delivery limit 5")).to_be_visible()
    page.get_by_role("link", name="dlq.jobs").click()
    expect(page.locator(".record")).to_have_count(2)


def test_records_with_a_schema_are_decoded_searched_and_sent_and_their_subject_is_shown(lab, page):
    cluster, console = lab
    cluster.create_topic("invoices")
    fields = [{"name": "cents", "type": "long"}, {"name": "note", "type": "string", "default": MARKUP}]
    for count in (1, 2):
        invoices = Avro(cluster.local.schema_registry_url, {"type": "record", "name": "Bill", "fields": fields[:count]})
        with Producer(bootstrap_servers=cluster.bootstrap, value_serializer=invoices) as producer:
            producer.send("invoices", {"cents": 1000 * count})
    page.goto(f"{console.url}#/topics/invoices")
    expect(page.locator(".record")).to_have_count(2)
    expect(page.locator(".record").first).to_contain_text(f'{{"cents":2000,"note":"{MARKUP}"}}')

    button(page, "Send record").click()
    page.locator("textarea[name=value]").fill('{"cents": "many"}')
    button(page, "Send").click()
    expect(page.get_by_role("dialog")).to_contain_text("$.cents: expected long")
    page.locator("textarea[name=value]").fill('{"cents": 3000, "note": "\\u0085"}')
    button(page, "Send").click()
    expect(page.locator(".record")).to_have_count(3)
    page.get_by_label("Text contains").fill('"cents":3000')
    button(page, "Search").click()
    expect(page.locator(".record")).to_have_count(1)
    page.locator(".record summary").click()
    expect(page.locator(".record")).to_contain_text("Avro, id 2")
    expect(page.locator(".record pre")).to_contain_text("\\u0085")

    page.get_by_role("link", name="Schemas", exact=True).click()
    page.get_by_role("link", name="invoices-value").click()
    expect(page.get_by_text("A new version must read the data of the version before it.")).to_be_visible()
    expect(page.locator(".added", has_text=MARKUP)).to_be_visible()
    page.get_by_label("Version", exact=True).select_option("1")
    expect(page.get_by_text("Avro, id 1")).to_be_visible()
    button(page, "Check a change").click()
    button(page, "Check").click()
    expect(page.get_by_role("dialog")).to_contain_text("The schema is compatible")
    page.locator("textarea[name=text]").fill('"string"')
    button(page, "Check").click()
    expect(page.get_by_role("dialog")).to_contain_text("cannot read")


def test_subjects_are_paged_registered_compared_linked_and_deleted(lab, page):
    cluster, console = lab
    registry = SchemaRegistry(cluster.local.schema_registry_url)
    for number in range(55):
        registry.register(f"part/{number:02}", SchemaText("AVRO", '{"type": "enum", "name": "Size", "symbols": ["S"]}'))
    page.goto(f"{console.url}#/schemas")
    page.get_by_label("Filter subjects").fill("PART/")
    expect(page.get_by_text("1–50 of 55")).to_be_visible()
    button(page, "Next").click()
    expect(page.get_by_role("row", name="part/54")).to_contain_text("BACKWARD")

    def register(*names):
        fields = [{"name": name, "type": "Size", "doc": MARKUP} for name in names]
        page.locator("textarea[name=text]").fill(json.dumps({"type": "record", "name": "Shop", "fields": fields}))
        button(page, "Register").click()

    button(page, "Register schema").click()
    page.get_by_label("Subject", exact=True).fill("shops")
    page.locator("textarea[name=references]").fill("Size=part/54@1")
    register("first")
    button(page, "New version").click()
    register("town")
    expect(page.get_by_role("dialog")).to_contain_text("The field town needs a default")
    button(page, "Cancel").click()
    button(page, "Set level").click()
    page.locator("select[name=level]").select_option("NONE")
    button(page, "Set").click()
    expect(page.locator(".pill", has_text="NONE")).to_be_visible()
    for name in ("second", "third"):
        button(page, "New version").click()
        register(name)
        expect(page.locator(".added", has_text=name)).to_be_visible()
    page.get_by_label("Compared with").select_option("1")
    expect(page.locator(".removed", has_text="first")).to_be_visible()

    page.get_by_role("link", name="part/54, version 1").click()
    page.get_by_role("link", name="shops, version 2").click()
    expect(page.locator(".added", has_text="second")).to_be_visible()
    button(page, "Delete version").click()
    button(page, "Delete").click()
    expect(page.locator(".added", has_text="third")).to_be_visible()
    assert registry.versions("shops") == [1, 3]
    button(page, "Delete subject").click()
    page.get_by_label("Type the name").fill("shops")
    button(page, "Delete").click()
    expect(page.get_by_text("Deleted shops")).to_be_visible()
    assert "shops" not in registry.subjects()


def test_records_have_decodings_columns_a_sample_and_links_to_their_schema(lab, page):
    cluster, console = lab
    cluster.create_topic("counts")
    fields = [{"name": "sums", "type": {"type": "array", "items": "long"}}]
    counts = Avro(cluster.local.schema_registry_url, {"type": "record", "name": "Count", "fields": fields})
    with Producer(bootstrap_servers=cluster.bootstrap, value_serializer=counts) as producer:
        for key in (299, 300):
            producer.send("counts", {"sums": [1, 2**53 + key]}, key=key.to_bytes(8))
    page.goto(f"{console.url}#/topics/counts")
    page.get_by_text("More filters").click()
    page.get_by_label("Key contains").fill("299")
    page.get_by_label("Columns").fill("sums.1, none")
    page.get_by_label("Keys as").select_option("long")
    expect(page.locator(".record code")).to_have_text(["299", str(2**53 + 299), "–"])
    with page.expect_download() as download:
        choose(page, "More", "Export")
    line = json.loads(Path(download.value.path()).read_text())
    assert (line["key"], line["value_schema"]["subject"]) == ("299", "counts-value")

    page.locator(".record summary").click()
    page.get_by_role("link", name="counts-value, version 1").click()
    page.get_by_role("region", name="Schema").get_by_role("link", name="counts").click()
    button(page, "Send record").click()
    button(page, "Sample of the schema").click()
    expect(page.locator("textarea[name=value]")).to_have_value(re.compile("sums"))
    button(page, "Send").click()
    expect(page.locator(".record").first).to_contain_text('{"sums":[]}')
    page.get_by_role("link", name="schemas", exact=True).click()
    expect(page.locator("tbody a")).to_have_text(["counts-value"])


def test_one_click_finds_an_early_record_and_all_matches_are_counted_exported_and_copied(lab, page):
    cluster, console = lab
    for name in ("orders", "failed"):
        cluster.create_topic(name)
    with Producer(bootstrap_servers=cluster.bootstrap) as producer:
        for number in range(25_000):
            status = "paid" if number % 400 else f"={MARKUP}"
            producer.send("orders", json.dumps({"status": status}), key=f"order-{number}")
    page.goto(f"{console.url}#/topics/orders")
    expect(page.get_by_label("Where")).to_be_hidden()
    page.get_by_text("More filters").click()
    page.get_by_label("Where").fill("status != 'paid'")
    page.keyboard.press("Enter")
    expect(page.get_by_role("alert")).to_contain_text("is not understood")
    page.get_by_label("Where").fill("@.value.staus != 'paid'")
    page.get_by_label("Exact key").fill("order-19")
    page.keyboard.press("Enter")
    expect(page.get_by_text("1 record shown, 25,000 read, back to the beginning")).to_be_visible()
    expect(page.get_by_role("alert")).to_contain_text("had @.value.staus")

    page.get_by_label("Exact key").fill("")
    page.get_by_label("Where").fill("@.value.status != 'paid'")
    # The buttons take these filters although Search was not pressed.
    page.get_by_label("Columns").fill("status")
    choose(page, "More", "Count by")
    page.keyboard.type("status\n")
    expect(page.get_by_role("row", name=f"={MARKUP} 63 100.0 %")).to_be_visible()
    with page.expect_download() as download:
        choose(page, "More", "Export CSV")
    rows = Path(download.value.path()).read_text().splitlines()
    assert (len(rows), rows[1].endswith(f'"order-0","\'={MARKUP}"')) == (64, True)
    choose(page, "More", "Copy to")
    page.keyboard.type("failed\n")
    button(page, "Copy now").click()
    expect(page.get_by_text("Done: sent 63 records")).to_be_visible()


def test_a_search_reads_what_its_first_step_left_and_long_headers_are_shown(lab, page):
    cluster, console = lab
    cluster.create_topic("slow")
    with Producer(bootstrap_servers=cluster.bootstrap) as producer:
        producer.send("slow", json.dumps({"city": "München"}), key="k", headers={"trace": "x" * 4090 + "end"})

    def without_time(route):
        unread = {"cursor": {0: 0}, "before": {0: 1}}
        route.fulfill(json=route.fetch().json() | {"records": [], "scanned": 0, "remaining": 1, "unread": unread})

    page.route("**/records/search", without_time, times=1)
    page.goto(f"{console.url}#/topics/slow/records?exact_key=k&columns=city")
    expect(page.get_by_label("Columns")).to_be_visible()
    expect(page.get_by_text("1 record shown, 1 read, back to the beginning")).to_be_visible()
    expect(page.locator(".record summary")).to_contain_text("München4.0 KiB")
    page.locator(".record summary").click()
    button(page, "Show more").click()
    expect(page.locator(".record pre").last).to_contain_text("xend")


def test_files_are_checked_and_loaded_and_an_id_is_followed_through_their_topics(lab, page):
    cluster, console = lab

    def check(topic, name, text):
        page.goto(f"{console.url}#/topics/{topic}")
        expect(page.get_by_role("heading", name=topic)).to_be_visible()
        choose(page, "More", "Load file")
        page.get_by_label("File", exact=True).set_input_files({"name": name, "mimeType": "", "buffer": text.encode()})
        page.get_by_label("Key field").fill("id")
        button(page, "Check").click()

    for name in ("carts", "parcels"):
        cluster.create_topic(name)
    check("carts", "carts.csv", "id,note\n7,first\n8\n")
    expect(page.get_by_role("alert")).to_contain_text("Line 3: the header has 2 columns")
    rows = "".join(f"{number},{MARKUP}{'ä' * 200}\n" for number in range(1500))
    for topic, name, text, records in (
        ("carts", f"{MARKUP}.csv", f"id,note\n{rows}", "1,500 records"),
        ("parcels", "parcels.json", '[{"id": 7}, {"id": 70}]', "2 records"),
    ):
        check(topic, name, text)
        expect(page.locator(".outcome")).to_contain_text(f"has {records} for {topic}")
        expect(page.locator("main img")).to_have_count(0)
        button(page, "Load now").click()
        expect(page.get_by_text(f"Done: sent {records}")).to_be_visible()

    # The browser holds the step, as a step that waits for a broker would end by its timeout on a slow machine.
    check("carts", "more.csv", "id\n8\n")
    expect(button(page, "Load now")).to_be_visible()
    steps = []
    page.route("**/scan/advance", lambda route: steps.append(route), times=1)
    with page.expect_request("**/scan/advance") as held:
        button(page, "Load now").click()
    with page.expect_response("**/scan/interrupt") as interrupt:
        button(page, "Stop").click()
    scan = {"scan": held.value.post_data_json["scan"]}
    assert (interrupt.value.status, interrupt.value.request.post_data_json) == (200, scan)
    steps[0].fulfill(json=scan | {"sent": 1, "notes": ["one is in doubt"]})
    expect(page.locator(".outcome")).to_contain_text(re.compile("Stopped: sent 1 record.*One is in doubt"))

    page.get_by_role("link", name="Search", exact=True).click()
    page.get_by_label("Topics", exact=True).fill("parcels, carts")
    page.get_by_label("Exact key").fill("7")
    page.keyboard.press("Enter")
    expect(page.get_by_text("Matches: 1 in parcels, 1 in carts")).to_be_visible()
    page.reload()
    expect(page.locator(".record summary")).to_contain_text([MARKUP, "parcels/"])
    expect(page.locator("main img")).to_have_count(0)
    page.locator(".record summary").last.click()
    with page.expect_download() as download:
        button(page, "Download value").click()
    assert Path(download.value.path()).read_text() == '{"id": 7}'


def test_dead_letters_are_grouped_and_sent_back_after_one_was_repaired(lab, page):
    cluster, console = lab
    for name in ("tasks", "tasks-dlt"):
        cluster.create_topic(name)
    with Producer(bootstrap_servers=cluster.bootstrap) as producer:
        for number in range(502):
            error = f"Timeout after {number} ms" if number else MARKUP
            headers = {"__streams.errors.topic": "tasks", "__streams.errors.message": error}
            producer.send("tasks-dlt", f'{{"id": {2**60 + number}}}', headers=headers)
    page.goto(f"{console.url}#/topics/tasks-dlt/dead-letters")
    page.get_by_role("row", name="<img src=x").get_by_role("link", name="0 @ 0").click()
    page.locator(".record summary").first.click()
    button(page, "Repair and send back").click()
    expect(page.locator("dialog textarea")).to_have_value(f'{{"id": {2**60}}}')
    page.locator("dialog textarea").fill("repaired")
    button(page, "Send").click()
    expect(page.get_by_role("dialog")).to_have_count(0)
    button(page, "Send again").click()
    page.keyboard.type("tasks\n")
    expect(page.get_by_role("dialog")).to_contain_text("was sent to tasks before")
    button(page, "Cancel").click()

    page.get_by_role("link", name="dead letters").click()
    expect(page.get_by_role("row", name="onerror=alert(#)> tasks – 0 1")).to_be_visible()
    page.get_by_label("Select all").check()
    page.get_by_label("Timeout after # ms").uncheck()
    expect(page.get_by_label("Select all")).not_to_be_checked()
    page.get_by_label("Select all").check()
    expect(page.get_by_label("Timeout after # ms")).to_be_checked()
    button(page, "Send 501 records back").click()
    button(page, "Send").click()
    expect(page.get_by_role("row", name="Timeout after # ms tasks – 0 501")).to_be_visible()
    values = blumfeld("consume", "tasks", "--until", "end", "-b", cluster.bootstrap).stdout.splitlines()
    assert values == ["repaired", *(f'{{"id": {2**60 + number}}}' for number in range(1, 502))]


def test_a_compacted_topic_is_a_table_with_histories_and_its_use_is_listed(lab, page):
    cluster, console = lab
    configs = {"cleanup.policy": "compact", "min.compaction.lag.ms": "7d"}
    console.post("topic/create", name="users", partitions=1, replicas=3, configs=configs)
    with Producer(bootstrap_servers=cluster.bootstrap) as producer:
        for key, value in ("bo", "old"), ("al", "gone"), ("bo", "new"), ("al", None), ("bob", "other"):
            producer.send("users", value, key=key, timestamp_ms=round(time.time() * 1000) - 2 * 3_600_000)
    console.post("group/seek", name="mailer", topic="users", to="2")
    page.goto(f"{console.url}#/topics/users/latest")
    expect(page.locator(".record code")).to_have_text(["bo", "new", "bob", "other"])
    page.get_by_label("Exact key").fill("bo")
    with page.expect_download() as download:
        button(page, "Export").click()
    assert json.loads(Path(download.value.path()).read_text())["value"] == "new"
    expect(page.locator(".record code")).to_have_text(["bo", "new"])
    page.locator(".record summary").first.click()
    page.get_by_role("link", name="History of this key").click()
    expect(page.locator(".record code")).to_have_text(["bo", "new", "bo", "old"])

    page.get_by_role("link", name="configuration").click()
    page.get_by_label("Search the settings").fill("stays uncompacted")
    expect(page.get_by_role("row", name="604800000 7 days")).to_be_visible()
    expect(page.locator("tbody tr")).to_have_count(2)
    page.get_by_role("link", name="Topics", exact=True).first.click()
    row = page.get_by_role("row", name=re.compile(r"^users 1 3 5 2 hours ago \S+ compacted mailer"))
    row.get_by_role("link", name="mailer").click()
    page.get_by_role("row", name="users/0 2 5 3 2 hours").get_by_role("link", name="2", exact=True).click()
    expect(page.locator(".record").first).to_contain_text("0 @ 2")

    choose(page, "Actions", "Empty topic")
    page.get_by_label("Type the name").fill("users")
    button(page, "Empty").click()
    expect(page.get_by_text("No records")).to_be_visible()


def test_a_partition_without_a_leader_is_named_and_the_others_are_shown(lab, page):
    cluster, console = lab
    cluster.create_topic("single", partitions=3, replicas=1)
    with Producer(bootstrap_servers=cluster.bootstrap) as producer:
        for number in range(3):
            producer.send("single", "x", partition=number)
    for number in (0, 1):
        console.post("group/seek", name="singles", topic="single", partition=number, to="beginning")
    leader = cluster.leader("single", 1)
    cluster.kill(leader)
    try:
        wait_for(lambda: cluster.partitions("single")[1][0] == -1 or None, "single/1 to lose its leader")
        page.goto(f"{console.url}#/topics/single")
        expect(page.get_by_text("in partition 1 cannot be read, because there is no leader")).to_be_visible()
        expect(page.locator(".record")).to_have_count(2)
        assert "no leader" in console.post("records/search", 400, topic="single", partition=1)["error"]
        page.goto(f"{console.url}#/topics")
        expect(page.get_by_role("row", name="single 3 1 unknown")).to_be_visible()
        page.goto(f"{console.url}#/groups/singles")
        expect(stat(page, "Lag")).to_have_text("at least 1")
        expect(page.locator("a.verdict")).to_have_text(re.compile(r"^no writes to \d+ partitions?$"))
        expect(page.get_by_text("The end offset of single/1 is unknown")).to_be_visible()
        expect(page.get_by_text("The lag leaves out single/2")).to_be_visible()
    finally:
        cluster.start(leader)


def test_a_search_takes_in_a_partition_whose_leader_returns(lab, page):
    cluster, console = lab
    cluster.create_topic("returning", partitions=2, replicas=1)
    with Producer(bootstrap_servers=cluster.bootstrap) as producer:
        producer.send("returning", "the late one", partition=1)
        for _ in range(60):
            producer.send("returning", "x", partition=0, timestamp_ms=round(time.time() * 1000) - 60_000)
    cluster.kill(leader := cluster.leader("returning", 1))
    try:
        wait_for(lambda: cluster.partitions("returning")[1][0] == -1 or None, "returning/1 to lose its leader")
        page.goto(f"{console.url}#/topics/returning")
        expect(page.get_by_text("in partition 1 cannot be read")).to_be_visible()
    finally:
        cluster.start(leader)
    wait_for(lambda: console.post("records/search", topic="returning")["warning"] is None or None, "the leader")
    button(page, "Older").click()
    expect(page.locator(".record", has_text="the late one")).to_have_count(1)


def test_a_tiered_topic_shows_both_tiers_and_a_missing_store(page, tmp_path):
    options = ("-n", "1", "--tiered", "--no-registry", "--set=blumfeld.remote.upload.max.lag.ms=0")
    with cluster_with_console(tmp_path, *options) as (cluster, console):
        cluster.create_topic("old", replicas=1, remote_storage_enable="true", local_retention_ms="0")
        console.post("records/send", topic="old", value="first")
        page.goto(f"{console.url}#/topics/old/partitions")
        tiers = page.get_by_role("region", name="Tiered storage")
        cells = tiers.get_by_role("cell")
        expect(cells).to_have_text(["0", "1", "1", re.compile(r"^\d\d B$"), "0 B", "none"])

        (tmp_path / "store").rename(tmp_path / "unmounted")
        console.post("records/send", topic="old", value="second")
        expect(tiers.get_by_role("alert")).to_contain_text("cannot use the object store")
        expect(cells.nth(4)).to_have_text(re.compile(r"^\d\d B$"))
        found = console.post("records/search", topic="old", **{"from": "beginning"})
        assert found["warning"].startswith("waiting for offset 0 of old/0 from the object store")
        page.get_by_role("link", name="Topics", exact=True).first.click()
        expect(page.get_by_role("row", name="old")).to_contain_text("tiering problem")


def test_a_thousand_partitions_fit_a_phone_in_the_dark(lab, page):
    cluster, console = lab
    blumfeld("topic", "create", "wide", "-p", "1000", "-r", "1", "-b", cluster.bootstrap, "--timeout=60s")
    page.set_viewport_size({"width": 375, "height": 720})
    page.emulate_media(color_scheme="dark")
    page.goto(console.url)
    page.get_by_label("Filter by topic").fill("wide")
    expect(page.get_by_text("1–50 of 1,000")).to_be_visible()
    button(page, "Next").click()
    expect(page.get_by_role("row", name="wide/99")).to_be_visible()
    assert page.evaluate("document.documentElement.scrollWidth") == 375
    expect(page.locator("html")).to_have_attribute("data-theme", "dark")
    button(page, "Switch between light and dark").click()
    expect(page.locator("html")).to_have_attribute("data-theme", "light")


def test_a_read_only_page_asks_for_the_token_offers_no_changes_and_reports_a_stopped_server(lab, page, monkeypatch):
    monkeypatch.setenv("BLUMFELD_CONSOLE_TOKEN", "a-token-of-the-test")
    with standalone_console("-b", lab[0].bootstrap, "--read-only") as console:
        page.goto(console.url.partition("#")[0])
        page.get_by_label("Token", exact=True).fill(console.token)
        page.keyboard.press("Enter")
        expect(page.get_by_role("article", name="Node 3")).to_be_visible()
        expect(button(page, "Kill node 3")).to_have_count(0)
        expect(button(page, "Start test load")).to_have_count(0)
        page.get_by_role("link", name="Topics", exact=True).click()
        expect(page.get_by_role("region", name="All topics")).to_be_visible()
        expect(page.locator("header")).to_contain_text("read-only")
        expect(button(page, "Create topic")).to_have_count(0)
    expect(page.get_by_role("alert")).to_contain_text("does not respond")


def test_one_console_switches_between_clusters_and_one_of_them_has_faults(lab, page, tmp_path):
    def switch_to(name):
        page.locator(".clusters summary").click()
        page.get_by_role("link", name=name, exact=True).click()
        expect(page.locator(".clusters summary")).to_have_text(f"Cluster {name}")

    def add_fault(action, api, **fields):
        button(page, "Add fault").click()
        page.locator("[name=action]").select_option(action)
        page.locator("[name=api]").select_option(api)
        for name, value in fields.items():
            page.locator(f"[name={name}]").fill(value)
        button(page, "Add").click()

    faults_tab = page.get_by_role("link", name="Faults", exact=True)
    with (
        cluster_with_console(tmp_path, "-n", "1", "--faults", "--no-registry") as (cluster, own_console),
        socket.create_server(("127.0.0.1", 0)) as silent,
        standalone_console(
            *("--name=main", f"--dir={lab[0].local.directory}", f"--cluster=trial={tmp_path}"),
            *(f"--cluster=silent=127.0.0.1:{silent.getsockname()[1]}", f"--cluster=locked={tmp_path}"),
            "--read-only-cluster=locked",
        ) as console,
    ):
        cluster.create_topic("only-here", replicas=1)
        page.goto(f"{console.url}#/topics")
        # After a restart of the console, another cluster may be the first.
        expect(page).to_have_url(f"{console.url}clusters/main/#/topics")
        page.goto(f"{console.url}clusters/main/index.html#/topics")
        switch_to("silent")
        switch_to("locked")
        expect(page.locator("header")).to_contain_text("read-only")
        expect(page.get_by_role("row", name="only-here 1 1 0")).to_be_visible()
        expect(faults_tab).to_have_count(0)
        switch_to("trial")
        faults_tab.click()
        expect(page).to_have_title("Faults · trial · Blumfeld")

        add_fault("delay", "Fetch", delay="soon", client=MARKUP)
        expect(page.get_by_role("dialog")).to_contain_text(re.compile("Cluster trial.*'soon' is not a duration"))
        page.get_by_label("Delay", exact=True).fill("2s")
        page.keyboard.press("Enter")
        expect(page.get_by_role("row", name=f"1 delay 2,000 ms Fetch client {MARKUP}")).to_be_visible()
        add_fault("refuse", "Produce", topic="only-here ", count="1")
        refusal = page.get_by_role("row", name="2 refuse NOT_ENOUGH_REPLICAS Produce topic only-here")
        expect(refusal).to_contain_text("0 of 1")
        with Producer(bootstrap_servers=page.locator(".card p code").text_content()) as producer:
            producer.send("only-here", "x")
        expect(refusal).to_contain_text("used up")
        refusal.get_by_role("button", name="Remove").click()
        expect(refusal).to_have_count(0)
        invalid = own_console.post("fault/add", 400, action="hold", api="Produce", group="g")
        assert "a group does not select Produce" in invalid["error"]
        assert [each["id"] for each in own_console.get("faults")["faults"]] == [1]
        button(page, "Remove all").click()
        expect(page.get_by_text("No faults")).to_be_visible()
        page.goto(f"{console.url}clusters/trial/#/topics/only-here")
        with page.expect_download() as download:
            choose(page, "More", "Export")
        assert download.value.suggested_filename == "trial-only-here.jsonl"
        page.locator("header").get_by_role("link", name="Schemas").click()
        expect(page.get_by_text("schema.registry.url")).to_be_visible()

        switch_to("main")
        page.get_by_role("link", name="Cluster", exact=True).click()
        expect(page.get_by_role("article", name="Node 3")).to_be_visible()
        expect(faults_tab).to_have_count(0)


def test_a_denied_client_is_cured_and_its_names_stay_text(tmp_path, page):
    def submit(name):
        page.get_by_role("dialog").get_by_role("button", name=name, exact=True).click()
        expect(page.get_by_role("dialog")).to_have_count(0)

    with cluster_with_console(tmp_path, "--secure", "-n", "1", "--no-registry", "--no-rest-proxy") as (_, console):
        console.post("topic/create", name="orders", partitions=1, replicas=1)
        page.goto(console.url)
        page.get_by_role("link", name="Access").click()
        button(page, "Add entries").click()
        page.get_by_label("User", exact=True).fill("*")
        page.get_by_label("Name", exact=True).fill("orders")
        page.get_by_label("Operation").select_option("DESCRIBE")
        page.get_by_label("Permission").select_option("DENY")
        submit("Add")
        expect(page.get_by_role("row", name="all users deny describe topic orders")).to_be_visible()

        page.get_by_role("link", name="Users").click()
        button(page, "Create user").click()
        page.get_by_label("Name").fill(MARKUP)
        for field in page.locator("input[type=password]").all():
            field.fill("her own")
        submit("Create")
        expect(page.get_by_role("row", name=MARKUP)).to_contain_text("SCRAM-SHA-512")

        login = json.loads((tmp_path / "client.json").read_text()) | {
            "sasl.username": MARKUP,
            "sasl.password": "her own",
        }

        def write():
            with Producer(login, enable_idempotence=False) as producer:
                producer.send("orders", b"one").result()

        page.get_by_role("link", name="Denials").click()
        for operation, action in (("describe", "Remove"), ("describe", "Allow")):
            with pytest.raises(KafkaError, match="AUTHORIZATION"):
                write()
            row = page.get_by_role("row", name=f"{MARKUP} from 127.0.0.1: {operation} on topic orders")
            row.get_by_role("button", name="Fix").click()
            expect(page.get_by_role("dialog")).to_contain_text("topic orders")
            submit(action)
            expect(row).to_contain_text("No entry allows that" if action == "Remove" else "now allowed")
        write()
        expect(page.locator("main img")).to_have_count(0)

        page.get_by_role("link", name="ACLs").click()
        button(page, "Check an access").click()
        page.get_by_label("User", exact=True).fill(MARKUP)
        page.get_by_label("Name", exact=True).fill("orders")
        button(page, "Check").click()
        expect(page.get_by_role("dialog")).to_contain_text(f"an entry allows User:{MARKUP} write on topic orders")
        submit("Cancel")

        page.get_by_role("link", name="Quotas").click()
        button(page, "Set a quota").click()
        page.get_by_label("producer_byte_rate").fill("1M")
        submit("Save")
        expect(page.get_by_role("row", name="any other user")).to_contain_text("1,000,000 bytes per second")
        button(page, "Remove").click()
        submit("Remove")
        expect(page.get_by_text("No quotas")).to_be_visible()

        page.get_by_role("link", name="Brokers").click()
        page.get_by_label("Search the settings").fill("log.retention.ms")
        button(page, "Edit log.retention.ms").click()
        page.get_by_label("Value, in milliseconds").fill("2d")
        submit("Save")
        expect(page.get_by_role("row", name="set for all brokers 172800000")).to_be_visible()


def test_the_acl_pages_say_that_a_cluster_has_no_authorizer(lab, page):
    for tab in ("acls", "denials"):
        page.goto(f"{lab[1].url}#/access/{tab}")
        expect(page.get_by_role("alert").filter(has_text="the cluster has no authorizer")).to_be_visible()
