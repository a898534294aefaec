"""Tests for `blumfeld verify`. Those with faults are end-to-end tests."""

import json


def test_a_duration_that_is_shorter_than_the_start_of_the_producers_gives_a_verdict(run):
    result = run("verify", "--duration=1ms", "--format=json")
    assert result.exit_code == 0, result.stderr
    assert json.loads(result.stdout)["acknowledged"] > 0
