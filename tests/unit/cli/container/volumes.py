"""A container's mounted volumes."""

from pathlib import Path


def mount(root: Path, name: str, text: str) -> None:
    file = root / name.removeprefix("/")
    file.parent.mkdir(parents=True)
    file.write_text(text)
