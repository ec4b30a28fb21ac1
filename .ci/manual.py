#!/usr/bin/env python3
"""Builds the manual as a site in target/manual/site, with mdBook and mdbook-mermaid.

The site has the layout of the repository, so the pages' relative links need no rewriting.
"""

import posixpath
import re
import shutil
import subprocess
import sys
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote, urlsplit

ROOT = Path(__file__).resolve().parent.parent
INDEX = Path("docs/README.md")
BOOK = ROOT / "target/manual"
SOURCE = BOOK / "src"
SITE = BOOK / "site"

SETTINGS = """\
[book]
title = "Banyan"

[build]
build-dir = "site"
create-missing = false
# One of them renames each README to index, but not the links to it.
use-default-preprocessors = false

[output.html]
no-section-label = true
# Quotes and dashes in options must stay as they are typed.
smart-punctuation = false
# That page would have to know the path under which the site is served.
input-404 = ""
print.enable = false

# Past releases would crowd out the pages that describe this one.
[output.html.search.chapter]
"CHANGELOG.md" = { enable = false }
"""


class Page(HTMLParser):
    """The anchors of a built page, and the addresses that it links to or loads."""

    def __init__(self, path: Path) -> None:
        super().__init__()
        self.anchors: set[str] = set()
        self.links: list[str] = []
        self.feed(path.read_text(encoding="utf-8"))

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        for name, value in attrs:
            if value and name == "id":
                self.anchors.add(value)
            elif value and name in ("href", "src"):
                self.links.append(value)


def summary(root_pages: list[Path]) -> str:
    """mdBook's table of contents: the parts and pages of the index, and then the pages at the root."""
    lines = [f"[Contents]({INDEX})"]
    _, *parts = re.split(r"^## ", (ROOT / INDEX).read_text(encoding="utf-8"), flags=re.MULTILINE)
    listed = set()
    for part in parts:
        lines.append(f"\n# {part.splitlines()[0]}\n")
        for title, target in re.findall(r"\[([^]]+)]\((\w[\w/-]*\.md)\)", part):
            # mdBook refuses a page that is listed twice.
            if target not in listed:
                listed.add(target)
                lines.append(f"- [{title}]({INDEX.parent / target})")
    lines.append("\n# The project\n")
    for page in root_pages:
        lines.append(f"- [{page.stem.capitalize()}]({page.name})")
    return "\n".join(lines) + "\n"


def build() -> None:
    if BOOK.exists():
        shutil.rmtree(BOOK)
    shutil.copytree(ROOT / INDEX.parent, SOURCE / INDEX.parent)
    root_pages = sorted(ROOT.glob("*.md"))
    for page in root_pages:
        shutil.copy(page, SOURCE)
    (SOURCE / "SUMMARY.md").write_text(summary(root_pages), encoding="utf-8")
    (BOOK / "book.toml").write_text(SETTINGS, encoding="utf-8")
    subprocess.run(["mdbook-mermaid", "install", BOOK], check=True)
    # Its script redraws diagrams after a change of theme, but looks for the buttons under their ids of mdBook 0.4.
    script = BOOK / "mermaid-init.js"
    text = script.read_text(encoding="utf-8")
    script.write_text(re.sub(r"ById\((\w+Theme)\)", r"ById('mdbook-theme-' + \1)", text), encoding="utf-8")
    subprocess.run(["mdbook", "build", BOOK], check=True)

    # mdBook's own start page is a copy of the index in another folder, where its relative links are wrong.
    start = INDEX.with_suffix(".html")
    (SITE / "index.html").write_text(
        f'<!DOCTYPE html><meta http-equiv="refresh" content="0; url={start}"><a href="{start}">Manual</a>\n',
        encoding="utf-8",
    )


def complete_links() -> list[str]:
    """Copies the repository's files that pages link to, and returns the links that are still broken."""
    pages = {path.relative_to(SITE).as_posix(): Page(path) for path in sorted(SITE.rglob("*.html"))}
    broken = []
    for name, page in pages.items():
        for link in page.links:
            url = urlsplit(link)
            if url.scheme:
                continue
            target = name
            if url.path:
                target = posixpath.normpath(posixpath.join(posixpath.dirname(name), unquote(url.path)))
            if not (SITE / target).exists() and (ROOT / target).is_file() and not target.startswith(("/", "../")):
                (SITE / target).parent.mkdir(parents=True, exist_ok=True)
                shutil.copy(ROOT / target, SITE / target)
            if not (SITE / target).is_file():
                broken.append(f"{name}: {link} is no page of the index, and no file")
            elif url.fragment and target in pages and unquote(url.fragment) not in pages[target].anchors:
                broken.append(f"{name}: {link} names no heading")
    return broken


def main() -> None:
    for program in ("mdbook", "mdbook-mermaid"):
        if shutil.which(program) is None:
            sys.exit(f"{program} is missing: install it from conda-forge, or by `cargo install {program}`")
    build()
    broken = complete_links()
    if broken:
        sys.exit("\n".join(broken))
    print(f"The site is in {SITE}")


if __name__ == "__main__":
    main()
