"""The results of the present candidate. The file is committed, so that another machine can continue."""
from dataclasses import astuple, dataclass, fields
from pathlib import Path
from typing import Literal

PATH = Path(".ci/ledger.tsv")
NO_CAUSE = "-"


@dataclass
class Entry:
    """One run of a job to its end."""
    job: str
    key: str
    result: str  # "passed" or "failed"
    seconds: str
    processor_seconds: str
    cause: str = NO_CAUSE  # of a failure

    def counts_for(self, key: str) -> bool:
        """A change ends a pass, but no failure: only a cause shows that the change has anything to do with it."""
        return self.key == key or self.result != "passed"


class Ledger:
    def __init__(self, keys: dict[str, str]) -> None:
        """Takes the present key of each job, and ignores the passes of other keys."""
        self.keys = keys
        lines = PATH.read_text().splitlines()[1:] if PATH.exists() else []
        entries = (Entry(*line.split("\t")) for line in lines if line)
        self.entries = [e for e in entries if e.counts_for(keys.get(e.job, ""))]

    def orphans(self) -> list[str]:
        """Returns the jobs that have left the table with a failure that lacks a cause."""
        return [job for job in dict.fromkeys(e.job for e in self.entries) if job not in self.keys and self.unexplained(job)]

    def unexplained(self, job: str) -> list[Entry]:
        return [e for e in self.entries if e.job == job and e.result != "passed" and e.cause == NO_CAUSE]

    def state(self, job: str) -> Literal["open", "passed", "failed"]:
        """A cause opens a job again. It is no pass."""
        if self.unexplained(job):
            return "failed"
        return "passed" if any(e.job == job and e.result == "passed" for e in self.entries) else "open"

    def add(self, job: str, passed: bool, seconds: float, processor_seconds: float) -> None:
        self.entries.append(Entry(job, self.keys[job], "passed" if passed else "failed", f"{seconds:.0f}", f"{processor_seconds:.0f}"))
        self.save()

    def explain(self, job: str, cause: str) -> None:
        if not self.unexplained(job) or cause.strip() in ("", NO_CAUSE):
            raise SystemExit(f"{job} has no failure that lacks a cause, or the cause is empty")
        for entry in self.unexplained(job):
            entry.cause = " ".join(cause.split())
        self.save()

    def save(self) -> None:
        """Replaces the file in one step, because the runner can be killed at any moment."""
        rows = [tuple(f.name for f in fields(Entry)), *map(astuple, self.entries)]
        draft = Path("bin/ledger.tsv")
        draft.write_text("".join("\t".join(row) + "\n" for row in rows))
        draft.replace(PATH)
