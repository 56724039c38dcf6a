package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
)

// quickJIT turns the optimising compiler off, which costs these tests more than it saves.
const quickJIT = "-XX:TieredStopAtLevel=1"

// mockitoAgent is loaded at the start. Mockito would attach it by process id, which all lanes share.
const mockitoAgent = "byte-buddy-agent-1.14.11.jar"

// A lane runs one job after the other, in one JVM for as long as that lives.
type lane struct {
	options
	results *results
	jvm     *exec.Cmd // nil: none runs
	jobs    io.Writer
	answers *os.File
}

var errEnded = errors.New("the JVM has ended")

func (l *lane) work(ctx context.Context, queue <-chan job) error {
	defer l.stop()
	for j := range queue {
		for range attemptsMax {
			j.Skip = l.results.settled(j.Class)
			if err := l.complete(ctx, &j); err != nil {
				return fmt.Errorf("%s: %w; see jvm.log in %s", j.Class, err, l.results.dir)
			}
			if len(l.results.settled(j.Class)) >= len(j.Skip) { // so are all that have just run
				break
			}
		}
	}
	return nil
}

// complete runs each test of a job once. A JVM ends after a test that hangs, and the next one continues.
func (l *lane) complete(ctx context.Context, j *job) error {
	for {
		if l.jvm == nil {
			if err := l.start(ctx); err != nil {
				return err
			}
		}
		before := len(j.Skip)
		if err := l.send(j); !errors.Is(err, errEnded) || len(j.Skip) == before {
			return err
		}
		l.stop()
	}
}

// send gives a job to the JVM, records its results, and adds their tests to those that the job skips.
func (l *lane) send(j *job) error {
	if err := json.NewEncoder(l.jobs).Encode(j); err != nil {
		return err
	}
	for answers := bufio.NewReader(l.answers); ; {
		line, err := answers.ReadBytes('\n')
		if err != nil {
			return errEnded
		}
		if string(line) == "\n" {
			return nil
		}
		var r result
		if err := json.Unmarshal(line, &r); err != nil {
			return err
		}
		if err := l.results.add(r); err != nil {
			return err
		}
		j.Skip = append(j.Skip, r.Test)
	}
}

// start runs a JVM in namespaces of its own. So it reaches only loopback and has all ports, its data is
// in memory, and its servers end with it.
func (l *lane) start(ctx context.Context) error {
	const prepare = `ip link set lo up; mkdir -p "$0"; mount -t tmpfs none "$0"; cd "$0"; exec "$@"`
	data := filepath.Join(l.dir, "tmp")
	args := []string{
		"--net", "--pid", "--mount-proc", "--kill-child", "sh", "-ec", prepare, data,
		"java", "-ea", "-Xmx1500m", "-Xmn200m", "-XX:+UseSerialGC", quickJIT, "-XX:ReservedCodeCacheSize=200m", "-XX:-UsePerfData",
		"--add-opens=java.base/java.lang=ALL-UNNAMED", "--add-opens=java.security.jgss/sun.security.krb5=ALL-UNNAMED",
		"-Djava.io.tmpdir=" + data, "-Dlog4j.defaultInitOverride=true",
		"-XX:+UnlockDiagnosticVMOptions", "-XX:-BytecodeVerificationRemote",
		"-Dstandin.program=" + l.program, "-Dstandin.keys=" + filepath.Join(l.dir, "keys"),
		"-javaagent:" + filepath.Join(l.dir, "libs", mockitoAgent),
		"-cp", classPath(l.dir), "standin.Runner",
	}
	if os.Getuid() != 0 {
		args = append([]string{"--map-root-user"}, args...)
	}
	log, err := os.OpenFile(filepath.Join(l.results.dir, "jvm.log"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	defer log.Close()
	jvm := exec.CommandContext(ctx, "unshare", args...)
	if l.jobs, err = jvm.StdinPipe(); err != nil {
		return err
	}
	answers, theirs, err := os.Pipe()
	if err != nil {
		return err
	}
	defer theirs.Close()
	jvm.Stdout, jvm.Stderr, jvm.ExtraFiles = log, log, []*os.File{theirs}
	if err := jvm.Start(); err != nil {
		return errors.Join(err, answers.Close())
	}
	l.jvm, l.answers = jvm, answers
	return nil
}

func (l *lane) stop() {
	if l.jvm != nil {
		_ = l.jvm.Process.Kill() // it may have ended
		_ = l.jvm.Wait()
		_ = l.answers.Close()
		l.jvm = nil
	}
}
