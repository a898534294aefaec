"""The pytest fixtures: `blumfeld_cluster`, which has real nodes, and those that build on it.

pytest loads this plugin wherever Blumfeld is installed, so the rest of Blumfeld is imported only when a test uses a
fixture. See docs/testing.md.
"""

import os
import re
import sys
from collections.abc import Callable, Generator, Iterator
from typing import TYPE_CHECKING, Any
from weakref import WeakKeyDictionary

import pytest

if TYPE_CHECKING:
    from blumfeld.testing import Cluster
    from testkit.temporary.secured import SecuredCluster

_NODES = 3
_CLUSTER_FIXTURES = ("blumfeld_cluster", "_blumfeld_default_cluster")
_MARKER = """\
blumfeld(nodes=3, settings={}, partitions=1, faults=False, secure=False): the node count, server.properties \
settings, fault proxy and security of blumfeld_cluster, and the partition count of blumfeld_topic and blumfeld_queue"""
#: Kafka's maximum topic name length, minus the random suffix that makes the name unique.
_NAME_LENGTH_MAX = 249 - 9
#: Maximum number of lines in a section of a test's failure report.
_SECTION_LINES_MAX = 50


class _ClusterSpec:
    """The node count and settings that a marker requests."""

    def __init__(self, nodes: int, settings: dict[str, str], faults: bool, secure: bool) -> None:
        self.nodes = nodes
        self.settings = settings
        self.faults = faults
        self.secure = secure

    def __repr__(self) -> str:
        words = [f"nodes={self.nodes}", *(f"{key}={value}" for key, value in self.settings.items())]
        return " ".join([*words, *(name for name in ("faults", "secure") if getattr(self, name))])


class _Run:
    """The state of one run of pytest."""

    def __init__(self, settings: dict[str, str], *, is_secure: bool) -> None:
        self.project_settings = settings
        self.is_project_secure = is_secure
        self.clusters: list[Cluster] = []
        self.specs: dict[str, _ClusterSpec] = {}
        #: What the present test asks for, and what `blumfeld_cluster` was set up with. None is the default cluster.
        self.wanted: _ClusterSpec | None = None
        self.provided: _ClusterSpec | None = None
        self.is_parametrized = False
        #: For each fixture with a cluster, the function that tears it down with all fixtures that depend on it.
        self.finishers: dict[str, Callable[[], None]] = {}
        #: Whether a cluster could not be healed.
        self.is_broken = False

    def secured_clusters(self) -> list["SecuredCluster"]:
        return [each._secured for each in self.clusters if each._secured is not None]

    def finish(self, *fixtures: str) -> None:
        for name in fixtures:
            if finisher := self.finishers.pop(name, None):
                finisher()


# pytest 6 has no stash, and lacks the public names of many types, so those annotations are strings.
_runs: WeakKeyDictionary["pytest.Config", _Run] = WeakKeyDictionary()
_test_start_times: WeakKeyDictionary[pytest.Item, float] = WeakKeyDictionary()
_healing_errors: WeakKeyDictionary[pytest.Item, str] = WeakKeyDictionary()


def pytest_addoption(parser: "pytest.Parser") -> None:
    parser.getgroup("blumfeld").addoption(
        "--blumfeld-bootstrap",
        metavar="HOST:PORT",
        help="Use this existing cluster. Tests that inject faults or configure nodes are skipped.",
    )
    parser.addini("blumfeld_settings", "KEY=VALUE lines for the server.properties of all test clusters", "linelist")
    parser.addini("blumfeld_secure", "Give all test clusters TLS, authentication and ACLs", "bool", default=False)
    parser.addini("blumfeld_file", "A file of `blumfeld apply`, whose declared state all test clusters get")


def pytest_configure(config: "pytest.Config") -> None:
    external = config.getoption("--blumfeld-bootstrap")
    if external and not all(re.fullmatch(r".+:\d+", address) for address in external.split(",")):
        raise pytest.UsageError(f"--blumfeld-bootstrap={external}: expected a comma-separated list of HOST:PORT")
    config.addinivalue_line("markers", _MARKER)
    _runs[config] = _Run(_project_settings(config), is_secure=config.getini("blumfeld_secure") and not external)


def pytest_unconfigure(config: "pytest.Config") -> None:
    _runs.pop(config, None)
    # The exit code reports the tests, some of which may have made a send fail on purpose.
    if any(name.endswith("client.producer.exit_code") for name in sys.modules):
        from client.producer import exit_code

        exit_code.is_enabled = False


def _project_settings(config: "pytest.Config") -> dict[str, str]:
    settings = {}
    for line in config.getini("blumfeld_settings"):
        key, equals, value = line.partition("=")
        if not equals:
            raise pytest.UsageError(f"blumfeld_settings has {line!r}: expected lines such as num.partitions=3")
        settings[key.strip()] = value.strip()
    return settings


def pytest_generate_tests(metafunc: "pytest.Metafunc") -> None:
    """Parametrize the cluster fixture from the marker, so that pytest groups tests that need the same cluster."""
    if "blumfeld_cluster" in metafunc.fixturenames and (spec := _spec_of(metafunc.definition)):
        metafunc.parametrize("blumfeld_cluster", [spec], ids=[repr(spec)], indirect=True, scope="session")


def pytest_runtest_setup(item: pytest.Item) -> None:
    """Tear down a cluster that does not fit the test.

    pytest does that only if the fixture's parameter changes. The parameter lacks the marks of a `pytest.param`, and
    there is none for a `TestCase` or for `getfixturevalue`.
    """
    run = _runs[item.config]
    run.wanted = _spec_of(item)
    may_reuse = not run.is_parametrized or "blumfeld_cluster" in getattr(item, "fixturenames", ())
    if run.is_broken:
        run.is_broken = False
        run.finish(*_CLUSTER_FIXTURES)
    elif may_reuse and run.wanted is not run.provided:
        run.finish("blumfeld_cluster")
    for secured in run.secured_clusters():
        secured.forget_denials()


@pytest.hookimpl(hookwrapper=True)
def pytest_fixture_setup(fixturedef: "pytest.FixtureDef[Any]", request: Any) -> Generator[None, Any, None]:
    """Keep the users and ACLs of a fixture that serves several tests, until that fixture is torn down."""
    run = _runs[request.config]
    is_ours = fixturedef.argname in _CLUSTER_FIXTURES and fixturedef.func.__module__ == __name__
    if is_ours:
        run.finishers[fixturedef.argname] = lambda: fixturedef.finish(request)
    if is_ours or request.scope == "function":
        yield
        return
    earlier = {secured: secured.known_grants() for secured in run.secured_clusters()}
    yield
    for secured in run.secured_clusters():
        secured.keep(fixturedef, secured.known_grants() - earlier.get(secured, set()))


def pytest_fixture_post_finalizer(fixturedef: "pytest.FixtureDef[Any]", request: Any) -> None:
    for secured in _runs[request.config].secured_clusters():
        secured.release(fixturedef)


def _spec_of(test: pytest.Item) -> _ClusterSpec | None:
    options = _marker_options(test)
    run = _runs[test.config]
    secure = options.get("secure", run.is_project_secure)
    if not isinstance(secure, bool):
        raise pytest.UsageError(f"{test.nodeid}: the marker has secure={secure!r}: expected True or False")
    if not ("nodes" in options or "settings" in options or options.get("faults") or secure != run.is_project_secure):
        return None
    spec = _ClusterSpec(options.get("nodes", _NODES), options.get("settings", {}), options.get("faults", False), secure)
    # pytest reuses a fixture only if the parameter is the same object.
    return run.specs.setdefault(repr(spec), spec)


def _marker_options(test: pytest.Item) -> dict[str, Any]:
    """Merge the markers of a test's module, class, function and parameter. For each key, the closest marker wins."""
    # pytest lists the marks of a parameter as if they were farther away than those of the function.
    of_parameter = [each for each in getattr(getattr(test, "callspec", None), "marks", ()) if each.name == "blumfeld"]
    options: dict[str, Any] = {}
    for marker in (*reversed(list(test.iter_markers("blumfeld"))), *of_parameter):
        if marker.args or not marker.kwargs.keys() <= {"nodes", "settings", "partitions", "faults", "secure"}:
            raise pytest.UsageError(f"{test.nodeid}: the marker is {_MARKER}")
        for name, value in marker.kwargs.items():
            options[name] = {**options.get(name, {}), **value} if name == "settings" else value
    return options


def _run_cluster(config: "pytest.Config", spec: _ClusterSpec) -> Iterator["Cluster"]:
    from blumfeld.testing import _warn, local_cluster
    from testkit.local.cluster import ignored_settings

    run = _runs[config]
    settings = run.project_settings | spec.settings
    name = config.getini("blumfeld_file")
    file = (config.inipath.parent if config.inipath else config.rootpath) / name if name else None
    with local_cluster(spec.nodes, settings=settings, faults=spec.faults, secure=spec.secure, file=file) as cluster:
        # pytest hides the standard error of a test that passes.
        for warning in ignored_settings(cluster._require_local().local):
            _warn(warning)
        run.clusters.append(cluster)
        yield cluster
        run.clusters.remove(cluster)


@pytest.fixture(scope="session")
def _blumfeld_default_cluster(request: "pytest.FixtureRequest") -> Iterator["Cluster"]:
    """The default cluster. It runs for the whole session, even while clusters for marked tests run."""
    spec = _ClusterSpec(_NODES, {}, faults=False, secure=_runs[request.config].is_project_secure)
    yield from _run_cluster(request.config, spec)


@pytest.fixture(scope="session")
def blumfeld_cluster(request: "pytest.FixtureRequest") -> Iterator["Cluster"]:
    """A three-node cluster shared by the whole session; see `blumfeld.testing.Cluster`."""
    external = request.config.getoption("--blumfeld-bootstrap")
    run = _runs[request.config]
    spec = run.provided = run.wanted
    run.is_parametrized = hasattr(request, "param")
    if external and spec is not None:
        pytest.skip(f"the test needs {spec}, but --blumfeld-bootstrap={external} cannot be reconfigured")
    elif external:
        from blumfeld.testing import Cluster

        yield Cluster(external)
    elif spec is not None:
        yield from _run_cluster(request.config, spec)
    else:
        yield request.getfixturevalue("_blumfeld_default_cluster")


@pytest.fixture
def blumfeld_topic(blumfeld_cluster: "Cluster", request: "pytest.FixtureRequest") -> Iterator[str]:
    """The name of a new topic, derived from the test's name. The topic is deleted after the test."""
    _reset_first(request)
    with blumfeld_cluster.topic(*_name_and_partitions(request.node)) as name:
        yield name


@pytest.fixture
def blumfeld_queue(blumfeld_cluster: "Cluster", request: "pytest.FixtureRequest") -> Iterator[str]:
    """The name of a new topic, and of a share group that delivers from its first record. Both are deleted later."""
    _reset_first(request)
    with blumfeld_cluster.queue(*_name_and_partitions(request.node)) as name:
        yield name


def _name_and_partitions(test: pytest.Item) -> tuple[str, int]:
    return f"{topic_name(test.name)}-{os.urandom(4).hex()}", _marker_options(test).get("partitions", 1)


@pytest.fixture
def blumfeld_chaos(blumfeld_cluster: "Cluster") -> "Cluster":
    """The same cluster, for a test that injects faults. Skips the test if the cluster is external."""
    if not blumfeld_cluster.is_local:
        pytest.skip(f"the nodes of {blumfeld_cluster.bootstrap_servers} are external: cannot inject faults")
    return blumfeld_cluster


@pytest.fixture
def blumfeld_clean(blumfeld_cluster: "Cluster", monkeypatch: "pytest.MonkeyPatch") -> "Cluster":
    """The same cluster after a `reset`, with its `environment` set. Skips the test if the cluster is external."""
    if not blumfeld_cluster.is_local:
        pytest.skip(f"{blumfeld_cluster.bootstrap_servers} is external and may hold other data: cannot reset it")
    blumfeld_cluster.reset()
    for name, value in blumfeld_cluster.environment.items():
        monkeypatch.setenv(name, value)
    return blumfeld_cluster


def _reset_first(request: "pytest.FixtureRequest") -> None:
    """A later reset would delete the topic that the calling fixture creates."""
    if "blumfeld_clean" in request.fixturenames:
        request.getfixturevalue("blumfeld_clean")


# An old-style hook wrapper, because older pytest versions support no other kind.
@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item: pytest.Item, call: "pytest.CallInfo[None]") -> Generator[None, Any, None]:
    """Add the denials, the controllers' decisions and the rebalances during a failed test to the test's report."""
    report: pytest.TestReport = (yield).get_result()
    if call.when == "setup":
        _test_start_times[item] = call.start
    run = _runs[item.config]
    if report.failed:
        for secured in run.secured_clusters():
            if denials := secured.report():
                report.sections.append(("denials during the test", denials))
    if call.when == "teardown":
        # The test's own fixtures may have needed its users until now.
        _restore_clusters(item, [secured.remove_grants for secured in run.secured_clusters()])
    if call.when == "teardown" and report.passed and (error := _healing_errors.get(item)):
        report.outcome, report.longrepr = "failed", error
    cluster: Cluster | None = (getattr(item, "funcargs", None) or {}).get("blumfeld_cluster")
    if report.failed and cluster is not None and cluster.is_local:
        since = _test_start_times[item]
        report.sections.append(("controller decisions during the test", _section(cluster.decisions, since)))
        report.sections.append(("group rebalances during the test", _section(cluster._rebalances, since)))


def _section(lines_since: Callable[[float], list[str]], since: float) -> str:
    from blumfeld.testing import ClusterError

    try:
        lines = lines_since(since)
    except ClusterError as error:
        return f"not available: {error}"
    omitted = len(lines) - _SECTION_LINES_MAX
    if omitted > 0:
        lines[:omitted] = [f"... {omitted} more"]
    return "\n".join(lines) or "nothing"


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_teardown(item: pytest.Item) -> None:
    """Heal the clusters before fixture teardown, so that teardown and the next test see healthy nodes."""
    _restore_clusters(item, [cluster._end_test for cluster in _runs[item.config].clusters])


def _restore_clusters(item: pytest.Item, steps: list[Callable[[], None]]) -> None:
    run = _runs[item.config]
    if run.is_broken:
        return
    for step in steps:
        try:
            step()
        except Exception as error:
            # An exception in a hook would keep pytest from tearing the test down.
            run.is_broken = True
            _healing_errors[item] = f"the cluster cannot be healed, so the next test gets a new one: {error}"


def topic_name(test: str) -> str:
    """Convert a test name to a valid topic name: letters, digits, `.`, `_` and `-`."""
    return re.sub(r"[^A-Za-z0-9._-]+", "-", test).strip("-.")[:_NAME_LENGTH_MAX] or "test"
