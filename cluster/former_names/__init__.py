"""Keeps the names of earlier releases working. Each use gives the current object and a DeprecationWarning.

`tables` lists the names. A module that has moved is found by a finder at the start of `sys.meta_path`, so the directory
that an updated checkout keeps for its `__pycache__` does not pass for a package. A module in which names have changed
calls `add_former_names` as its last statement.
"""

import sys
import warnings
from collections.abc import Callable
from functools import partial, wraps
from importlib import import_module
from importlib.machinery import ModuleSpec
from importlib.util import find_spec
from types import CodeType, FunctionType, ModuleType
from typing import Any, Final

from cluster.former_names.tables import (
    MOVED,
    MOVED_PACKAGES,
    RENAMED,
    REPLACED_BY_PACKAGE,
    release_that_moved,
    release_that_renamed,
)

#: "blumfeld." where the packages are installed, "" in a checkout.
_PREFIX: Final = __name__.removesuffix("cluster.former_names")


def _warn(former: str, current: str, release: str) -> None:
    """Warn at the line that called this function's caller."""
    message = f"{former} has a new name: {current} (since {release}; the old name keeps working)"
    warnings.warn(message, DeprecationWarning, stacklevel=3)


# Modules


def install() -> None:
    """Let `import` find the moved modules. `cluster` calls this, and each package that had one imports `cluster`."""
    if _FINDER not in sys.meta_path:
        sys.meta_path.insert(0, _FINDER)


def current_name(name: str) -> str:
    """Return what a module is called now. Neither name has the prefix `blumfeld.`."""
    if name in MOVED:
        return MOVED[name]
    package = ".".join(name.split(".")[:2])
    return MOVED_PACKAGES.get(package, package) + name.removeprefix(package)


def find_short_name(hook: Any, name: str) -> ModuleSpec | None:
    """Find a name without the prefix `blumfeld.`, such as `client.errors`, as the first 0.1.0 installed it.

    The caller is the startup hook that setup.py writes, and `hook` is its entry in `sys.meta_path`.
    """
    package, _, submodule = name.partition(".")
    if submodule:
        spec = getattr(sys.modules.get(package), "__spec__", None)
        if spec is None or not isinstance(spec.loader, _AliasLoader):
            return None
    elif any(finder.find_spec(name, None) for finder in sys.meta_path[sys.meta_path.index(hook) + 1 :]):
        # A later finder provides the name, for example that of an editable install.
        return None
    return _alias_spec(name, _PREFIX + current_name(name))


def _alias_spec(former: str, current: str) -> ModuleSpec | None:
    real = find_spec(current)
    if real is None:
        return None
    is_package = real.submodule_search_locations is not None
    return ModuleSpec(former, _AliasLoader(real), is_package=is_package)  # type: ignore[arg-type]


class _MovedModuleFinder:
    def find_spec(self, name: str, path: object = None, target: object = None) -> ModuleSpec | None:
        if not name.startswith(_PREFIX) or "." not in name:
            return None
        current = _PREFIX + current_name(name.removeprefix(_PREFIX))
        return None if current == name else _alias_spec(name, current)


_FINDER: Final = _MovedModuleFinder()


class _AliasLoader:
    """Gives an existing module a second name, so classes and exceptions are identical under both."""

    def __init__(self, real: ModuleSpec) -> None:
        self._real = real

    def create_module(self, spec: ModuleSpec) -> None:
        return None

    def exec_module(self, module: ModuleType) -> None:
        former, current = module.__name__, self._real.name
        release = release_that_moved(former.removeprefix(_PREFIX))
        if "." not in former:
            _warn(f"the package {former!r}", "from blumfeld import ..." if former == "client" else current, release)
        elif current != _PREFIX + former:  # the package has warned of a missing prefix
            _warn(former, current, release)
        real = import_module(current)
        if hasattr(real, "__path__"):
            # Use a proxy. With the real package, Python would search its path and load each submodule a second time.
            module.__doc__ = real.__doc__
            vars(module)["__getattr__"] = partial(_package_attribute, former, real)
        else:
            sys.modules[former] = real

    def get_code(self, name: str) -> CodeType | None:
        """Return the real module's code, which `python -m` needs."""
        code: CodeType | None = getattr(self._real.loader, "get_code")(self._real.name)  # noqa: B009
        return code


def _package_attribute(former: str, real: ModuleType, name: str) -> Any:
    """Return an attribute of a package under its former name. A submodule may have moved to another package."""
    if f"{former}.{name}".removeprefix(_PREFIX) in MOVED:
        return import_module(f"{former}.{name}")
    return getattr(real, name)


# Names in a module


def add_former_names(module_name: str) -> None:
    """Let a module, and its classes, answer to their former names."""
    module, short_name = sys.modules[module_name], module_name.removeprefix(_PREFIX)
    if short_name in REPLACED_BY_PACKAGE:
        vars(module)["__getattr__"] = _forward_to(module_name, _PREFIX + REPLACED_BY_PACKAGE[short_name])
        return
    names_by_class: dict[str, dict[str, str]] = {}
    for former, current in RENAMED[short_name].items():
        class_name, _, attribute = former.rpartition(".")
        names_by_class.setdefault(class_name, {})[attribute] = current
    if module_names := names_by_class.pop("", None):
        vars(module)["__getattr__"] = _look_up_in(module, module_names)
    for class_name, names in names_by_class.items():
        _add_to_class(module, getattr(module, class_name), names)


def _release_of(module: ModuleType, former: str) -> str:
    return release_that_renamed(module.__name__.removeprefix(_PREFIX), former)


def _public_names(module: ModuleType) -> list[str]:
    """Return the names that `from module import *` binds."""
    return getattr(module, "__all__", None) or [name for name in vars(module) if not name.startswith("_")]


def _forward_to(package: str, current: str) -> Callable[[str], Any]:
    """Return the `__getattr__` of a package that has taken the name of the module `current`."""

    def attribute(name: str) -> Any:
        if name == "__all__":
            return _public_names(import_module(current))
        # `from package import submodule` calls this first, so do not import the moved module for it.
        if name.startswith("__") or find_spec(f"{package}.{name}") is not None:
            raise AttributeError(f"module {package!r} has no attribute {name!r}")
        value = getattr(import_module(current), name)
        _warn(f"{package}.{name}", f"{current}.{name}", release_that_moved(package.removeprefix(_PREFIX)))
        return value

    return attribute


def _look_up_in(module: ModuleType, names: dict[str, str]) -> Callable[[str], Any]:
    """Return the `__getattr__` of a module whose functions, classes or constants were renamed."""

    def attribute(name: str) -> Any:
        if name == "__all__":
            return [*(current for current in vars(module) if not current.startswith("_")), *names]
        if name not in names:
            raise AttributeError(f"module {module.__name__!r} has no attribute {name!r}")
        _warn(f"{module.__name__}.{name}", names[name], _release_of(module, name))
        return getattr(module, names[name])

    return attribute


def _add_to_class(module: ModuleType, owner: Any, names: dict[str, str]) -> None:
    overridable = {}
    for former, current in names.items():
        class_name, _, attribute = current.rpartition(".")
        # Without a class in its current name, a method has become a function of the module.
        definition = getattr(owner if class_name else module, attribute, None)
        name = f"{owner.__name__}.{former}"
        setattr(owner, former, _class_alias(name, current, definition, _release_of(module, name)))
        if class_name and definition is not None:
            overridable[former] = attribute

    def init_subclass(subclass: Any, /, **kwargs: Any) -> None:
        """Make a subclass that overrides a method under its former name override the current name too."""
        super(owner, subclass).__init_subclass__(**kwargs)
        for former, current in overridable.items():
            if former in vars(subclass) and current not in vars(subclass):
                name = f"{owner.__name__}.{former}"
                _warn(name, names[former], _release_of(module, name))
                setattr(subclass, current, vars(subclass)[former])

    if overridable:
        owner.__init_subclass__ = classmethod(init_subclass)


def _class_alias(former: str, current: str, definition: Any, release: str) -> Any:
    """Return a method or property that warns. `definition` is None for an attribute that only instances have.

    The alias uses the class's own definition, so an override under the former name can call it through `super()`.
    """
    attribute = current.rpartition(".")[2]

    def call(*args: Any, **kwargs: Any) -> Any:
        _warn(former, current, release)
        return definition(*args, **kwargs)

    def read(instance: Any) -> Any:
        _warn(former, current, release)
        return definition.__get__(instance) if hasattr(definition, "__get__") else getattr(instance, attribute)

    def write(instance: Any, value: Any) -> None:
        _warn(former, current, release)
        setattr(instance, attribute, value)

    return wraps(definition)(call) if isinstance(definition, FunctionType) else property(read, write)
