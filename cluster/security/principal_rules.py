"""Map a certificate's distinguished name to a user name, as configured by `ssl.principal.mapping.rules`. No I/O.

Rules are separated by commas, and the first matching rule applies. `RULE:^CN=(.*?),OU=apps.*$/$1/L` consists of a
pattern that must match the whole name, a replacement, and an optional L or U for lower or upper case. `DEFAULT` keeps
the name unchanged. Source: SslPrincipalMapper of Apache Kafka (KIP-371).
"""

import re
import warnings
from typing import Final

from cluster.structures.value_class import value_class

_RULE: Final = re.compile(
    r"\s*(?:(?P<default>DEFAULT)|RULE:(?P<pattern>(?:\\.|[^\\/])*)/(?P<replacement>(?:\\.|[^\\/])*)/(?P<letter_case>[LU]?)|)"
    r"\s*(?:,|$)",
    re.DOTALL,
)
#: Matches the special parts of a replacement: an escaped character, or a group reference by number or name.
_REPLACEMENT_TOKEN: Final = re.compile(
    r"\\(?P<literal>.)|\$(?P<group>\d+)|\$\{(?P<name>\w+)\}|(?P<bad>[\\$])", re.DOTALL
)
#: Matches the parts of a Java pattern that need translation or checking: quoted text, an escaped character, the start
#: of a named group, or a character class up to the start of a nested class.
_JAVA_SYNTAX: Final = re.compile(
    r"\\Q(?P<quoted>.*?)(?:\\E|\Z)|\\.|(?P<named>\(\?<(?![=!]))|\[\^?\]?(?:\\.|[^\\\[\]])*(?P<nested>\[)?", re.DOTALL
)


class RuleError(ValueError):
    """The rules are invalid. The message names the faulty part and the reason."""


@value_class(frozen=True, slots=True)
class _Rule:
    #: None for DEFAULT.
    pattern: "re.Pattern[str] | None"
    replacement: str = ""
    letter_case: str = ""

    def apply(self, name: str) -> str | None:
        if self.pattern is None:
            return name
        if self.pattern.fullmatch(name) is None:
            return None
        found = self.pattern.sub(self._replaced, name)
        return found.lower() if self.letter_case == "L" else found.upper() if self.letter_case == "U" else found

    def _replaced(self, match: "re.Match[str]") -> str:
        def piece(found: "re.Match[str]") -> str:
            if found["literal"] is not None:
                return found["literal"]
            if found["name"] is not None:
                return match[found["name"]] or ""
            # Use the longest prefix of the digits that is a valid group number. The rest is literal text.
            digits = found["group"]
            for length in range(len(digits), 0, -1):
                if int(digits[:length]) <= len(match.groups()):
                    return (match[int(digits[:length])] or "") + digits[length:]
            return found[0]

        return _REPLACEMENT_TOKEN.sub(piece, self.replacement)


class PrincipalRules:
    """A parsed list of mapping rules. The constructor raises RuleError if `text` is invalid."""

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
        """Return the mapped user name, or None if no rule matches, in which case the client must be rejected."""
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
            for piece in _REPLACEMENT_TOKEN.finditer(replacement):
                if piece["bad"]:
                    raise RuleError(f"has {replacement!r}: a $ must be followed by a group number")
                if piece["name"] and piece["name"] not in pattern.groupindex:
                    raise RuleError(f"has {replacement!r}, but no group of that name in {match['pattern']!r}")
                if piece["group"] and not pattern.groups and int(piece["group"]):
                    # Such a rule would map every certificate to the same name.
                    raise RuleError(f"has {replacement!r}, but there is no group (...) in {match['pattern']!r}")
            rules.append(_Rule(pattern, replacement, match["letter_case"]))
    return rules


def _pattern(text: str) -> "re.Pattern[str]":
    """Compile a Java regular expression. Raises RuleError if it is invalid or would mean something else in Python."""

    def translated(part: "re.Match[str]") -> str:
        if part["nested"]:
            raise RuleError(f"has the pattern {text!r} with a class inside a class: write \\[ for a bracket")
        if part["quoted"] is not None:
            return re.escape(part["quoted"])
        return "(?P<" if part["named"] else part[0]

    pattern = _JAVA_SYNTAX.sub(translated, text)
    try:
        with warnings.catch_warnings():
            # Python only warns about Java's set operators in character classes, such as &&.
            warnings.simplefilter("error", FutureWarning)
            # In Java, \w, \d, \s and (?i) apply to ASCII only.
            return re.compile(pattern, re.ASCII)
    except (re.error, ValueError, FutureWarning) as error:
        raise RuleError(f"has the pattern {text!r}, which is invalid or unsupported: {error}") from None
