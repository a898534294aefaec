"""The `crc32c` function of the library of that name, for the modules that every client imports.

The library's package looks up its own version when it is imported, which takes a tenth of a command's start. So its
extension module is loaded alone where that is possible.
"""

from collections.abc import Callable
from importlib.machinery import PathFinder
from importlib.util import find_spec, module_from_spec
from typing import Final


def _load() -> Callable[..., int]:
    package = find_spec("crc32c")
    spec = package and PathFinder.find_spec("crc32c._crc32c", package.submodule_search_locations or [])
    if spec is None or spec.loader is None:
        import crc32c as module
    else:
        module = module_from_spec(spec)
        spec.loader.exec_module(module)
    return module.crc32c


crc32c: Final = _load()
