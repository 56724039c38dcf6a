"""Turns the rows of jobs.toml, which explains their fields, into jobs."""
import hashlib
import subprocess
import tomllib
from dataclasses import dataclass, field
from pathlib import Path

import ledger

SHELL = ".ci/common .ci/skips .ci/as-user"  # files of every job


def output(*command: str) -> str:
    return subprocess.check_output(command, text=True)


def in_shell(command: str, *words: str) -> list[str]:
    return ["bash", "-c", ". .ci/common\n" + command, "job", *words]


@dataclass(frozen=True)
class Row:
    tier: str
    command: str
    seconds: int | str = "unknown"
    each: str = ""
    change: list[str] = field(default_factory=list)
    waiting: list[str] = field(default_factory=list)
    files: str = ""
    needs: str = ""
    alone: bool = False


@dataclass(frozen=True)
class Job:
    name: str
    tier: str
    row: Row
    words: tuple[str, ...] = ()
    inputs: tuple[str, ...] = ()  # lists of paths of git; an exclusion counts only in its own list

    def is_called(self, name: str) -> bool:
        """A name also stands for the jobs below it."""
        return (self.name + "/").startswith(name.rstrip("/") + "/")

    def waits(self) -> bool:
        return " ".join(self.words) in self.row.waiting

    def key(self) -> str:
        """Hashes the command, and the inputs as git's index has them. It is the same in every clone."""
        files = [line for paths in self.inputs
                 for line in output("git", "ls-files", "--stage", "--", *paths.split(), f":!{ledger.PATH}").splitlines()]
        return hashlib.sha256(repr((self.row.command, self.words, files)).encode()).hexdigest()[:12]


def read() -> list[Job]:
    rows = tomllib.loads(Path(".ci/jobs.toml").read_text())
    program, helpers = rows.pop("program"), rows.pop("helpers")
    jobs = []
    for name, fields in rows.items():
        row = Row(**fields)
        lines = output(*in_shell(row.each)).splitlines() if row.each else [""]
        if row.tier not in ("change", "qualify", "explore"):
            raise SystemExit(f"jobs.toml: {name}: there is no tier {row.tier}")
        if not lines or not set(row.change) <= set(lines):
            raise SystemExit(f"jobs.toml: {name}: `each` prints nothing, or not all lines of `change`")
        shared = (program, SHELL, helpers) if "program" in row.needs.split() else (program, SHELL)
        for line in lines:
            words = tuple(line.split())
            files = row.files.replace("$1", words[0]) if words else row.files
            jobs.append(Job("/".join((name, *words)), "change" if line in row.change else row.tier, row, words, (*shared, files)))
    return jobs
