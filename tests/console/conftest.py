import os
import shutil

import pytest

from tests.e2e.commands.consoles import cluster_with_console


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    with cluster_with_console(tmp_path_factory.mktemp("lab")) as found:
        yield found


@pytest.fixture(scope="module")
def browser():
    chromium = shutil.which(os.environ.get("CHROMIUM", "chromium"))
    assert chromium, "install Chromium, or set CHROMIUM to its path"
    with pytest.importorskip("playwright.sync_api", reason="run: make job NAME=console").sync_playwright() as driver:
        yield driver.chromium.launch(executable_path=chromium, args=["--disable-gpu", "--disable-quic"])


@pytest.fixture
def page(browser):
    """A page that fails the test if it has a script error, or loads anything from elsewhere."""
    problems = []
    page = browser.new_page(viewport={"width": 1360, "height": 940}, device_scale_factor=1.5)
    page.on("pageerror", lambda error: problems.append(error))
    page.on("console", lambda message: "Content Security Policy" in message.text and problems.append(message.text))
    page.on("request", lambda request: request.url.startswith("http://127.0.0.1:") or problems.append(request.url))
    yield page
    page.close()
    assert not problems
