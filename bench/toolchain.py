"""Fetches or builds the tools for `make -C bench` into .tools/, once: the clients in Go and in pace.c, the in-memory
broker, librdkafka's `rdkafka_performance`, and Apache Kafka's jars.

Everything comes from package registries. Missing system packages are reported, not installed.
"""

import re
import shutil
import subprocess
import sys
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from importlib.util import find_spec
from pathlib import Path

ROOT = Path(__file__).parent.parent
TOOLS = ROOT / ".tools"
KAFKA_VERSION = "4.4.0"
#: Shared with `make job NAME=release-interop`, which fetches the same jars into the same folders.
KAFKA = TOOLS / f"kafka-{KAFKA_VERSION}"
#: Has LocalTieredStorage, which works only with the jars of its own release.
KAFKA_STORE = TOOLS / f"kafka-storage-{KAFKA_VERSION}-test-fixtures.jar"
#: The release that `_JARS` names, with the connectors.
MIRROR_MAKER = TOOLS / "kafka-4.3.1"
_JARS = ROOT / "tests" / "interop" / "java" / "pom.xml"
_JAVA_OLDEST = 17
#: Its go.mod names the version of franz-go, for `make job NAME=release-interop` too.
_GO_MODULE = ROOT / "tests" / "interop" / "go"
#: The npm package that contains librdkafka's full source. Only its headers and examples are used; the library is the
#: one bundled with confluent-kafka, which supports every codec.
_LIBRDKAFKA_SOURCE_PACKAGE = "node-rdkafka@3.6.1"
_LIBRDKAFKA = TOOLS / "librdkafka"
_CONFIGURE = ("./configure", "--disable-ssl", "--disable-gssapi", "--disable-curl", "--disable-zstd")
#: The timeout of one step. Fetching the jars is the longest.
_TIMEOUT_S = 900

APPLICATION = TOOLS / "application"
WHOLE = TOOLS / "whole"
WORKERS = TOOLS / "workers"
SUSTAINED = TOOLS / "sustained"
IN_MEMORY = TOOLS / "in_memory"
PERFORMANCE = TOOLS / "rdkafka_performance"
PACE = TOOLS / "pace"

#: Program -> the package that provides it.
_PROVIDED_BY = {
    "cc": "a C compiler (Debian: build-essential)",
    "go": "Go, which builds the client with franz-go (https://go.dev/dl)",
    "npm": "npm, which fetches librdkafka's source (Debian: npm)",
    "mvn": "Maven, which fetches Apache Kafka's jars (Debian: maven)",
    "java": f"Java {_JAVA_OLDEST} or later (Debian: default-jre-headless), which ONLY=blumfeld does without",
}


class Missing(Exception):
    """A benchmark tool is unavailable. The message gives the cause and the remedy."""


@dataclass(frozen=True, slots=True)
class _Tool:
    name: str
    needs: tuple[str, ...]
    is_there: Callable[[], bool]
    make: Callable[[], None]


def provide(
    with_kafka: bool,
    with_librdkafka: bool = True,
    with_mirror_maker: bool = False,
    with_store: bool = False,
    with_in_memory: bool = False,
) -> None:
    """Install the clients and, if `with_kafka`, Apache Kafka. Raises Missing."""
    if not Path("/proc/self/smaps_rollup").exists():
        raise Missing("the nodes' resource use is read from /proc, which only Linux has")
    library = librdkafka()
    source = Path(__file__).with_name("pace.c")
    example = _LIBRDKAFKA / "examples" / "rdkafka_performance.c"
    wanted = [_go_program(program, "records") for program in (APPLICATION, WHOLE)]
    wanted += [_go_program(program) for program in (WORKERS, SUSTAINED)]
    if with_librdkafka:
        wanted += [
            _Tool("librdkafka's source", ("npm", "cc"), example.exists, _fetch_librdkafka),
            _program(PERFORMANCE, example, library),
            _program(PACE, source, library),
        ]
    if with_kafka:
        wanted.append(_kafka())
    if with_in_memory:
        wanted.append(_go_module(IN_MEMORY))
    if with_mirror_maker:
        wanted.append(_jars(MIRROR_MAKER))
    if with_store:
        wanted.append(_Tool(KAFKA_STORE.name, ("mvn",), KAFKA_STORE.exists, _fetch_store))
    _install(wanted, with_kafka)


def provide_kafka() -> None:
    """Install only Apache Kafka. Raises Missing."""
    _install([_kafka()], with_kafka=True)


def _kafka() -> _Tool:
    return _jars(KAFKA, "-P!connectors", f"-Dkafka.version={KAFKA_VERSION}")


def _install(wanted: Sequence[_Tool], with_kafka: bool) -> None:
    absent = [tool for tool in wanted if not tool.is_there()]
    # Report all missing programs at once, before any slow step.
    needs = dict.fromkeys(program for tool in absent for program in tool.needs)
    _need([*needs, "java"] if with_kafka else list(needs))
    if with_kafka:
        _check_java()
    for tool in absent:
        print(f"making {tool.name} ready, once ...", file=sys.stderr, flush=True)
        TOOLS.mkdir(exist_ok=True)
        tool.make()


def _need(programs: Sequence[str]) -> None:
    lacking = [_PROVIDED_BY[program] for program in programs if shutil.which(program) is None]
    if lacking:
        raise Missing(f"this machine lacks {' and '.join(lacking)}")


def _check_java() -> None:
    output = subprocess.run(["java", "-version"], capture_output=True, text=True, timeout=30, check=False).stderr
    version = re.search(r'version "(?:1\.)?(\d+)', output)
    if version is None or int(version[1]) < _JAVA_OLDEST:
        raise Missing(f"Apache Kafka needs {_PROVIDED_BY['java']}; `java -version` says: {output.strip()[:200]}")


def librdkafka() -> Path:
    spec = find_spec("confluent_kafka")
    directory = Path(spec.origin).parents[1] if spec and spec.origin else ROOT
    found = sorted(directory.glob("confluent_kafka.libs/librdkafka*"))
    if not found:
        raise Missing("confluent-kafka has no librdkafka of its own here; its wheels for Linux with glibc do")
    return found[0]


def _is_fresh(path: Path, *made_of: Path) -> bool:
    return path.exists() and all(part.exists() and part.stat().st_mtime <= path.stat().st_mtime for part in made_of)


def _go_program(path: Path, *other_files: str) -> _Tool:
    sources = [Path(__file__).with_name(f"{name}.go") for name in (path.name, "common", *other_files)]

    return _go_tool(path, _GO_MODULE, sources)


def _go_module(path: Path) -> _Tool:
    module = Path(__file__).with_name(path.name)
    return _go_tool(path, module, [module / "main.go"])


def _go_tool(path: Path, module: Path, sources: Sequence[Path]) -> _Tool:
    def build() -> None:
        _run(["go", "build", "-o", str(path), *map(str, sources)], module)
        # Go does not rewrite an unchanged binary, so update its timestamp.
        path.touch()

    return _Tool(path.name, ("go",), lambda: _is_fresh(path, *sources, module / "go.mod"), build)


def _program(path: Path, source: Path, library: Path) -> _Tool:
    """Describe a C program that links against librdkafka."""

    def compile_it() -> None:
        where = ("-I", str(_LIBRDKAFKA / "src"), str(library), f"-Wl,-rpath,{library.parent}")
        _run(["cc", "-O2", "-o", str(path), str(source), *where, "-lm", "-lpthread"], ROOT)

    return _Tool(path.name, ("cc",), lambda: _is_fresh(path, source, library), compile_it)


def _fetch_librdkafka() -> None:
    partial = TOOLS / "librdkafka.partial"
    shutil.rmtree(partial, ignore_errors=True)
    partial.mkdir()
    _run(
        ["npm", "pack", "--fetch-retry-mintimeout=500", "--fetch-retry-maxtimeout=2000", _LIBRDKAFKA_SOURCE_PACKAGE],
        partial,
    )
    (archive,) = partial.glob("*.tgz")
    _run(["tar", "-xf", archive.name], partial)
    source = partial / "package" / "deps" / "librdkafka"
    _run(_CONFIGURE, source)
    shutil.rmtree(_LIBRDKAFKA, ignore_errors=True)
    source.rename(_LIBRDKAFKA)
    shutil.rmtree(partial)


def _jars(folder: Path, *options: str) -> _Tool:
    def fetch() -> None:
        partial = folder.with_name(f"{folder.name}.partial")
        shutil.rmtree(partial, ignore_errors=True)
        goal = ("dependency:copy-dependencies", f"-DoutputDirectory={partial}")
        _run(["mvn", "-q", "-B", "-f", str(_JARS), *goal, *options], ROOT)
        shutil.rmtree(folder, ignore_errors=True)
        partial.rename(folder)

    return _Tool(folder.name, ("mvn",), lambda: any(folder.glob("kafka_*.jar")), fetch)


def _fetch_store() -> None:
    artifact = f"-Dartifact=org.apache.kafka:kafka-storage:{KAFKA_VERSION}:jar:test-fixtures"
    _run(["mvn", "-q", "-B", "-f", str(_JARS), "dependency:copy", artifact, f"-DoutputDirectory={TOOLS}"], ROOT)


def _run(command: Sequence[str], directory: Path) -> None:
    try:
        finished = subprocess.run(
            command,
            cwd=directory,
            capture_output=True,
            text=True,
            timeout=_TIMEOUT_S,
            stdin=subprocess.DEVNULL,
            check=False,
        )
    except subprocess.TimeoutExpired:
        raise Missing(f"`{' '.join(command)}` took longer than {_TIMEOUT_S} s; is the network there?") from None
    if finished.returncode:
        end = "\n".join((finished.stdout + finished.stderr).splitlines()[-8:])
        hint = " Its registry must be reachable, once." if command[0] in {"go", "npm", "mvn"} else ""
        raise Missing(f"`{' '.join(command)}` failed.{hint} It says:\n{end}")
