#!/usr/bin/env python3
"""Prints the folders of the product's packages whose files differ from those of a commit.

changed.py COMMIT [--with-importers]

It prints all packages if the commit is empty or unknown, or if a file has changed that concerns all of them.
"""
import os
import subprocess
import sys

CONCERN_ALL = {"go.mod", "go.sum", "go.work", ".ci/run", ".ci/common", ".ci/changed.py"}


def output(*command: str) -> str:
    return subprocess.check_output(command, text=True)


def changed_files(commit: str) -> set[str] | None:
    """Compares contents, so the commit need not be an ancestor. None means that it is unknown."""
    if subprocess.run(["git", "cat-file", "-e", commit + "^{commit}"], stderr=subprocess.DEVNULL).returncode:
        return None
    tracked = output("git", "diff", "-z", "--name-only", "--no-renames", commit, "--")
    untracked = output("git", "ls-files", "-z", "--others", "--exclude-standard")
    return set((tracked + untracked).split("\0")) - {""}


def imports_by_folder() -> dict[str, set[str]]:
    """Returns for each package the packages that it or its tests import, including itself."""
    listed = output("go", "list", "-test", "-f", '{{.Dir}}\t{{.ImportPath}}\t{{join .Imports "\\t"}}', "./...")
    rows = [line.split("\t") for line in listed.splitlines()]
    folders = {row[1]: os.path.relpath(os.path.realpath(row[0])) for row in rows}
    imports: dict[str, set[str]] = {}
    for _, *linked in rows:
        paths = (name.partition(" ")[0] for name in linked)  # "a [b.test]" is a, compiled for the tests of b
        imports.setdefault(folders[linked[0]], set()).update(folders[path] for path in paths if path in folders)
    return imports


def owner(file: str, packages: set[str]) -> str | None:
    """Returns the nearest package above a file, which may embed or read it. The top one owns only its own files."""
    folder = os.path.dirname(file)
    if file.startswith("testdata/") or not folder and file.endswith(".go"):
        return "."
    while folder and folder not in packages:
        folder = os.path.dirname(folder)
    return folder or None


def main() -> None:
    imports, files = imports_by_folder(), changed_files(sys.argv[1])
    chosen = set(imports)
    if files is not None and not files & CONCERN_ALL:
        chosen &= {owner(file, chosen) for file in files}
        if "--with-importers" in sys.argv:
            linked = {owner(file, set(imports)) for file in files if not file.endswith("_test.go")}
            chosen |= {folder for folder in imports if imports[folder] & linked}
    for folder in sorted(chosen):
        print("./" + folder)


main()
