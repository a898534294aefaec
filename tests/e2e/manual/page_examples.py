"""Runs the examples of a page of the manual."""

import re
import sys
from pathlib import Path

from tests.e2e.shell import run

ROOT = Path(__file__).parents[3]


def run_page(page, directory, port):
    """Run the page's examples and return their output."""
    output = ""
    for language, example in re.findall(r"```(sh|python)\n(.*?)```", (ROOT / page).read_text(), re.DOTALL):
        text = re.sub(r"^.*pip install.*", "", example.replace("19092", str(port)), flags=re.MULTILINE)
        command = ("sh", "-ec") if language == "sh" else (sys.executable, "-c")
        text = text.replace("--detach", f"--detach --port {port}")
        output += run(directory, *command, text, KAFKA_BOOTSTRAP_SERVERS=f"127.0.0.1:{port}")
    return output
