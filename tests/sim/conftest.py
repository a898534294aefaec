"""Simulated servers log a lot, and nobody reads it in a test: `make sim SEED=n` shows it."""

import logging

import pytest


@pytest.fixture(autouse=True)
def _quiet():
    logging.disable(logging.CRITICAL)
    yield
    logging.disable(logging.NOTSET)
