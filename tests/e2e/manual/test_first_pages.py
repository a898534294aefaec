"""The examples in README.md and the client's pages run in reading order, unchanged except for their ports."""

import re
import subprocess
import sys

from testkit.local.free_ports import free_ports
from tests.e2e.manual.page_examples import ROOT, run_page
from tests.e2e.manual.shown_output import assert_shown
from tools.default_cluster import default_directory


def test_the_examples_of_the_readme_and_the_client_page_run_in_order(tmp_path):
    port = free_ports(3)
    try:
        assert run_page("README.md", tmp_path, port).splitlines().count("hello") == 1
        output = run_page("docs/client.md", tmp_path, port)
        assert_shown((ROOT / "docs/client.md").read_text(), output)
        assert re.search(r"^packed b", output, re.MULTILINE)
        assert "{'carol': None}" in output
        assert "item='tea' count=2" in output
        assert "copied b'tea'" in run_page("docs/commits.md", tmp_path, port)
    finally:
        for cluster in (*tmp_path.glob("*/cluster.json"), *default_directory().glob("cluster.json")):
            subprocess.run([sys.executable, "-P", "-m", "blumfeld", "down", "--dir", cluster.parent], check=False)
