"""The generated pages of the manual match the code."""

import pytest

from docs.generate import pages


@pytest.mark.parametrize("page", pages(), ids=lambda page: page.name)
def test_the_page_is_current(page):
    assert page.read_text() == pages()[page], "run: make docs"
