"""Runs the jobs of jobs.toml for .ci/run, .ci/qualify and .ci/explore."""
import argparse
import contextlib
import fcntl
import math
import os
import random
import signal
import subprocess
import sys
import time
from collections.abc import Iterable, Iterator
from pathlib import Path

import ledger
import table
from table import Job

LOGS = Path("bin/jobs")
AT_A_TIME = 2
# timeout leads a process group, and passes a signal on to it. So a job ends with the runner, even after kill -9.
# The trap keeps timeout alive until it sends KILL, for servers that hang in their stop.
BOUNDED = ["setpriv", "--pdeathsig", "TERM", "timeout", "--verbose", "--kill-after", "30s", "3h",
           "bash", "-c", 'trap "sleep infinity" TERM; "$@"; exit', "job"]


class Attempt:
    """The process of a job."""

    def __init__(self, job: Job, key: str) -> None:
        seed = os.environ.get("SEED") or str(random.randrange(1, 10**9))
        self.job, self.began = job, time.monotonic()
        self.passed, self.seconds, self.processor_seconds = False, 0.0, 0.0
        self.title = f"{job.name} SEED={seed}" if job.tier == "explore" else job.name
        self.log = LOGS / (self.title.replace("/", "-").replace(" SEED=", "-") + ".log")
        with self.log.open("w") as log:
            self.process = subprocess.Popen(
                BOUNDED + table.in_shell(job.row.command, *job.words), stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                env={**os.environ, "NEEDS": job.row.needs, "KEY": key, "SEED": seed})

    def end(self, status: int, processor_seconds: float) -> None:
        self.process.returncode = os.waitstatus_to_exitcode(status)
        self.passed, self.seconds, self.processor_seconds = status == 0, time.monotonic() - self.began, processor_seconds
        with contextlib.suppress(ProcessLookupError, PermissionError):
            os.killpg(self.process.pid, signal.SIGKILL)  # servers that it has left
        say(f"{'passed' if self.passed else 'FAILED'} {self.seconds:5.0f} s, {processor_seconds:5.0f} s of processor  {self.title}")
        if not self.passed:
            self.log = self.log.rename(self.log.with_suffix(time.strftime(".failed-%d-%H%M%S.log")))  # a repetition keeps it
            lines = [line for line in self.log.read_text(errors="replace").splitlines() if not line.startswith(("ok ", "? ", "=== "))]
            if len(lines) > 120:  # the reason is at either end: logs of servers can follow it
                lines[60:-60] = ["[...]", *(line for line in lines[60:-60] if line.startswith(("--- FAIL", "FAIL")))]
            say("".join(f"    {line[:400]}\n" for line in lines) + f"    The whole log is {self.log}.")


def say(text: str) -> None:
    print(text, flush=True)


class Queue:
    """Jobs that begin in their order, AT_A_TIME at most, next to those that mostly wait."""

    def __init__(self, jobs: Iterable[Job]) -> None:
        self.rest = iter(jobs)
        self.head = next(self.rest, None)
        self.running: dict[int, Attempt] = {}

    def has_room(self, job: Job) -> bool:
        jobs = [job, *(a.job for a in self.running.values())]
        if any(j.row.alone for j in jobs):
            return len(jobs) == 1
        return sum(not j.waits() for j in jobs) <= AT_A_TIME

    def fill(self, keys: dict[str, str], deadline: float) -> None:
        while self.head and self.has_room(self.head) and time.monotonic() < deadline:
            attempt = Attempt(self.head, keys.get(self.head.name, ""))
            self.running[attempt.process.pid], self.head = attempt, next(self.rest, None)


def by_priority(jobs: list[Job]) -> list[Queue]:
    """Jobs that yield have their own queue, and use the time in which the others wait."""
    return [Queue([job for job in jobs if job.row.command.startswith("yield") == yields]) for yields in (False, True)]


def execute(queues: list[Queue], keys: dict[str, str], deadline: float = math.inf) -> Iterator[Attempt]:
    """Begins jobs until the deadline, and returns each when it has ended."""
    while True:
        for queue in queues:
            queue.fill(keys, deadline)
        if not any(queue.running for queue in queues):
            return
        pid, status, usage = os.wait4(-1, 0)  # as a container's first process, the runner also gets orphans
        for queue in queues:
            if attempt := queue.running.pop(pid, None):
                attempt.end(status, usage.ru_utime + usage.ru_stime)
                yield attempt


def prepare(jobs: list[Job]) -> list[Job]:
    """Provides what the jobs need, and returns those that can run."""
    needs = dict.fromkeys(need for job in jobs for need in job.row.needs.split())
    steps = [Job(f"need/{need}", "", table.Row("", "need_$1", alone=True), (need,)) for need in needs]
    lacking = {a.job.words[0] for a in execute([Queue(steps)], {}) if not a.passed}
    return [job for job in jobs if lacking.isdisjoint(job.row.needs.split())]


def conclude(passed: int, failed: list[str]) -> bool:
    say("".join(f"not passed: {name}\n" for name in failed) + f"{passed} passed, {len(failed)} failed")
    return not failed


def lock(kind: int) -> None:
    """Lasts until the process ends. Another command would replace the program that .ci/qualify tests."""
    try:
        fcntl.flock(os.open(LOGS, os.O_RDONLY), kind | fcntl.LOCK_NB)
    except BlockingIOError:
        raise SystemExit("other checks run in this folder, and .ci/qualify needs it alone: wait, or use another clone") from None


def run(jobs: list[Job]) -> bool:
    lock(fcntl.LOCK_SH)
    began = time.monotonic()
    passed = {a.job.name for a in execute(by_priority(prepare(jobs)), {}) if a.passed}
    say(f"it took {time.monotonic() - began:.0f} s")
    return conclude(len(passed), [job.name for job in jobs if job.name not in passed])


def explore(jobs: list[Job], deadline: float) -> bool:
    lock(fcntl.LOCK_SH)
    ready = prepare(jobs)

    def rounds() -> Iterator[Job]:
        while ready:
            yield from random.sample(ready, len(ready))

    attempts = list(execute([Queue(rounds())], {}, deadline))
    failed = [a.title for a in attempts if not a.passed] + [job.name for job in jobs if job not in ready]
    return conclude(sum(a.passed for a in attempts), failed)


def require_unchanged(*git: str) -> None:
    if changes := table.output("git", *git, "--", ".", f":!{ledger.PATH}"):
        raise SystemExit(f"Only a commit can be qualified, and these files differ from it:\n{changes}")


def qualify(fixed: list[Job], jobs: list[Job], deadline: float, check: bool, cause: list[str] | None) -> bool:
    require_unchanged("status", "--porcelain")
    commit = table.output("git", "rev-parse", "HEAD").strip()
    if not check:
        lock(fcntl.LOCK_EX)
    book = ledger.Ledger({job.name: job.key() for job in fixed})
    if cause:
        book.explain(*cause)
        return True
    if not check:
        for a in execute(by_priority(prepare([job for job in jobs if book.state(job.name) == "open"])), book.keys, deadline):
            if a.passed:  # an edit must not hide a failure
                require_unchanged("diff", "--name-only", commit)
            book.add(a.job.name, a.passed, a.seconds, a.processor_seconds)
    passed, failed, waiting = ([job.name for job in jobs if book.state(job.name) == state] for state in ("passed", "failed", "open"))
    failed += book.orphans()
    rows = ", ".join(dict.fromkeys(name.split("/")[0] for name in waiting))
    say(f"{len(waiting)} of {len(jobs)} jobs have yet to run" + (rows and f", in {rows}"))
    if failed:
        say("A failed job runs again after --cause. Until then, .ci/run JOB tries it without the ledger.")
    return conclude(len(passed), failed) and not waiting


def duration(text: str) -> float:
    return float(text[:-1]) * 60.0 ** ["s", "m", "h"].index(text[-1:])


def main(command: str, *arguments: str) -> bool:
    parser = argparse.ArgumentParser(prog=f".ci/{command}")
    parser.add_argument("names", nargs="*", metavar="JOB", help="only these jobs, and those below them, such as interop/seam")
    parser.add_argument("--list", action="store_true", help="print each job's name, tier and processor seconds")
    if command != "run":
        parser.add_argument("--for", dest="time", type=duration, default="1h" if command == "explore" else math.inf,
                            help="begin no job after this time, such as 90s, 30m or 2h")
    if command == "qualify":
        parser.add_argument("--check", action="store_true", help="run nothing, and fail unless the ledger is full")
        parser.add_argument("--cause", nargs=2, metavar=("JOB", "TEXT"), help="explain a failure, so that the job runs again")
    options = parser.parse_args(arguments)
    tiers = {"run": ["change"], "qualify": ["change", "qualify"], "explore": ["explore"]}[command]
    known = [job for job in table.read() if job.tier in tiers or (command == "run" and options.names)]
    for name in options.names:
        if not any(job.is_called(name) for job in known):
            parser.error(f"there is no job {name}: see --list")
    jobs = [job for job in known if not options.names or any(map(job.is_called, options.names))]
    if options.list:
        say("\n".join(f"{job.name}\t{job.tier}\t{job.row.seconds}" for job in jobs))
        return True
    LOGS.mkdir(parents=True, exist_ok=True)
    if command == "run":
        return run(jobs)
    deadline = time.monotonic() + options.time
    if command == "explore":
        return explore(jobs, deadline)
    return qualify(known, jobs, deadline, options.check, options.cause)


if __name__ == "__main__":
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    sys.exit(0 if main(*sys.argv[1:]) else 1)
