"""Tests the commands in a small repository, with jobs that only note that they have run."""
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

HERE = Path(__file__).parent


def row(name: str, command: str = "true", tier: str = "qualify", more: str = "alone = true") -> str:
    return f"[{name}]\ntier = '{tier}'\nfiles = '{name} {name}.md'\ncommand = 'echo {name}${{1-}} >>bin/ran; {command}'\n{more}\n"


class Commands(unittest.TestCase):
    def begin(self, *rows: str) -> None:
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copytree(HERE, self.root / ".ci", ignore=shutil.ignore_patterns("ledger.tsv"))
        (self.root / ".ci/jobs.toml").write_text("program = 'source'\nhelpers = 'helper'\n" + "".join(rows))
        self.commit("git init -q; echo bin >.gitignore; mkdir bin; mkfifo bin/pipe; touch source")

    def shell(self, line: str, status: int = 0) -> str:
        done = subprocess.run(["bash", "-ec", line], cwd=self.root, text=True, capture_output=True, timeout=300)
        self.assertEqual(done.returncode, status, done.stdout + done.stderr)
        return done.stdout + done.stderr

    def commit(self, line: str) -> None:
        self.shell(line + "; git add .; git -c user.name=test -c user.email=test@example.org commit -qm change")

    def expect(self, line: str, status: int, ran: str) -> str:
        (self.root / "bin/ran").write_text("")
        said = self.shell(line, status)
        self.assertEqual((self.root / "bin/ran").read_text().split(), ran.split(), said)
        return said

    def test_run_continues_after_failures(self) -> None:
        self.begin(row("a", "false; true", "change"), row("b", tier="change", more="needs = 'absent'"),
                   row("c", more="each = 'seq 2'\nchange = ['2']\nalone = true"))
        self.assertTrue(self.expect(".ci/run", 1, "a c2").endswith("\n1 passed, 2 failed\n"))
        self.expect(".ci/run c", 0, "c1 c2")
        self.expect(".ci/run c/3", 2, "")
        self.assertFalse((self.root / ".ci/ledger.tsv").exists())

    def test_a_job_cannot_vanish(self) -> None:
        for wrong in row("a", more="each = 'true'"), row("a", more="each = 'seq 2'\nchange = ['3']"), row("a", tier="chnage"):
            self.begin(wrong)
            self.assertIn("jobs.toml: a:", self.expect(".ci/run", 1, ""))

    def test_jobs_overlap_unless_alone(self) -> None:
        self.begin(row("a", "echo >bin/pipe; touch bin/a", more=""), row("b", "cat bin/pipe; touch bin/b", more=""), row("c", "ls bin/{a,b}"))
        self.shell(".ci/run a b c")

    def test_a_job_that_waits_runs_next_to_two(self) -> None:
        self.begin(row("a", "echo >bin/pipe", more="waiting = ['']"), row("b", "echo >bin/other", more=""), row("c", "cat bin/{pipe,other}", more=""))
        self.shell("mkfifo bin/other; .ci/run a b c")

    def test_a_job_that_yields_runs_next_to_any(self) -> None:
        self.begin(row("a", "echo >bin/pipe"), row("b"), "[c]\ntier = 'qualify'\ncommand = 'yield; cat bin/pipe'")
        self.shell(".ci/run a b c")

    def test_a_killed_run_resumes_in_another_clone(self) -> None:
        self.begin(row("a"), row("b", "[ ! -p bin/pipe ] || sleep infinity >bin/pipe"), row("c"))
        with subprocess.Popen([".ci/qualify"], cwd=self.root, stdout=subprocess.DEVNULL) as runner, (self.root / "bin/pipe").open() as pipe:
            try:
                for other in ".ci/qualify", ".ci/run a", ".ci/explore":
                    self.assertIn("use another clone", self.shell(other, 1))
            finally:
                runner.kill()
            pipe.read()  # until the job has ended, too
        self.commit("true")
        self.shell("git clone -q . bin/clone; mkdir bin/clone/bin")
        self.root /= "bin/clone"
        self.expect(".ci/qualify", 0, "b c")

    def test_keys(self) -> None:
        self.begin(row("a"), row("b"))
        self.expect(".ci/qualify --for 0s", 1, "")
        for change, ran in ("touch letter", "a b"), ("echo >letter", ""), ("touch b", "b"), ("touch a.md", "a"), ("echo >source", "a b"):
            self.commit(change)
            self.expect(".ci/qualify", 0, ran)
        self.assertEqual(self.shell("cut -f1 .ci/ledger.tsv").split(), ["job", "a", "b"])

    def test_a_failure_needs_a_cause_and_a_pass(self) -> None:
        self.begin(row("a", "ls bin/room"))
        self.expect(".ci/qualify", 1, "a")
        for change in "touch a.md", "touch a", "echo >source":
            self.commit(change)
            self.assertIn("0 passed, 1 failed", self.expect("touch bin/room; .ci/qualify", 1, ""))
        self.expect(".ci/qualify --cause a ' '", 1, "")
        self.expect(".ci/qualify --cause a 'a full disk'", 0, "")
        self.expect(".ci/qualify --check", 1, "")
        self.expect(".ci/qualify", 0, "a")
        self.shell("grep 'failed.*a full disk' .ci/ledger.tsv; grep bin/room bin/jobs/a.failed-*")

    def test_a_failure_survives_a_new_name_of_its_job(self) -> None:
        self.begin(row("a", "false"))
        self.expect(".ci/qualify", 1, "a")
        self.commit("sed -i 's/^.a.$/[b]/; s/false/true/' .ci/jobs.toml")
        self.assertIn("not passed: a", self.expect(".ci/qualify", 1, "a"))
        self.expect(".ci/qualify --cause a 'a wrong command'; .ci/qualify --check", 0, "")

    def test_only_a_commit_is_qualified(self) -> None:
        self.begin(row("a", "echo >source"))
        self.expect(".ci/qualify", 1, "a")
        self.expect(".ci/qualify", 1, "")
        self.assertFalse((self.root / ".ci/ledger.tsv").exists())

    def test_an_edit_hides_no_failure(self) -> None:
        self.begin(row("a", "echo >source; false"))
        self.expect(".ci/qualify", 1, "a")
        self.expect("git checkout source; .ci/qualify", 1, "")

    def test_release_needs_a_full_ledger(self) -> None:
        self.begin(row("a"), row("b"))
        self.commit("mkdir packaging; echo 'exit 42' >packaging/publisher")  # where the build begins
        self.assertIn("not qualified", self.expect(".ci/qualify a; .ci/release bin/dist", 1, "a"))
        self.expect(".ci/release --trial bin/dist", 42, "")
        self.assertIn("not qualified", self.expect(".ci/qualify; .ci/release bin/dist", 1, "b"))
        self.commit("true")
        self.expect(".ci/release bin/dist", 42, "")

    def test_explore_repeats_with_fresh_seeds(self) -> None:
        self.begin(row("a", "false", "explore"))
        said = self.shell("env -u SEED .ci/explore 2>/dev/null | grep -m2 -o 'SEED=.*'")
        self.assertEqual(len(set(said.split())), 2)
        self.assertIn("SEED=7", self.shell("SEED=7 .ci/run a", 1))

    def test_a_skip_is_no_pass(self) -> None:
        self.begin()
        for status, output in (0, "ok"), (1, "    --- SKIP: TestA/b (0s)"), (1, "ok  a 0s [no tests to run]"):
            self.shell(f"echo '--- PASS: TestA (0s)\n{output}' | awk -f .ci/skips", status)


if __name__ == "__main__":
    unittest.main()
