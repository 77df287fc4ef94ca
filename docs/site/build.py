"""Builds the manual as a site in target/site/book, with mdBook. Usage: build.py SEEDBED

docs/README.md gives the order of the pages. Any other file that they link to becomes a page too, so the site needs no
address of a repository.
"""

import re
import shutil
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
SITE = ROOT / "target/site"
SOURCE = SITE / "src"
CONTENTS = ROOT / "docs/README.md"
# The path of a relative link, without its anchor.
LINK = re.compile(r"(?<=\]\()[^)#:\s]+(?=[)#])")
PICTURES = {".png", ".svg"}
# Each has a title, the arguments of Seedbed, and its exit code.
REPORTS = [
    ("A stale read", "play replays/read-without-quorum.json", 1),
    ("An orphan in SQL", "play replays/parent-not-watched.json", 1),
    ("Five Raft servers under faults", "run quickstart", 0),
]


def page_of(path: Path) -> Path:
    """The file that stands for a file or a folder in the book."""
    if path.is_dir():
        return path / "README.md"
    return path if path.suffix in {".md", *PICTURES} else path.with_name(path.name + ".md")


def markdown(path: Path) -> str:
    if page_of(path).exists():
        return page_of(path).read_text()
    title = f"# {path.relative_to(ROOT)}\n\n"
    if path.is_dir():
        return title + "".join(f"- [{file.name}]({file.name})\n" for file in sorted(path.iterdir()))
    return f"{title}````{path.suffix[1:] or 'text'}\n{path.read_text()}````\n"


def stage(path: Path) -> None:
    """Copies a page, and all that it links to."""
    page = page_of(path)
    copy = SOURCE / page.relative_to(ROOT)
    if copy.exists():
        return
    copy.parent.mkdir(parents=True, exist_ok=True)
    if path.suffix in PICTURES:
        shutil.copy(path, copy)
        return
    # Pages link to each other, so the copy must exist before its links are followed.
    copy.touch()

    def follow(link: re.Match[str]) -> str:
        target = page.parent / link[0]
        if not target.exists():
            sys.exit(f"{page}: the link {link[0]} is broken")
        stage(target.resolve())
        return str(page_of(target).relative_to(page.parent))

    is_code = path.is_file() and path.suffix != ".md"
    copy.write_text(markdown(path) if is_code else LINK.sub(follow, markdown(path)))


def write_reports(seedbed: Path) -> None:
    page = "# Live reports\n\nEach report is one file, as `--report` writes it.\n\n"
    for number, (title, arguments, code) in enumerate(REPORTS, 1):
        name = f"report-{number}.html"
        run = subprocess.run([seedbed, *arguments.split(), "--report", SOURCE / name], cwd=ROOT, capture_output=True)
        if run.returncode != code:
            sys.exit(f"seedbed {arguments} exited with {run.returncode}\n{run.stderr.decode()}")
        page += f"- [{title}]({name}): `seedbed {arguments}`\n"
    (SOURCE / "live.md").write_text(page)


def summary() -> str:
    """mdBook's table of contents. It builds only the pages in there."""
    text = "[Seedbed](README.md)\n[Live reports](live.md)\n"
    for line in CONTENTS.read_text().splitlines():
        if line.startswith("## "):
            text += f"\n{line[1:]}\n\n"
        elif line.startswith("- "):
            text += LINK.sub(lambda link: str((CONTENTS.parent / link[0]).resolve().relative_to(ROOT)), line) + "\n"
    text += "- [Further pages](docs/README.md)\n"
    for page in sorted(SOURCE.rglob("*.md")):
        if f"({page.relative_to(SOURCE)})" not in text:
            title = page.read_text().partition("\n")[0].removeprefix("# ")
            text += f"  - [{title}]({page.relative_to(SOURCE)})\n"
    return text


def main(seedbed: str) -> None:
    shutil.rmtree(SITE, ignore_errors=True)
    stage(ROOT / "README.md")
    write_reports(Path(seedbed).resolve())
    (SOURCE / "SUMMARY.md").write_text(summary())
    shutil.copy(ROOT / "docs/site/book.toml", SITE)
    subprocess.run(["mdbook", "build", SITE], check=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
