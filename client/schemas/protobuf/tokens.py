"""Splits `.proto` text into tokens, and converts its literals. Source: the Protocol Buffers language specification."""

import re
from typing import Final, NoReturn

from client.schemas.format import InvalidSchema

#: The comment with which the printer records `Field.entry_index`.
ENTRY_COMMENT: Final = "// entry message at index "

_TOKEN: Final = re.compile(
    r"""(?:[ \t\r\n\f\v\ufeff]++ | //[^\n]*+ | /\*.*?\*/)*+
    (?: (?P<word>[A-Za-z_]\w*+)
      | (?P<number>(?:0[xX][0-9a-fA-F]++ | (?:\d++\.?+\d*+ | \.\d++) (?:[eE][+-]?\d++)?+ [fF]?+) (?![\w.]))
      | (?P<string>"(?:[^"\\\n]|\\[^\n])*+" | '(?:[^'\\\n]|\\[^\n])*+')
      | (?P<symbol>[-+=;:,.{}\[\]()<>] | /(?!\*))
      | (?P<end>\Z)
      | (?P<invalid>.))""",
    re.VERBOSE | re.DOTALL | re.ASCII,
)
_ENTRY_INDEX: Final = re.compile(rf" {ENTRY_COMMENT}([0-9]{{1,6}})\n")
_ESCAPE: Final = re.compile(rb"\\(?:([0-7]{1,3})|[xX]([0-9a-fA-F]{1,2})|u([0-9a-fA-F]{4})|U([0-9a-fA-F]{8})|(.))")
_SIMPLE_ESCAPES: Final = dict(zip(b"abfnrtv\\'\"?", b"\a\b\f\n\r\t\v\\'\"?", strict=True))
_QUOTED = {code: f"\\{code:03o}" for code in (*range(32), 127)}
_QUOTED |= {0xDC00 + code: f"\\{code:03o}" for code in range(128, 256)}
_QUOTED |= {code: f"\\{chr(letter)}" for letter, code in _SIMPLE_ESCAPES.items() if code != ord("?")}
_INVALID = {'"': "the string does not end on its line", "'": "the string does not end on its line"}
_INVALID |= {"/": "the comment does not end"} | dict.fromkeys("0123456789", "the number is malformed")
_TOKEN_LENGTH_MAX: Final = 512


class Tokens:
    """A cursor on the text. `kind` and `text` describe the next token. All methods raise InvalidSchema."""

    def __init__(self, source: str) -> None:
        self._source = source
        self._start = self._end = 0
        self.kind = self.text = ""
        self.take()

    def take(self) -> str:
        """Return the next token, and move past it."""
        taken = self.text
        match = _TOKEN.match(self._source, self._end)
        assert match is not None
        assert match.lastgroup is not None
        self.kind, self.text = match.lastgroup, match[match.lastgroup]
        self._start, self._end = match.span(self.kind)
        if self.kind == "invalid":
            self.fail(_INVALID.get(self.text, f"the character {self.text!r} is not allowed here"))
        if self.kind != "string" and len(self.text) > _TOKEN_LENGTH_MAX:
            self.fail(f"a name or number has at most {_TOKEN_LENGTH_MAX} characters")
        return taken

    def peek(self) -> str:
        """Return the token after the next one."""
        match = _TOKEN.match(self._source, self._end)
        return match[match.lastgroup] if match and match.lastgroup else ""

    def accept(self, text: str) -> bool:
        if self.text != text:
            return False
        self.take()
        return True

    def expect(self, text: str) -> None:
        if not self.accept(text):
            self.unexpected(f"'{text}'")

    def word(self, what: str) -> str:
        if self.kind != "word":
            self.unexpected(what)
        return self.take()

    def integer(self, what: str, lowest: int, highest: int) -> int:
        sign = -1 if self.accept("-") else 1
        try:
            number = sign * to_integer(self.text if self.kind == "number" else "")
        except ValueError:
            self.unexpected(what)
        if not lowest <= number <= highest:
            self.fail(f"{what} must be from {lowest:,} to {highest:,}")
        self.take()
        return number

    def string(self, what: str) -> str:
        """Return the content of adjacent string literals."""
        if self.kind != "string":
            self.unexpected(what)
        content = bytearray()
        while self.kind == "string":
            try:
                content += unescape(self.text[1:-1])
            except ValueError:
                self.fail("the string has an invalid escape")
            self.take()
        return content.decode(errors="surrogateescape")

    def entry_index(self) -> int | None:
        """Return the number in the `ENTRY_COMMENT` that follows the next token, if there is one."""
        match = _ENTRY_INDEX.match(self._source, self._end)
        return int(match[1]) if match else None

    def unexpected(self, what: str) -> NoReturn:
        self.fail(f"expected {what}, but found {'the end of the text' if self.kind == 'end' else repr(self.text[:40])}")

    def fail(self, message: str) -> NoReturn:
        line = self._source.count("\n", 0, self._start) + 1
        column = self._start - self._source.rfind("\n", 0, self._start)
        raise InvalidSchema(f"line {line}, column {column}: {message}")


def to_integer(text: str) -> int:
    """Convert a decimal, hexadecimal or octal literal with an optional sign. Raises ValueError."""
    digits = text.lstrip("+-").lower()
    return int(text, 16 if digits.startswith("0x") else 8 if digits.startswith("0") else 10)


def to_float(text: str) -> float:
    """Raises ValueError and OverflowError."""
    if re.fullmatch(r"[+-]?0(?:[xX]\w+|\d+)", text):
        return float(to_integer(text))
    return float(text if text.lower().endswith("inf") else text.rstrip("fF"))


def unescape(text: str) -> bytes:
    """Resolve the backslash escapes of a string literal. Raises ValueError."""

    def resolve(match: re.Match[bytes]) -> bytes:
        octal, hexadecimal, short, long, letter = match.groups()
        if short or long:
            return chr(min(int(short or long, 16), 0x110000)).encode(errors="surrogatepass")
        if letter and letter[0] not in _SIMPLE_ESCAPES:
            raise ValueError("unknown escape")
        return bytes([_SIMPLE_ESCAPES[letter[0]] if letter else int(octal, 8) if octal else int(hexadecimal, 16)])

    return _ESCAPE.sub(resolve, text.encode())


def quote(content: str) -> str:
    return f'"{content.translate(_QUOTED)}"'
