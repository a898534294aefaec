"""What the pages show is true during an outage and after it."""

import re
import time

from blumfeld.sync import Producer
from tests.console.pages import button, choose, confirm, dialog, expect, stat
from tests.e2e.harness import read_all, wait_for

LONG_MS = 120_000


def test_a_topic_with_a_partition_without_a_leader_is_not_emptied_in_part(lab, page):
    cluster, console = lab
    cluster.create_topic("single", partitions=3, replicas=1)
    with Producer(bootstrap_servers=cluster.bootstrap) as producer:
        for partition in range(3):
            producer.send("single", "kept", partition=partition)
    cluster.kill(leader := cluster.leader("single"))
    try:
        wait_for(lambda: console.get("topics", name="single")["topics"][0]["state"] == "offline" or None, "no leader")
        page.goto(f"{console.url}#/topics/single/partitions")
        choose(page, "Actions", "Empty topic")
        confirm(page, "single", "Empty")
        expect(dialog(page)).to_contain_text("no record was deleted")
    finally:
        cluster.start(leader)
    cluster.wait_full_isr("single", 1)
    assert [len(each) for each in read_all(cluster.bootstrap, "single", 3).values()] == [1, 1, 1]


def test_a_lost_quorum_keeps_its_stall_and_its_errors_end_with_it(lab, page, browser):
    cluster, console = lab
    page.goto(console.url)
    button(page, "Start test load").click()
    expect(stat(page, "Acknowledged")).to_have_text(re.compile(r"\d{3}"))
    # The active controller survives, and proposes changes that wait for the quorum.
    killed = sorted({1, 2, 3} - {cluster.active_controller()})
    for node_id in killed:
        cluster.kill(node_id)
    lost_ms = time.time() * 1000
    records = browser.new_page()
    try:
        records.goto(f"{console.url}#/topics/test-load")
        expect(stat(page, "Longest stall")).to_have_text(re.compile(r"^\d\d s"))
        button(page, "Stop and check").click()
        expect(page.get_by_text("The check waits for the cluster")).to_be_visible(timeout=LONG_MS)
        expect(stat(page, "Longest stall")).to_have_text(re.compile(r"^\d\d s"))
        expect(page.locator(".lanes")).to_contain_text("the whole run")
        expect(page.locator(".lane .gap").first).to_be_visible()
        expect(page.get_by_text("The controllers have lost their quorum")).to_be_visible()
        view = console.get("overview", internal=True)
        assert [node["leads"] for node in view["nodes"] if node["id"] in killed] == [0, 0]
        assert {row["leader"] for row in view["partitions"]["rows"]}.isdisjoint(killed)
        expect(error := records.get_by_role("region", name="Records").locator(".notice.bad")).to_be_visible()
    finally:
        restarted_ms = time.time() * 1000
        cluster.start(*killed)
    expect(page.get_by_text("Everything was read again: 0 lost")).to_be_visible(timeout=LONG_MS)
    expect(page.get_by_role("region", name="Test load").locator(".notice.bad")).to_have_count(0)
    expect(stat(page, "Longest stall")).to_have_text(re.compile(r"^\d+ s"))
    expect(page.get_by_text("The controllers have a quorum again")).to_be_visible()
    expect(error).to_have_count(0)
    expect(records.locator(".record").first).to_be_visible()
    records.close()
    view = console.get("overview")
    decided = [*view["incidents"], *(each for each in view["events"] if each["source"] == "decision")]
    assert decided
    assert [each for each in decided if lost_ms < each["time_ms"] < restarted_ms] == []
