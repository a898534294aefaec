"""Turns the values of a notation, JSON's or Python's, into bare values, and chooses the branches of unions. No I/O.

A branch that the value names is used. Otherwise the branch that fits best is, and of several such the first.
"""

from collections.abc import Collection, Mapping
from enum import IntEnum
from typing import Any, Final, NamedTuple

from client.schemas.avro.types import NO_DEFAULT, Type
from client.schemas.json_text import shown
from client.schemas.records.avro_binary import has_choice
from client.schemas.records.avro_scalars import describe, plain_scalar
from client.schemas.records.codec import Misfit, to_float

_KEY: Final = Type("string")


class Fit(IntEnum):
    """How well a value fits a type, best first."""

    #: A reader returns this very value.
    EXACT = 0
    #: A reader returns the same value in another form, or completed with defaults.
    EQUIVALENT = 1
    ROUNDED = 2
    #: The value is of another kind, such as 1 for true.
    COERCED = 3


class Notation:
    """A way to write Avro values. This one is that of a schema's defaults: no logical types, no names of branches."""

    #: Whether a missing field without a default stands for null.
    omits_null = False
    #: The key with which a record may name its own type.
    type_key: str | None = None
    #: Whether a union's value is read with the name of its branch even where no other branch would fit.
    names_every_branch = False

    def to_bare(self, type: Type, value: Any) -> tuple[Any, Fit]:
        """Convert a scalar. Raises ValueError or ArithmeticError."""
        if type.kind in ("float", "double"):
            return to_float(value, is_single=type.kind == "float"), Fit.EXACT
        is_bytes = type.kind in ("bytes", "fixed") and isinstance(value, str)
        return plain_scalar(type, value.encode("latin-1") if is_bytes else value), Fit.EXACT

    def from_bare(self, type: Type, logical: str, bare: Any) -> Any:
        """Convert bytes, a floating-point number, or the value of a logical type."""
        return bare

    def named(self, label: str, value: Any) -> Any:
        """Return the value with the name of its branch."""
        return value

    def name_in(self, value: Any) -> tuple[str, Any] | None:
        """Return the label and the value, if `value` has the form that names a branch."""
        return None

    def must_fit_exactly(self, branch: Type, value: Any) -> bool:
        """Return whether a value that names its branch is ambiguous in any form but the one that a reader returns."""
        return False

    def may_be_plain(self, value: Any) -> bool:
        """Return whether a value that has a `name_in` it can also be a record or a map."""
        return True

    def preferred(self, branches: list[Type]) -> Type:
        """Choose among branches that fit equally well."""
        return branches[0]


class _Choice(NamedTuple):
    branch: Type
    bare: Any
    fit: Fit
    alike: list[Type]
    is_unique: bool = True


class Writer:
    """Converts one value, or the parts of one value. Methods raise Misfit."""

    def __init__(self, notation: Notation) -> None:
        self._notation = notation
        #: The worst fit in the branch that is being tried.
        self._fit = Fit.EXACT
        #: Named branches that a part of the value fitted equally well. The first was taken.
        self.alike: list[Type] = []
        #: By union and `id` of a value, which is kept alive. Nested unions would take exponential time without this.
        self._choices: dict[tuple[Type, int], tuple[Any, _Choice | Misfit]] = {}

    def bare(self, type: Type, value: Any) -> Any:
        kind = type.kind
        if not type.properties and _is_bare(kind, value):
            return value
        if kind == "union":
            return self._union(type, value)
        if kind == "record":
            if isinstance(value, Mapping):
                return self._record(type, value)
        elif kind == "map":
            if isinstance(value, Mapping):
                return {self.bare(_KEY, key): self._part(key, type.members[0], value[key]) for key in value}
        elif kind == "array":
            if isinstance(value, Collection) and not isinstance(value, str | Mapping):
                self._fit = Fit.COERCED if isinstance(value, bytes | bytearray) else self._fit
                return [self._part(index, type.members[0], each) for index, each in enumerate(value)]
        else:
            try:
                bare, fit = self._notation.to_bare(type, value)
            except (ValueError, ArithmeticError):
                pass
            else:
                if fit > self._fit:
                    self._fit = fit
                return bare
        raise Misfit.expected(describe(type), value)

    def implies(self, union: Type, branch: Type, value: Any) -> bool:
        """Return whether a value without a name fits `branch` better than all other branches."""
        if self.names_branch(union, value):
            return False
        choice = self._choice(union, value)
        return isinstance(choice, _Choice) and choice.branch is branch and choice.is_unique

    def names_branch(self, union: Type, value: Any) -> bool:
        """Return whether a value would be taken for the name of a branch with that branch's value."""
        named = self._named(union, value)
        return named is not None and isinstance(self._attempt(*named), _Choice)

    def _part(self, step: str | int, type: Type, value: Any) -> Any:
        try:
            return self.bare(type, value)
        except Misfit as error:
            raise error.below(step) from None

    def _record(self, type: Type, value: Mapping[str, Any]) -> dict[str, Any]:
        for name in value:
            if name not in type.fields and name != self._notation.type_key:
                raise Misfit(f"{type.name} has no field {shown(str(name))}")
        record = {}
        for name, field in type.fields.items():
            if name in value:
                record[name] = self._part(name, field.type, value[name])
                continue
            self._fit = max(self._fit, Fit.EQUIVALENT)
            branches = field.type.members if field.type.kind == "union" else [field.type]
            if field.default is not NO_DEFAULT:
                record[name] = Writer(Notation())._part(name, field.type, field.default)
            elif self._notation.omits_null and any(each.kind == "null" for each in branches):
                record[name] = None
            else:
                raise Misfit(f"the field {name} is missing, and has no default")
        return record

    def _union(self, union: Type, value: Any) -> Any:
        if not has_choice(union) and (value is None or self._notation.name_in(value) is None):
            for branch in union.members:
                if (branch.kind == "null") == (value is None):
                    return self.bare(branch, value)
        choice = self._choice(union, value)
        if isinstance(choice, Misfit):
            raise choice
        self._fit, self.alike = max(self._fit, choice.fit), self.alike or choice.alike
        if choice.bare is None or not has_choice(union):
            return choice.bare
        return {str(union.members.index(choice.branch)): choice.bare}

    def _choice(self, union: Type, value: Any) -> _Choice | Misfit:
        key = (union, id(value))
        if key not in self._choices:
            self._choices[key] = value, self._choose(union, value)
        return self._choices[key][1]

    def _choose(self, union: Type, value: Any) -> _Choice | Misfit:
        named = self._named(union, value)
        if named is None:
            return self._best(union, value)
        by_name = self._attempt(*named)
        if isinstance(by_name, _Choice) and by_name.fit is not Fit.EXACT and self._notation.must_fit_exactly(*named):
            by_name = Misfit.expected(f"{describe(named[0])}, written with all its digits", named[1])
        if not self._notation.may_be_plain(value) or isinstance(by_name, _Choice):
            return by_name
        plain = self._best(union, value)
        return plain if isinstance(plain, _Choice) else by_name

    def _named(self, union: Type, value: Any) -> tuple[Type, Any] | None:
        named = self._notation.name_in(value)
        return named and next(((each, named[1]) for each in union.members if each.label == named[0]), None)

    def _best(self, union: Type, value: Any) -> _Choice | Misfit:
        tried = [self._attempt(each, value) for each in union.members if (each.kind == "null") == (value is None)]
        fitting = [each for each in tried if isinstance(each, _Choice)]
        if not fitting:
            specific = [each for each in tried if isinstance(each, Misfit) and (each.path or len(tried) == 1)]
            return specific[0] if specific else Misfit.expected(describe(union), value)
        fit = min(each.fit for each in fitting)
        best = {each.branch: each for each in fitting if each.fit == fit}
        choice, alike = best[self._notation.preferred(list(best))], [each for each in best if each.name]
        is_guess = len(alike) > 1 and alike[0] is choice.branch
        return choice._replace(is_unique=len(best) == 1, alike=alike if is_guess else choice.alike)

    def _attempt(self, branch: Type, value: Any) -> _Choice | Misfit:
        outer, self._fit, self.alike = (self._fit, self.alike), Fit.EXACT, []
        try:
            return _Choice(branch, self.bare(branch, value), self._fit, self.alike)
        except Misfit as error:
            return error.with_traceback(None)
        finally:
            self._fit, self.alike = outer


def _is_bare(kind: str, value: Any) -> bool:
    """The most common values are the same in all notations."""
    if type(value) is str:
        return kind == "string" and value.isascii()
    if type(value) is int:
        return kind in ("int", "long") and -(2**31) <= value < 2**31
    return (kind == "double" and type(value) is float) or (kind == "null" and value is None)
