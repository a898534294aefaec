"""The one list of all checks. The Makefile, `.ci/run` and the hosted workflow run it through `run_levels.py`.

A test belongs to the first piece that matches it, so the order matters.
"""

from collections.abc import Collection
from dataclasses import dataclass

#: `make test`, `.ci/run` and `make test-all`. Each also runs the pieces of the levels before its own.
LEVELS = QUICK, GATE, ALL = "quick", "gate", "all"
#: Tells a piece the level of the run. Generated tests draw fewer examples in the gate, and may draw more in `all`.
LEVEL_VARIABLE = "BLUMFELD_TEST_LEVEL"
#: The lane of pieces without timeouts in real time. It gets the processor time that real nodes leave idle.
BACKGROUND = "background"


@dataclass(frozen=True)
class Piece:
    """A shell command of at most 30 minutes, in which `{pytest}` runs the piece's tests."""

    name: str
    level: str
    command: str = "{pytest}"
    #: Directories, files, test functions and single cases.
    tests: tuple[str, ...] = ()
    #: If given, only the tests with this mark.
    mark: str = ""
    #: Tests with one of these marks are left to later pieces.
    without: tuple[str, ...] = ()
    #: The lanes of a level run at the same time, and the pieces of a lane one after another.
    lane: str = "main"
    #: Debian's packages, without which the piece fails or skips tests.
    packages: tuple[str, ...] = ()
    needs_root: bool = False
    #: With CI=true, a skipped test fails the piece, because a row of the guarantees would go unchecked.
    may_skip: bool = True

    def matches(self, test_id: str, marks: Collection[str]) -> bool:
        if (self.mark and self.mark not in marks) or any(each in marks for each in self.without):
            return False
        return any(test_id.startswith(each) and test_id[len(each) :][:1] in ("", "/", ":", "[") for each in self.tests)


def piece_of(test_id: str, marks: Collection[str] = ()) -> Piece | None:
    return next((piece for piece in PIECES if piece.matches(test_id, marks)), None)


def _in(directory: str, names: str) -> tuple[str, ...]:
    return tuple(f"tests/{directory}/{name}" for name in names.split())


#: Hypothesis marks the property tests itself.
_LONG = ("long", "hypothesis")
_ON_ALL_CORES = "{pytest} -n auto --dist worksteal"
#: A test of real nodes waits for about half of its time, and the tests of a file share a cluster.
_BY_FILE = "{pytest} -n 3 --dist loadfile --no-loadscope-reorder"
_WITH_CLIENTS = f"tests/interop/install.sh && {_BY_FILE}"
_WITH_ALL_CLIENTS = f"tests/interop/install.sh --all && {_BY_FILE}"

#: The unit tests of `make soak`, `make kafka-tests` and `make compare-release`. The last two are no pieces themselves.
_HARNESSES = ("tests/soak", "tests/kafka_suite", "tests/compare_release")
_UNTIMED_UNITS = _in(
    "unit",
    """broker/coordinator broker/log broker/maintenance cluster/metadata cluster/wire
    controller/raft/test_damaged_files.py controller/raft/test_storm.py controller/raft/test_voter_changes.py""",
)
#: Large tables of cases. In the gate, the seeds that kill the mutants have lasting faults and nodes that differ.
_LONG_STORIES = _in(
    "sim",
    """lasting/test_lasting.py::test_the_cluster_goes_on_beside_each_kind_of_lasting_fault
    settings/test_differing_nodes.py::test_one_wrong_value_does_no_harm settings/test_setting_ranges.py
    tools/test_backups.py::test_a_fault_that_is_planted_in_the_backup_is_found
    tools/test_registries.py::test_a_fault_that_is_planted_in_the_registry_is_found
    tools/test_console_figures.py::test_a_bug_that_is_planted_in_the_lists_is_found
    tools/test_search_and_replay.py::test_a_search_that_ends_at_an_empty_poll_is_found
    controller/test_quorum_storms.py::test_storms_make_voters_of_the_unmodified_library_apply_different_commands""",
)
_OLDER_UPGRADES = ("tests/e2e/releases/test_older_releases.py",)
#: The rows of the guarantees, every stored format, and the code that no simulation runs: sockets, TLS, threads, HTTP.
_MAIN_E2E = _in(
    "e2e",
    """replication/test_slow_nodes.py releases/test_upgrade.py storage/test_every_file.py
    security/test_certificate_renewal.py security/test_shared_quota.py
    nodes/test_features_together.py::test_all_features releases/test_format9.py releases/test_format10.py
    releases/test_format11.py
    nodes/test_several_brokers.py::test_a_dead_or_unmounted_disk_stops_only_its_own_roles_until_it_is_back_or_replaced
    storage/test_store_and_backup.py::test_a_restore_names_missing_records
    replication/test_failover.py::test_a_paused_leader_acknowledges_nothing_and_truncates_its_divergent_log
    releases/test_format1.py releases/test_format2.py releases/test_format3.py releases/test_format4.py
    releases/test_format5.py releases/test_format6.py releases/test_format7.py releases/test_format8.py
    nodes/test_second_start.py client/test_client_applications.py rest/test_rest_proxy.py security/test_logins.py
    security/test_acls.py testkit/test_generated_pytest_runs.py commands/test_default_cluster.py
    manual/test_testing_page.py nodes/test_quiet_logs.py testkit/test_secured_test_clusters.py
    nodes/test_violations.py
    replication/test_injected_failures.py::test_default_consumers_move_to_the_new_leader[cut-elsewhere]
    nodes/test_generated_stubs.py manual/test_first_pages.py test_harness.py
    copies/test_copies.py::test_every_command_is_compared_or_has_a_reason
    copies/test_copies.py::test_a_copy_answers_like_its_source[0-by_backup]""",
)
_TOOLS_E2E = _in(
    "e2e",
    """testkit/test_verdicts_for_services.py testkit/test_lost_records.py copies/test_mirror.py
    copies/test_mirror_stories.py manual/test_migrating_page.py copies/test_backup.py copies/test_busy_backup.py
    commands/test_replay.py storage/test_undo.py manual/test_operations_page.py copies/test_copies.py
    testkit/test_generated_verdicts.py""",
)
#: Each foreign client writes, reads and joins a group; Kafka Streams runs; the responses are compared with Kafka's.
_EACH_CLIENT = _in(
    "interop",
    """test_streams_restore.py test_same_responses.py test_matrix.py test_librdkafka_faults.py test_share_groups.py
    test_same_configs.py test_retries.py test_forgotten_producers.py
    test_run_secure.py::test_each_client_writes_and_reads[user]
    test_groups.py::test_a_group_resumes_at_its_committed_offsets
    test_consumer_protocol.py::test_nothing_is_lost_when_the_coordinator_is_killed
    test_exactly_once.py::test_each_record_is_copied_once_when_brokers_and_copiers_are_killed[java]""",
)
_STEADY_SENDS = _in("interop", "test_same_faults.py::test_steady_sends_recover_as_with_kafka")
_OTHER_BUILDS = tuple(
    f"tests/package/test_installed.py::{name}"
    for name in (
        "test_without_a_compiler_it_is_plain_python_and_says_so",
        "test_it_works_with_the_oldest_libraries_that_it_allows",
        "test_the_sdist_and_the_repository_build_the_same_wheel",
    )
)
_CHAOS = {"packages": ("e2fsprogs", "iproute2", "iptables"), "needs_root": True, "may_skip": False}
_CLIENTS = {"packages": ("kcat",)}

PIECES = (
    Piece("promises", QUICK, "{pytest} -n 2 --dist loadfile --no-loadscope-reorder", ("tests/e2e",), mark="promise"),
    # Two processes without xdist, whose workers would each collect all tests.
    Piece("server-units", QUICK, tests=_in("unit", "broker controller node testkit tools"), without=_LONG, lane="2"),
    Piece("other-units", QUICK, tests=("tests/test_tidy.py", *_HARNESSES, "tests/unit"), without=_LONG, lane="3"),
    Piece("proto", GATE, "make proto && git diff --exit-code -- cluster/rpc"),
    Piece("lint", GATE, "make lint", lane=BACKGROUND),
    Piece("site", GATE, "make site", lane=BACKGROUND),
    Piece("chart", ALL, "make chart", ("tests/helm/test_chart.py",)),
    Piece("long-stories", ALL, f"PYTHONHASHSEED=0 {_ON_ALL_CORES}", _LONG_STORIES),
    Piece("stories", GATE, f"PYTHONHASHSEED=0 {_ON_ALL_CORES}", ("tests/sim",), lane=BACKGROUND),
    Piece("newest-applications", GATE, "make newest-applications", lane=BACKGROUND),
    Piece("untimed-units", GATE, _ON_ALL_CORES, _UNTIMED_UNITS, lane=BACKGROUND),
    # These mix many workloads. Seed 12 reaches the limit of standing tasks, and seed 23 checks for determinism.
    Piece("mixed-seeds", GATE, "make sim SEED=12 COUNT=12 DURATION=15 JOBS=2", lane=BACKGROUND),
    Piece("long-units", GATE, _ON_ALL_CORES, ("tests/unit", "tests/compare_release"), packages=("prometheus",)),
    Piece("older-upgrades", ALL, tests=_OLDER_UPGRADES, may_skip=False),
    Piece(
        "main-e2e",
        GATE,
        _BY_FILE,
        _MAIN_E2E,
        packages=("curl", "e2fsprogs", "iproute2"),
        needs_root=True,
        may_skip=False,
    ),
    Piece("tools-e2e", ALL, _BY_FILE, _TOOLS_E2E, packages=("curl", "postgresql"), needs_root=True),
    Piece("feature-pairs", ALL, tests=_in("e2e", "nodes/test_features_together.py")),
    Piece("other-e2e", ALL, _BY_FILE, ("tests/e2e",), packages=("curl", "iptables", "prometheus"), needs_root=True),
    Piece(
        "last-release",
        ALL,
        # Each case is a whole run of pytest, which ends its own hanging tests.
        "tests/interop/install.sh && {pytest} -n 3 --dist worksteal -o faulthandler_timeout=0",
        ("tests/test_last_release.py",),
        packages=("curl", "iptables", "prometheus"),
        needs_root=True,
        may_skip=False,
    ),
    Piece("console", ALL, "make console", ("tests/console",), packages=("chromium",)),
    Piece("chaos-smoke", GATE, tests=("tests/chaos",), mark="smoke", **_CHAOS),
    Piece("chaos", ALL, tests=("tests/chaos",), **_CHAOS),
    Piece("idle-producers", ALL, _WITH_ALL_CLIENTS, _in("interop", "test_forgotten_producers.py"), "long", **_CLIENTS),
    Piece("each-client", GATE, _WITH_CLIENTS, _EACH_CLIENT, **_CLIENTS),
    Piece("steady-sends", ALL, _WITH_ALL_CLIENTS, _STEADY_SENDS, **_CLIENTS),
    Piece("same-faults", ALL, _WITH_ALL_CLIENTS, ("tests/interop/test_same_faults.py",), **_CLIENTS),
    Piece("long-interop", ALL, _WITH_ALL_CLIENTS, ("tests/interop",), mark="long", **_CLIENTS),
    Piece("interop", ALL, _WITH_CLIENTS, ("tests/interop",), **_CLIENTS),
    Piece("other-builds", ALL, tests=_OTHER_BUILDS),
    Piece("package", GATE, tests=("tests/package",)),
    Piece("image", GATE, f"{LEVEL_VARIABLE}={GATE} make compose"),
    Piece("containers", ALL, "make compose", ("tests/containers",)),
    Piece("compiled", ALL, "make test-compiled", ("tests/compiled",)),
    Piece("helm", ALL, "make helm", ("tests/helm/test_cluster.py",), needs_root=True),
    Piece("seeds", ALL, "make sim SEED=1 COUNT=200 DURATION=15 JOBS=2"),
    Piece("mutants", ALL, "make mutants"),
    Piece("new-seeds", ALL, "make new-seeds COUNT=150 JOBS=2"),
    *(
        Piece(f"new-{workload}-seeds", ALL, f"make new-seeds WORKLOAD={workload} COUNT=100 JOBS=2")
        for workload in ("streams", "access", "mirror", "late")
    ),
    Piece("new-outages", ALL, "make new-outages JOBS=2"),
    Piece("sanitize", ALL, "make sanitize FUZZ=1"),
    Piece("fuzz", ALL, "make fuzz FOR=20"),
    Piece("soak", ALL, "make soak MINUTES=22"),
)
