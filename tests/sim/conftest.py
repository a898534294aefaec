"""Silences the simulated servers' logs in tests. `make sim SEED=n` shows them."""

import logging

import pytest


@pytest.fixture(autouse=True)
def _quiet():
    logging.disable(logging.CRITICAL)
    yield
    logging.disable(logging.NOTSET)
