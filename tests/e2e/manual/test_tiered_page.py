"""The commands of docs/tiered-storage.md run as they stand there, but for their ports."""

import asyncio
import json
import re
from pathlib import Path

import pytest

from cluster.config.store import parse_store_url
from cluster.host.stores import open_bucket
from cluster.seams import StoreError
from testkit.local.free_ports import free_ports
from tests.e2e.harness import blumfeld, wait_for
from tests.e2e.shell import run
from tools.backup.bucket_contents import find_cluster, read_contents
from tools.copying.errors import BackupError
from tools.copying.progress import Progress

pytestmark = pytest.mark.release


DOCS = Path(__file__).parents[3] / "docs"


def commands_of(page, heading):
    section = (DOCS / page).read_text().partition(f"\n## {heading}\n")[2].partition("\n##")[0]
    return re.findall(r"```sh\n(.*?)```", section, re.DOTALL)


def has_left_the_disk(lab):
    [topic] = json.loads(blumfeld("topic", "describe", "orders", "--format=json", "--dir", str(lab)).stdout)
    return (topic["partitions"][0]["tiers"] or {}).get("local_start_offset") == 1000 or None


async def has_schema_and_offsets(store):
    bucket = open_bucket(parse_store_url(str(store)), 15_000)
    try:
        contents = await read_contents(bucket, await find_cluster(bucket, None), Progress())
    except (BackupError, StoreError):
        return None
    offsets = [each.offset for group in contents.manifest.groups.values() for each in group.offsets.values()]
    return (bool(contents.schemas) and offsets == [998]) or None


def test_the_page_goes_from_nothing_to_a_restore(tmp_path):
    write, read = commands_of("tiered-storage.md", "A first tiered topic")
    (restore,) = commands_of("tiered-storage.md", "Disaster recovery")

    def run_block(commands):
        output = run(tmp_path, "sh", "-ec", commands.replace("--detach", f"--detach --port {free_ports(3)}"))
        for promised in re.findall(r"  # (.*)", commands):
            assert promised in output
        return output

    try:
        run_block(write)
        # These are the page's "few seconds".
        wait_for(lambda: has_left_the_disk(tmp_path / "lab"), "eviction", 60)
        wait_for(lambda: asyncio.run(has_schema_and_offsets(tmp_path / "lab/store")), "saved state", 60)
        assert re.search(r"LOCAL +UPLOADED +REMOTE +BACKLOG +STATE\n.* 1000 +1000 +\S+ KiB +0 B +ok\n", run_block(read))
        assert re.findall(r'^{"id":(\d+)}$', run_block(restore), re.MULTILINE) == ["999", "1000", "1001"]
    finally:
        for name in ("lab", "new"):
            blumfeld("down", "--dir", str(tmp_path / name), check=False)
