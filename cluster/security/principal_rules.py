"""`ssl.principal.mapping.rules`: how the name in a certificate becomes the name of a user. Pure.

Comma-separated, the first that fits counts: `RULE:^CN=(.*?),OU=apps.*$/$1/L` has a pattern for the whole name, what to
put in its place, and L or U for small or capital letters; `DEFAULT` is the name as it stands.

Source: SslPrincipalMapper of Apache Kafka (KIP-371).
"""

import re
import warnings
from typing import Final

from cluster.value_class import value_class

_RULE: Final = re.compile(
    r"\s*(?:(?P<default>DEFAULT)|RULE:(?P<pattern>(?:\\.|[^\\/])*)/(?P<replacement>(?:\\.|[^\\/])*)/(?P<letters>[LU]?)|)"
    r"\s*(?:,|$)",
    re.DOTALL,
)
#: Of a replacement: an escaped character, or a group by its number or name.
_PIECE: Final = re.compile(r"\\(?P<literal>.)|\$(?P<group>\d+)|\$\{(?P<name>\w+)\}|(?P<bad>[\\$])", re.DOTALL)
#: Of a pattern: quoted text, an escaped character, the start of a named group, or a class of characters up to a bracket
#: that opens another class inside it.
_JAVA_SYNTAX: Final = re.compile(
    r"\\Q(?P<quoted>.*?)(?:\\E|\Z)|\\.|(?P<named>\(\?<(?![=!]))|\[\^?\]?(?:\\.|[^\\\[\]])*(?P<nested>\[)?", re.DOTALL
)


class RuleError(ValueError):
    """Rules that cannot be used; says which part, and why."""


@value_class(frozen=True, slots=True)
class _Rule:
    #: None for DEFAULT.
    pattern: "re.Pattern[str] | None"
    replacement: str = ""
    letters: str = ""

    def apply(self, name: str) -> str | None:
        if self.pattern is None:
            return name
        if self.pattern.fullmatch(name) is None:
            return None
        found = self.pattern.sub(self._replaced, name)
        return found.lower() if self.letters == "L" else found.upper() if self.letters == "U" else found

    def _replaced(self, match: "re.Match[str]") -> str:
        def piece(found: "re.Match[str]") -> str:
            if found["literal"] is not None:
                return found["literal"]
            if found["name"] is not None:
                return match[found["name"]] or ""
            # As many digits as there is a group for; the rest is text, and all of it where there is none.
            digits = found["group"]
            for length in range(len(digits), 0, -1):
                if int(digits[:length]) <= len(match.groups()):
                    return (match[int(digits[:length])] or "") + digits[length:]
            return found[0]

        return _PIECE.sub(piece, self.replacement)


class PrincipalRules:
    """Raises RuleError when `text` is no list of rules."""

    def __init__(self, text: str) -> None:
        self._text = text
        self._rules = tuple(_parse(text))

    def __repr__(self) -> str:
        return f"PrincipalRules({self._text!r})"

    def __eq__(self, other: object) -> bool:
        return isinstance(other, PrincipalRules) and self._text == other._text

    def __hash__(self) -> int:
        return hash(self._text)

    def name(self, distinguished_name: str) -> str | None:
        """The name of the user, None when no rule fits: then it is nobody that may come in."""
        for rule in self._rules:
            found = rule.apply(distinguished_name)
            if found is not None:
                return found
        return None


def _parse(text: str) -> list[_Rule]:
    rules = []
    position = 0
    while position < len(text):
        match = _RULE.match(text, position)
        if match is None:
            raise RuleError(
                f"has {text[position:].strip()!r}, which is neither DEFAULT nor RULE:pattern/replacement/[LU]"
            )
        position = match.end()
        if match["default"]:
            rules.append(_Rule(None))
        elif match["pattern"] is not None:
            pattern, replacement = _pattern(match["pattern"]), match["replacement"]
            for piece in _PIECE.finditer(replacement):
                if piece["bad"]:
                    raise RuleError(f"has {replacement!r}: behind a $ stands the number of a group")
                if piece["name"] and piece["name"] not in pattern.groupindex:
                    raise RuleError(f"has {replacement!r}, but no group of that name in {match['pattern']!r}")
                if piece["group"] and not pattern.groups and int(piece["group"]):
                    # Everybody would have the same name.
                    raise RuleError(f"has {replacement!r}, but there is no group (...) in {match['pattern']!r}")
            rules.append(_Rule(pattern, replacement, match["letters"]))
    return rules


def _pattern(text: str) -> "re.Pattern[str]":
    """Raises RuleError, also for patterns that Python would read in another way than Java."""

    def translated(part: "re.Match[str]") -> str:
        if part["nested"]:
            raise RuleError(f"has the pattern {text!r} with a class inside a class: write \\[ for a bracket")
        if part["quoted"] is not None:
            return re.escape(part["quoted"])
        return "(?P<" if part["named"] else part[0]

    pattern = _JAVA_SYNTAX.sub(translated, text)
    try:
        with warnings.catch_warnings():
            # Python warns of the operators that Java has in classes, such as &&.
            warnings.simplefilter("error", FutureWarning)
            # In Java, \w, \d, \s and (?i) know ASCII only.
            return re.compile(pattern, re.ASCII)
    except (re.error, ValueError, FutureWarning) as error:
        raise RuleError(f"has the pattern {text!r}, which is not understood here: {error}") from None
