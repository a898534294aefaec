"""`@value_class(frozen=True, ...)` is a faster replacement for `@dataclass(frozen=True, ...)`.

A frozen dataclass sets each field through a function call, which makes instances three times slower to create. It also
generates six methods per class at import time, whereas this decorator generates only `__init__`. The price is that only
the type checker enforces immutability. Modules compiled with mypyc use `dataclass`, which is fast there.
"""

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from dataclasses import dataclass as value_class
else:
    from dataclasses import dataclass
    from operator import attrgetter

    def value_class(*, frozen, **options):
        assert frozen, "a value class is hashable, so it must be frozen"

        def decorate(cls):
            cls = dataclass(repr=False, eq=False, **options)(cls)
            names = tuple(cls.__dataclass_fields__)
            content = attrgetter(*names) if names else lambda _: ()

            def equals(self, other):
                return content(self) == content(other) if other.__class__ is self.__class__ else NotImplemented

            cls.__eq__ = equals
            cls.__hash__ = lambda self: hash(content(self))
            cls.__repr__ = _represent
            return cls

        return decorate

    def _represent(self):
        shown = [name for name, field in self.__dataclass_fields__.items() if field.repr]
        fields = ", ".join(f"{name}={getattr(self, name)!r}" for name in shown)
        return f"{self.__class__.__qualname__}({fields})"


__all__ = ["value_class"]
