"""The manual's site in a real browser. `make job NAME=console` builds the site first."""

from pathlib import Path

SITE = Path(__file__).parents[2] / "build" / "site"
#: A table may be wider than the page only if its wrapper scrolls.
HIDDEN_TABLES = """() => [...document.querySelectorAll("article table")].filter((table) => {
    const wrapper = table.closest(".md-typeset__scrollwrap");
    const scrolls = wrapper && getComputedStyle(wrapper).overflowX === "auto";
    return (scrolls ? wrapper : table).getBoundingClientRect().right > document.documentElement.clientWidth + 1;
}).map((table) => table.rows[0].innerText)"""
#: A line may break at a space or at punctuation, but not between two characters of a word.
SPLIT_WORDS = """() => [...document.querySelectorAll("article table code")].flatMap((code) => {
    const text = code.firstChild, range = document.createRange();
    return [...(text?.data ?? "").matchAll(/\\w+/g)].filter((word) => {
        range.setStart(text, word.index);
        range.setEnd(text, word.index + word[0].length);
        return range.getClientRects().length > 1;
    }).map((word) => word[0]);
})"""


def test_tables_fit_or_scroll_and_split_no_identifier_and_nothing_is_loaded_from_other_hosts(browser):
    page, problems = browser.new_page(), {}
    page.on("request", lambda request: request.url.startswith("http") and problems.setdefault("request", request.url))
    files = [file for file in SITE.rglob("*.html") if "<table" in file.read_text()]
    assert files, "run `make site`"
    for file in files:
        page.goto(file.as_uri())
        for width in (400, 1280):
            page.set_viewport_size({"width": width, "height": 900})
            if found := page.evaluate(HIDDEN_TABLES) + page.evaluate(SPLIT_WORDS):
                problems[file.name, width] = found
    assert problems == {}
