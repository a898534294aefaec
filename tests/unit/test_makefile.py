"""The Makefile with a Python that is too old, such as the 3.9 of macOS."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
#: Reports the version 3.9 to a `-c` program, and fails at everything else.
OLD_PYTHON = f"""#!/bin/sh
[ "$1" = -c ] && exec "{sys.executable}" -c "import sys; sys.version_info = (3, 9, 6); sys.version = '3.9.6'; $2"
exit 99
"""


@pytest.mark.long
@pytest.mark.skipif(not shutil.which("make"), reason="needs make")
def test_an_old_python_is_refused_and_its_environment_is_replaced(tmp_path):
    old, new = tmp_path / ".venv" / "bin" / "python", tmp_path / "new"
    old.parent.mkdir(parents=True)
    old.write_text(OLD_PYTHON)
    new.write_text(f'#!/bin/sh\n[ "$1" = -c ] && exec "{sys.executable}" "$@"\necho "called with $*"; exit 1\n')
    for file in (old, new):
        file.chmod(0o755)
    for name in ("Makefile", "pyproject.toml", "setup.py", "cluster"):
        (tmp_path / name).symlink_to(ROOT / name)

    def make(python):
        return subprocess.run(["make", "demo", f"PYTHON={python}"], cwd=tmp_path, capture_output=True, text=True)

    refused = make(old)
    assert refused.returncode != 0
    assert "needs Python 3.11 or newer" in refused.stderr
    assert "is 3.9.6; name a newer one" in refused.stderr
    assert "called with -m venv --clear .venv" in make(new).stdout
