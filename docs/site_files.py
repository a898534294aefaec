"""MkDocs hooks that give the site the layout of the repository, so that the same links work in both."""

import re
from pathlib import Path

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files

ROOT = Path(__file__).resolve().parents[1]
_LINK = re.compile(r"\]\(([^):#]+)[^)]*\)")


def on_files(files: Files, config: MkDocsConfig) -> Files:
    """Replace the files of docs/ by all pages and the files that they link to. The theme's files stay."""
    pages = {
        *ROOT.glob("*.md"),
        *ROOT.glob("docs/**/*.md"),
        *(ROOT / name / "README.md" for name in ("examples", "examples/shop", "proto", "tests", "tests/sim")),
    }
    linked = {(page.parent / target).resolve() for page in pages for target in _LINK.findall(page.read_text())}
    paths = sorted(
        path.relative_to(ROOT).as_posix() for path in {*pages, *linked, ROOT / "docs/site.css"} if path.is_file()
    )
    theme = [file for file in files if file.src_dir != config.docs_dir]
    return Files([*theme, *(File(path, str(ROOT), config.site_dir, config.use_directory_urls) for path in paths)])
