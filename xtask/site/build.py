"""Builds the manual's site from `docs/`: `build.py MDBOOK FOLDER`. `cargo xtask docs` runs it.

mdBook does the work. Before it, this script brings in the files that pages link to outside of `docs/`.
After it, this script removes what the server's security policy forbids, which is scripts and styles inside a page,
and what browsers complain about.
"""

import hashlib
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
DOCS = ROOT / "docs"
# mdBook builds only the pages in its menu. So this script adds this page, and `site.css` hides its entry.
OUTSIDE_THE_MENU = "architecture.md"

# The server sends the files in this folder as plain text.
COPIES = "repository"
CODE = r"(?ms:^ *```.*?^ *```)|`[^`\n]*`"
LINK = re.compile(rf'{CODE}|(?P<start>\]\(|\b(?:src|srcset|href)=")(?P<path>[^\s)"#:]+)(?=[)"#])')
# The tests of the pages read these. They should not be in the search index.
COMMENT = re.compile(rf"(?P<code>{CODE})|(?s:<!--.*?-->)")
INLINE_SCRIPT = re.compile(r"<script>(.*?)</script>", re.DOTALL)
LANGUAGE = re.compile(r'<code class="language-(\w+)"')
STYLE_ATTRIBUTE = re.compile(r'(<\w+(?: [\w-]+="[^"]*")*) style="')


class Sources:
    """mdBook's source folder: `docs/`, and all that its links lead to."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        # The names of the pages for files and folders outside of `docs/`.
        self.extra_pages: dict[Path, str] = {}

    def fill(self) -> None:
        shutil.copytree(DOCS, self.folder, ignore=shutil.ignore_patterns("__pycache__"))
        for page in sorted(DOCS.glob("*.md")):
            self.write_page(page.name, page.read_text(), DOCS)
        self.address(ROOT / "CHANGELOG.md")
        self.address(ROOT / "CONTRIBUTING.md")
        with (self.folder / "SUMMARY.md").open("a") as summary:
            summary.write("\n# From the repository\n\n")
            for source, name in sorted(self.extra_pages.items()):
                summary.write(f"* [{source.relative_to(ROOT)}]({name})\n")
            summary.write(f"* [Architecture]({OUTSIDE_THE_MENU})\n")

    def write_page(self, name: str, text: str, links_start_at: Path) -> None:
        def with_address(found: re.Match[str]) -> str:
            if not found["path"]:
                return found[0]
            return found["start"] + self.address((links_start_at / found["path"]).resolve())

        text = COMMENT.sub(lambda found: found["code"] or "", text)
        (self.folder / name).write_text(LINK.sub(with_address, text))

    def address(self, target: Path) -> str:
        """Where the site has a file or a folder of the repository. Adds it if it is not there yet."""
        if not target.exists() or not target.is_relative_to(ROOT):
            sys.exit(f"A page links to {target}, which is not in the repository. Correct the link.")
        if target == DOCS / "SUMMARY.md":
            return "index.html"
        if target.is_file() and target.is_relative_to(DOCS):
            return str(target.relative_to(DOCS))
        path = target.relative_to(ROOT)
        if target.is_file() and target.suffix != ".md":
            copy = self.folder / COPIES / path
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(target, copy)
            return f"{COPIES}/{path}"
        if target not in self.extra_pages:
            name = "-".join([COPIES, *path.with_suffix("").parts]).lower() + ".md"
            self.extra_pages[target] = name
            if target.is_dir():
                entries = sorted(entry.name for entry in target.iterdir() if entry.name != "__pycache__")
                links = "".join(f"* [{entry}]({entry})\n" for entry in entries)
                self.write_page(name, f"# {path}\n\n{links}", target)
            else:
                self.write_page(name, target.read_text(), target.parent)
        return self.extra_pages[target]


def write_script(site: Path, name: str, code: str) -> str:
    """Returns the file's name. It has a hash of the code, because browsers keep a script forever."""
    file_name = f"{name}-{hashlib.sha256(code.encode()).hexdigest()[:8]}.js"
    (site / file_name).write_text(code)
    return file_name


def change_script(site: Path, name: str, old: str, new: str) -> None:
    """Replaces a text in one of mdBook's scripts."""
    script = next(site.glob(f"{name}-*.js"))
    code = script.read_text()
    if old not in code:
        sys.exit(f"mdBook's {script.name} no longer has `{old}`. Update xtask/site/build.py.")
    script.unlink()
    file_name = write_script(site, name, code.replace(old, new))
    for page in site.glob("*.html"):
        page.write_text(page.read_text().replace(script.name, file_name))


def remove_inline_code(site: Path) -> None:
    def script_file(found: re.Match[str]) -> str:
        return f'<script src="{write_script(site, "inline", found[1])}"></script>'

    for page in site.glob("*.html"):
        text = INLINE_SCRIPT.sub(script_file, page.read_text())
        page.write_text(STYLE_ATTRIBUTE.sub(r'\1 data-style="', text))
    # The policy allows a script to set a style through the property, but not through the attribute.
    change_script(site, "searcher", ".setAttribute('style', ", ".style.cssText = (")


def remove_unload_handler(site: Path) -> None:
    """Chromium forbids it. mdBook sets an empty one, only to keep pages out of the cache of the Back button."""
    change_script(site, "book", "window.onunload = function() { };", "")


def unmark_unknown_languages(site: Path) -> None:
    """The highlighter warns in the browser's console about a language that it lacks, such as CSV."""
    highlighter = next(site.glob("highlight-*.js")).read_text()

    def if_known(found: re.Match[str]) -> str:
        return found[0] if f'"{found[1]}"' in highlighter else '<code class="language-plaintext"'

    for page in site.glob("*.html"):
        page.write_text(LANGUAGE.sub(if_known, page.read_text()))


def main(mdbook: Path, site: Path) -> None:
    with tempfile.TemporaryDirectory() as temporary:
        book = Path(temporary)
        sources = Sources(book / "src")
        sources.fill()
        for name in ["site.css", "site.js"]:
            shutil.copyfile(HERE / name, book / name)
        # Search should lead to the manual, and not to the changelog.
        unsearched = "".join(f'"{name}" = {{ enable = false }}\n' for name in sources.extra_pages.values())
        (book / "book.toml").write_text((HERE / "book.toml").read_text() + unsearched)
        # With this file, mdBook leaves out its own fonts.
        (book / "theme/fonts").mkdir(parents=True)
        (book / "theme/fonts/fonts.css").write_text("/* The site uses the reader's fonts. */\n")
        shutil.copyfile(ROOT / "dashboard/static/icon.svg", book / "theme/favicon.svg")
        built = subprocess.run([mdbook, "build", "--dest-dir", site, book], env={"MDBOOK_LOG": "warn"}, check=False)
    if built.returncode != 0:
        sys.exit(built.returncode)
    remove_inline_code(site)
    remove_unload_handler(site)
    unmark_unknown_languages(site)


if __name__ == "__main__":
    main(Path(sys.argv[1]), Path(sys.argv[2]).resolve())
