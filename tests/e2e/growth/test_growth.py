"""Ten times the topics, partitions, groups and subjects cost about ten times the work, and no more."""

import pytest

from tests.e2e.growth import calls, commands, routes
from tests.e2e.growth.counting import Work, excesses
from tests.e2e.growth.sites import running_site

SIZE = 10
#: A real cluster's responses arrive in varying numbers of pieces. A quadratic cost is there each time.
_MEASUREMENTS_MAX = 3
ENTRIES = {
    **{f"blumfeld {name}": entry for name, entry in commands.ENTRIES.items()},
    **calls.ENTRIES,
    **{f"/api/{name}": entry for name, entry in routes.ENTRIES.items()},
}


@pytest.fixture(scope="module")
def sites(tmp_path_factory):
    with (
        running_site(tmp_path_factory.mktemp("small"), SIZE) as small,
        running_site(tmp_path_factory.mktemp("large"), 10 * SIZE) as large,
    ):
        yield small, large


def measure(entry, site):
    work = Work()
    entry(site, work.counted())
    assert work.lines, "nothing was counted"
    return work


@pytest.mark.parametrize("name", ENTRIES)
def test_the_work_grows_no_faster_than_the_cluster(sites, name):
    for _ in range(_MEASUREMENTS_MAX):
        if not (found := excesses(*(measure(ENTRIES[name], site) for site in sites), 10 * SIZE)):
            return
    pytest.fail("\n".join(f"{what}: from {small:,} to {large:,}" for what, (small, large) in found.items()))


def left_out(table):
    return [name for names in table.LEFT_OUT.values() for name in names]


def test_each_command_has_an_entry_or_a_reason():
    existing = list(commands.all_commands())
    covered = [name for name in existing if any(f"{line} ".startswith(f"{name} ") for line in commands.ENTRIES)]
    assert sorted(covered + left_out(commands)) == sorted(existing)


def test_each_client_call_has_an_entry_or_a_reason():
    assert sorted([*set(calls.covered_calls()), *left_out(calls)]) == sorted(calls.all_calls())


def test_each_console_route_has_an_entry_or_a_reason():
    covered = {name.partition(" (")[0] for name in routes.ENTRIES}
    assert sorted([*covered, *left_out(routes)]) == sorted(routes.all_routes())
