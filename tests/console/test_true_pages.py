"""A page offers only what works, and changes only what it has shown."""

import json
import time

import pytest

from blumfeld import SchemaRegistry, SchemaText
from blumfeld.sync import Admin, Producer, ShareConsumer
from client.offsets import OffsetAndMetadata
from cluster.ids import TopicPartition
from testkit.local.free_ports import free_ports
from tests.console.lab_commands import command, fill
from tests.console.pages import button, choose, confirm, dialog, expect, stat, submit
from tests.e2e.commands.consoles import standalone_console
from tests.e2e.harness import blumfeld, wait_for


def give_up(lab, origin, offset, value, key=None, **named):
    headers = {"topic": origin, "partition": 0, "offset": offset, "message": "failed"} | named
    with Producer(bootstrap_servers=lab[0].bootstrap) as producer:
        own = {f"__dlq.errors.{name}": str(each) for name, each in headers.items()}
        producer.send(f"dlq.{origin}", value, key=key, headers=own)


def take_one_job(lab, group, topic, *, rejects=False):
    with ShareConsumer(bootstrap_servers=lab[0].bootstrap, group_id=group) as worker:
        worker.subscribe(topic)
        [job] = wait_for(lambda: worker.poll(200) or None, "the job")
        job.reject() if rejects else job.accept()


@pytest.mark.parametrize("naming", ["directory", "address"])
def test_a_console_stays_with_the_cluster_that_it_first_saw(tmp_path, page, naming):
    port = free_ports(1)
    up = ("up", "--detach", "-n", "1", "--port", str(port), "--no-console", "--no-registry", "--no-rest-proxy")
    first, second = (str(tmp_path / name) for name in ("first", "second"))
    try:
        blumfeld(*up, "--dir", first)
        with standalone_console(
            *(("--dir", first) if naming == "directory" else ("-b", f"127.0.0.1:{port}"))
        ) as console:
            page.goto(f"{console.url}#/groups/missing")
            expect(page.get_by_role("alert").first).to_contain_text("missing")
            assert "__consumer_offsets" not in blumfeld("topic", "list", "--internal", "--dir", first).stdout
            blumfeld("down", "--purge", "--dir", first)
            blumfeld(*up, "--dir", second)
            blumfeld("topic", "create", "orders", "--dir", second)
            assert "another cluster" in console.post("topic/delete", 502, name="orders")["error"]
            expect(page.get_by_text("another cluster responds there").first).to_be_visible()
        assert "orders" in blumfeld("topic", "list", "--dir", second).stdout
    finally:
        for directory in (first, second):
            blumfeld("down", "--dir", directory, check=False)


@pytest.mark.parametrize("action", ["Delete", "Empty"])
def test_a_topic_that_the_page_has_not_shown_is_left_alone(lab, page, action):
    fill(lab, name := f"listed-{action}", ["old"])
    page.goto(f"{lab[1].url}#/topics/{name}")
    expect(page.locator(".record")).to_contain_text(["old"])
    command(lab, "topic", "delete", name)
    fill(lab, name, ["new"])
    choose(page, "Actions", f"{action} topic")
    confirm(page, name, action)
    expect(dialog(page)).to_contain_text("was deleted and created again")
    assert command(lab, "consume", name, "--until", "end").stdout == "new\n"


def test_a_dead_letter_without_a_copy_leads_to_its_job_and_is_not_offered_once_that_is_gone(lab, page):
    fill(lab, "bare", ["first", "the job"])
    lab[0].create_topic("dlq.bare")
    give_up(lab, "bare", 1, None, group="workers")
    page.goto(f"{lab[1].url}#/topics/dlq.bare?text=job")
    expect(page.get_by_text("saw no job in 1 dead letter")).to_be_visible()
    page.goto(f"{lab[1].url}#/topics/dlq.bare")
    page.get_by_text("the job is in bare/0 @ 1").click()
    page.get_by_role("link", name="Open the original").click()
    expect(page.locator(".record")).to_contain_text(["the job"])
    lab[1].post("topic/empty", name="bare")
    page.goto(f"{lab[1].url}#/topics/dlq.bare/dead-letters")
    expect(page.get_by_text("1 cannot be sent")).to_be_visible()
    expect(page.get_by_role("row", name="failed").get_by_role("checkbox")).to_have_count(0)


def test_a_queue_whose_dead_letters_cannot_be_written_says_why_and_warns_before_its_deletion(lab, page):
    fill(lab, "stuck", ["job"])
    lab[0].create_topic("dlq.stuck")
    command(lab, "topic", "alter", "dlq.stuck", "--set", "errors.deadletterqueue.group.enable=false")
    command(lab, "group", "seek", "stuck", "-t", "stuck", "--to", "beginning", "--share")
    page.goto(f"{lab[1].url}#/groups/stuck")
    expect(page.get_by_text("dlq.stuck takes no dead letters")).to_be_visible()
    expect(stat(page, "Given up")).to_contain_text("at least")
    button(page, "Delete group").click()
    expect(dialog(page)).to_contain_text("are discarded")


def test_the_failed_group_is_not_offered_if_another_queue_would_repeat_the_job(lab, page):
    fill(lab, "shared", ["job"])
    take_one_job(lab, "billing", "shared")
    take_one_job(lab, "mail", "shared", rejects=True)
    wait_for(lambda: command(lab, "consume", "dlq.mail", "--until", "end", "-f", "x", check=False).stdout or None, "it")
    page.goto(f"{lab[1].url}#/topics/dlq.mail/dead-letters")
    page.get_by_label("Select all").check()
    button(page, "Send 1 record back").click()
    expect(dialog(page).get_by_role("option")).to_have_text(["Choose", "All groups"])


def test_the_dialog_names_only_the_chosen_group_and_asks_before_it_replaces_a_newer_value(lab, page):
    cluster, console = lab
    cluster.create_topic("table", partitions=1, cleanup_policy="compact")
    cluster.create_topic("dlq.table")
    with Producer(bootstrap_servers=cluster.bootstrap) as producer:
        for value in ("old", "new"):
            producer.send("table", value, key="k")
    for group in ("north", "south"):
        console.post("group/seek", name=group, topic="table", to="end")
        give_up(lab, "table", 0, "old", "k", **{"consumer.group": group})
    page.goto(f"{console.url}#/topics/dlq.table/dead-letters")
    for replaces, latest in ((False, "new"), (True, "old")):
        page.get_by_role("row", name="north").get_by_role("checkbox").check()
        button(page, "Send 1 record back").click()
        expect(dialog(page)).to_contain_text("that failed in north would also reach south")
        expect(dialog(page)).not_to_contain_text("failed in south")
        dialog(page).get_by_label("Send for").select_option("all-groups")
        dialog(page).get_by_label("Replace the newer values of 1 record").set_checked(replaces)
        submit(page, "Send")
        expect(page.locator("#toast")).to_contain_text(f"Sent {replaces:d} record")
        assert command(lab, "consume", "table", "--latest").stdout.split()[-1] == latest


def test_every_way_to_write_checks_the_schema_and_a_file_its_age(lab, page, tmp_path):
    cluster, console = lab
    fill(lab, "plain", ["text"])
    cluster.create_topic("typed", retention_ms="3600000")
    SchemaRegistry(cluster.local.schema_registry_url).register("typed-value", SchemaText("AVRO", '"long"'))
    page.goto(f"{console.url}#/topics/plain")
    choose(page, "More", "Copy to")
    dialog(page).get_by_label("Topic").fill("typed")
    submit(page, "Preview")
    expect(page.get_by_text("not encoded with the schema of typed-value")).to_be_visible()
    page.locator(".record summary").click()
    button(page, "Send again").click()
    dialog(page).get_by_label("Topic").fill("typed")
    submit(page, "Send")
    expect(dialog(page)).to_contain_text("not encoded with the schema of typed-value")
    dialog(page).get_by_label("Send without encoding").check()
    submit(page, "Send")
    expect(page.locator("#toast")).to_contain_text("Written to typed")

    (path := tmp_path / "old.jsonl").write_text(json.dumps({"value": 1, "timestamp": 1000}))
    page.goto(f"{console.url}#/topics/typed")
    choose(page, "More", "Load file")
    dialog(page).get_by_label("File", exact=True).set_input_files(path)
    dialog(page).get_by_label("Format").select_option("json")
    submit(page, "Check")
    expect(page.get_by_text("older than the topic's retention.ms")).to_be_visible()


def test_keys_are_still_placed_after_partitions_were_added(lab):
    cluster, console = lab
    cluster.create_topic("grown", partitions=3)
    for total in (5, 8):
        for number in range(12):
            console.post("records/send", topic="grown", key=f"key{total}-{number}", value="v")
        console.post("topic/grow", name="grown", partitions=total)
        wait_for(lambda total=total: console.get("topic", name="grown")["partitions"] == total or None, "the growth")
    for number in range(12):
        console.post("records/send", topic="grown", key=f"key{number}", value="v")


def test_a_list_keeps_to_its_range_and_counts_each_record_once(lab, page):
    fill(lab, "ranged", [f"match {number}" for number in range(120)])
    page.goto(f"{lab[1].url}#/topics/ranged?from=100")
    expect(page.get_by_text("20 records shown")).to_be_visible()
    expect(button(page, "Older")).to_have_count(0)
    page.goto(f"{lab[1].url}#/topics/ranged?text=match")
    for shown in ("100 of 120 matches shown", "120 records shown"):
        button(page, "Older").click()
        expect(page.get_by_text(f"{shown}, 120 read")).to_be_visible()
    page.goto(f"{lab[1].url}#/topics/ranged?from=1m&until=1h")
    expect(page.get_by_text("The range begins after its end")).to_be_visible()
    page.goto(f"{lab[1].url}#/search?topics=ranged&text=match 119")
    page.get_by_role("link", name="ranged").click()
    expect(page.get_by_label("Text contains")).to_have_value("match 119")


def test_idle_groups_do_not_hide_a_group_that_lags(lab, page):
    cluster, console = lab
    fill(lab, "wide", range(2000), partitions=2)
    with Admin(bootstrap_servers=cluster.bootstrap) as admin:
        for number in range(110):
            admin.alter_group_offsets(f"idle-{number}", {TopicPartition("wide", 1): OffsetAndMetadata(0)})
        admin.alter_group_offsets("behind", {TopicPartition("wide", 0): OffsetAndMetadata(1990)})
    page.goto(f"{console.url}#/topics/wide/groups")
    expect(page.get_by_role("row").nth(1)).to_contain_text("behind")
    button(page, "Next").click()
    expect(page.get_by_text("101–111 of 111")).to_be_visible()


def test_a_dialog_cannot_be_cancelled_while_its_change_is_under_way(lab, page):
    held = []
    page.route("**/api/topic/create", lambda route: held.append(route))
    page.goto(f"{lab[1].url}#/topics")
    button(page, "Create topic").click()
    dialog(page).get_by_label("Name").fill("slow")
    submit(page, "Create")
    expect(dialog(page).get_by_role("button", name="Cancel")).to_be_disabled()
    page.keyboard.press("Escape")
    expect(dialog(page)).to_be_visible()
    held[0].continue_()
    expect(dialog(page)).to_have_count(0)


def test_a_reloaded_page_keeps_the_acks_of_its_load_and_a_double_click_kills_a_node_once(lab, page):
    cluster, console = lab
    console.post("load/start", acks="1")
    page.goto(console.url)
    expect(page.get_by_label("Acknowledgements", exact=True)).to_have_value("1")
    console.post("load/stop")
    try:
        button(page, "Kill node 3").click()
        expect(start := button(page, "Start node 3")).not_to_have_attribute("aria-disabled", "true")
        start.evaluate("element => element.dispatchEvent(new MouseEvent('click', {detail: 2}))")
        time.sleep(1)
        assert console.get("overview")["nodes"][2]["process"] == "stopped"
    finally:
        cluster.start(3)
