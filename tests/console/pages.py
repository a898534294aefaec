"""Finds the parts of a page."""

import pytest

expect = pytest.importorskip("playwright.sync_api", reason="run: make job NAME=console").expect
expect.set_options(timeout=30_000)


def button(page, name):
    return page.get_by_role("button", name=name, exact=True)


def choose(page, menu, name):
    page.locator(".menu summary", has_text=menu).click()
    button(page, name).click()


def stat(page, label):
    return page.locator(".stat", has=page.locator("dt", has_text=label)).locator("dd").first


def dialog(page):
    return page.get_by_role("dialog")


def submit(page, name):
    dialog(page).get_by_role("button", name=name, exact=True).click()


def confirm(page, name, action):
    page.get_by_label("Type the name").fill(name)
    submit(page, action)
