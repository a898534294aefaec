"""The manual's site in a real browser. `make console` builds the site first."""

from pathlib import Path

SITE = Path(__file__).parents[2] / "build" / "site"
OVERFLOWING_TABLES = """() => [...document.querySelectorAll("article table")]
    .filter((table) => table.getBoundingClientRect().right > table.closest("article").getBoundingClientRect().right + 1)
    .map((table) => table.rows[0].innerText)"""


def test_no_table_is_wider_than_its_page_and_nothing_is_loaded_from_other_hosts(browser):
    page, problems = browser.new_page(), {}
    page.on("request", lambda request: request.url.startswith("http") and problems.setdefault("request", request.url))
    files = [file for file in SITE.rglob("*.html") if "<table" in file.read_text()]
    assert files, "run `make site`"
    for file in files:
        page.goto(file.as_uri())
        for width in (400, 1280):
            page.set_viewport_size({"width": width, "height": 900})
            if tables := page.evaluate(OVERFLOWING_TABLES):
                problems[file.name, width] = tables
    assert problems == {}
