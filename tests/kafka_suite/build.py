"""Prepares a run in build/kafka-tests: Kafka's jars, the compiled adapter, the list of tests and a copy of Blumfeld.

Each directory is named after a hash of its inputs, so nothing stale is used, and nothing is built twice.
"""

import hashlib
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from pathlib import Path

HERE = Path(__file__).parent
ROOT = HERE.parents[1]
BUILD = ROOT / "build" / "kafka-tests"
POM = HERE / "pom.xml"
ADAPTER = HERE / "adapter"
KAFKA_VERSION = re.findall(r"<kafka.version>(.+?)<", POM.read_text())[0]
#: The prefix of a test's name, and the artifact whose test jar has the test.
MODULES = {
    "clients": "kafka-clients-integration-tests",
    "tools": "kafka-tools",
    "server": "kafka-server",
    "core": "kafka_2.13",
}
#: The programs that a run needs, each with the Debian package that has it.
PROGRAMS = {"java": "default-jdk", "javac": "default-jdk", "mvn": "maven", "unshare": "util-linux", "ip": "iproute2"}
#: The tests are short and share the machine with the nodes, so the optimizing compiler and parallel GC do not pay off.
#: `-ea` enables the `assert` statements of the tests and the clients, as Kafka's build does.
JVM_OPTIONS = ("-ea", "-Xmx2g", "-Xmn128m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1")


class SetupError(Exception):
    """The run cannot start. The message says why."""


@dataclass(frozen=True)
class Adapter:
    """The compiled adapter with Kafka's jars."""

    directory: Path
    jars: Path

    @property
    def class_path(self) -> str:
        return f"{self.directory / 'classes'}:{self.jars}/*"

    def command(self, main_class: str, *arguments: str | Path, options: Iterable[str] = ()) -> list[str]:
        java = ["java", *JVM_OPTIONS, *options, "-cp", self.class_path]
        return in_network_namespace([*java, f"adapter.{main_class}", *map(str, arguments)])

    def tests(self) -> list[str]:
        return (self.directory / "tests.txt").read_text().splitlines()


def in_network_namespace(command: list[str]) -> list[str]:
    """Some tests connect to fixed addresses, so a JVM and its nodes get a network with only a loopback device."""
    as_root = [] if os.geteuid() == 0 else ["--map-root-user"]
    return ["unshare", "--net", *as_root, "sh", "-c", 'ip link set lo up && exec "$@"', "sh", *command]


def check_machine() -> None:
    if missing := [f"{name} (Debian: {package})" for name, package in PROGRAMS.items() if not shutil.which(name)]:
        raise SetupError(f"it needs Linux and these programs, which are not on the PATH: {', '.join(missing)}")
    _run("creating a network namespace", in_network_namespace(["true"]))


def build_adapter() -> Adapter:
    jars = _cached(f"jars-{fingerprint([POM])}", _download_jars)
    inputs = fingerprint([POM, *ADAPTER.iterdir()], repr((MODULES, JVM_OPTIONS)))
    return Adapter(_cached(f"adapter-{inputs}", lambda target: _compile(Adapter(target, jars))), jars)


def run_directory(adapter: Adapter) -> Path:
    """Return the directory for the results of the present code. Its `source` is the copy that the nodes run.

    The working tree may therefore change during a run, and results of different code never share a directory.
    """
    packages = [path.parent for path in ROOT.glob("*/__init__.py") if path.parent.name != "tests"]
    files = [path for package in packages for path in package.rglob("*") if path.is_file() and path.suffix != ".pyc"]
    files += [HERE / "node_launcher.py", ROOT / "constraints.txt"]

    def copy_source(target: Path) -> None:
        for file in files:
            copy = target / "source" / file.relative_to(ROOT)
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(file, copy)

    # A new build of the same C source has other bytes.
    sources = [file for file in files if file.suffix != ".so"]
    return _cached(f"run-{fingerprint(sources, adapter.directory.name + sys.version)}", copy_source)


def fingerprint(files: Iterable[Path], salt: str = "") -> str:
    digest = hashlib.sha256(salt.encode())
    for file in sorted(files):
        digest.update(os.path.relpath(file, ROOT).encode() + hashlib.sha256(file.read_bytes()).digest())
    return digest.hexdigest()[:12]


def _cached(name: str, fill: Callable[[Path], None]) -> Path:
    """Return the directory `name`. If it is missing, `fill` writes it first, under another name until it succeeds."""
    directory, partial = BUILD / name, BUILD / f"{name}.partial"
    if not directory.exists():
        shutil.rmtree(partial, ignore_errors=True)
        partial.mkdir(parents=True)
        fill(partial)
        partial.rename(directory)
    return directory


def _download_jars(target: Path) -> None:
    print(f"downloading the jars of Apache Kafka {KAFKA_VERSION} ...", flush=True)
    _run("Maven", ["mvn", "-q", "-B", "-f", str(POM), "dependency:copy-dependencies", f"-DoutputDirectory={target}"])


def _compile(adapter: Adapter) -> None:
    print("compiling the adapter, and listing the tests ...", flush=True)
    classes = adapter.directory / "classes"
    services = classes / "META-INF" / "services"
    services.mkdir(parents=True)
    (services / "org.junit.jupiter.api.extension.Extension").write_text("adapter.TestLauncher\n")
    shutil.copy(ADAPTER / "log4j2.properties", classes)
    javac = ["javac", "-J-XX:TieredStopAtLevel=1", "--release", "17", "-proc:none", "-cp", adapter.class_path]
    _run("javac (it must be of JDK 17 or newer)", [*javac, "-d", str(classes), *map(str, ADAPTER.glob("*.java"))])
    _run("modifying Kafka's classes", adapter.command("ClassPatcher", classes))
    jars = [f"{module}={adapter.jars}/{artifact}-{KAFKA_VERSION}-test.jar" for module, artifact in MODULES.items()]
    _run("listing the tests", adapter.command("TestLister", adapter.directory / "tests.txt", *jars), adapter.directory)


def _run(what: str, command: list[str], directory: Path | None = None) -> None:
    done = subprocess.run(command, cwd=directory, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    if done.returncode != 0:
        raise SetupError("\n".join([f"{what} failed:", *done.stdout.splitlines()[-20:]]))
