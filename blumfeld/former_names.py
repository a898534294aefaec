"""Keeps the old top-level imports (`client`, `cluster` and so on) working now that the packages are in `blumfeld`.

A startup hook, written by setup.py, adds a finder to the end of `sys.meta_path`, so any real module with such a name
takes precedence. An old name is an alias of the same module, not a copy, so classes and exceptions are identical under
both names.
"""

import sys
import warnings
from functools import partial
from importlib import import_module
from importlib.abc import Loader
from importlib.machinery import ModuleSpec
from importlib.util import find_spec, spec_from_loader
from types import CodeType, ModuleType
from typing import Any

_PREFIX = f"{__package__}."


def find(hook: Any, name: str) -> ModuleSpec | None:
    """Return the spec for an old module name, or None. `hook` is this finder's entry in `sys.meta_path`."""
    package, _, submodule = name.partition(".")
    if submodule:
        spec = getattr(sys.modules.get(package), "__spec__", None)
        if spec is None or not isinstance(spec.loader, _AliasLoader):
            return None
    elif any(finder.find_spec(name, None) for finder in sys.meta_path[sys.meta_path.index(hook) + 1 :]):
        # A later finder provides the name, for example that of an editable install.
        return None
    real = find_spec(_PREFIX + name)
    if real is None:
        return None
    return spec_from_loader(name, _AliasLoader(), is_package=real.submodule_search_locations is not None)


class _AliasLoader(Loader):
    def exec_module(self, module: ModuleType) -> None:
        name = module.__name__
        if "." not in name:
            instead = "from blumfeld import ..." if name == "client" else f"{_PREFIX}{name}"
            warnings.warn(f"the package {name!r} has a new name: {instead}", DeprecationWarning, stacklevel=2)
        real = import_module(_PREFIX + name)
        if hasattr(real, "__path__"):
            # Use a proxy. With the real package, Python would search its path and load each submodule a second time.
            module.__doc__ = real.__doc__
            module.__dict__["__getattr__"] = partial(getattr, real)
        else:
            sys.modules[name] = real

    def get_code(self, name: str) -> CodeType | None:
        """Return the real module's code, so that `python -m` works with the old name."""
        real = find_spec(_PREFIX + name)
        assert real is not None, "`find` located this module"
        code: CodeType | None = getattr(real.loader, "get_code")(real.name)  # noqa: B009
        return code
