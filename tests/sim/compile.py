"""`python -m tests.sim.compile FOLDER`: compiles the simulation's busiest modules, for long runs.

FOLDER gets a link to every source file, plus the mypyc output for the modules of the compiled build and of the
simulator. A seed run from there takes the same steps as in plain Python; the Makefile compares a few.
"""

import os
import sys
import tomllib
from pathlib import Path

from mypyc.build import mypycify
from setuptools import setup

ROOT = Path(__file__).resolve().parents[2]
_PACKAGES = ("broker", "cli", "client", "cluster", "controller", "node", "testkit", "tests", "tools")
_SIMULATOR = (
    *(f"checks/{name}" for name in ("bounds", "invariants", "replicas")),
    *(f"simulator/{name}" for name in ("disk", "host", "loop", "net", "tcp", "wire")),
)
_BUILD = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["blumfeld"]
MODULES = [*_BUILD["compiled"], "tools/verify/history.py", *(f"tests/sim/{name}.py" for name in _SIMULATOR)]
#: The simulated loop overrides asyncio's methods to return its own steps instead of handles.
_OPTIONS = (*_BUILD["mypyc-options"], "--disable-error-code=override")


def main(directory: Path) -> None:
    for package in _PACKAGES:
        for source in (ROOT / package).rglob("*.*"):
            if source.suffix in (".py", ".pyi", ".so"):
                link = directory / source.relative_to(ROOT)
                link.parent.mkdir(parents=True, exist_ok=True)
                link.symlink_to(source)
    os.chdir(directory)
    extensions = mypycify([*_OPTIONS, *MODULES], opt_level="2", debug_level="0", group_name="sim")
    setup(name="sim", packages=[], ext_modules=extensions, script_args=["--quiet", "build_ext", "--inplace"])


if __name__ == "__main__":
    main(Path(sys.argv[1]))
