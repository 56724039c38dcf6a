package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"understudy/bench/rig"
	"understudy/internal/checks/foreign"
	"understudy/internal/tools/fleet"
)

const (
	jobVariable = "UNDERSTUDY_MISHAP_JOB"
	jobBound    = 15 * time.Minute
)

// job is a play in a child process with namespaces of its own. It reaches no network but its own, and the
// kernel removes its servers, clients, cables and disks when it ends.
type job struct {
	runtimes
	Schedule  string
	Dir       string // for the logs
	Program   string // ours; "" for Apache's
	ZooKeeper string // the folder of Apache's jars
}

func (j job) run(ctx context.Context) *outcome {
	var o outcome
	output, err := j.spawn(ctx)
	if err == nil {
		err = json.Unmarshal(output, &o)
	}
	if err != nil {
		o.Error = err.Error()
	}
	return &o
}

func (j job) spawn(ctx context.Context) ([]byte, error) {
	self, selfErr := os.Executable()
	text, textErr := json.Marshal(j)
	if err := errors.Join(selfErr, textErr, os.MkdirAll(j.Dir, 0o755)); err != nil {
		return nil, err
	}
	steps, err := os.Create(filepath.Join(j.Dir, "steps.log"))
	if err != nil {
		return nil, err
	}
	defer steps.Close()
	ctx, cancel := context.WithTimeout(ctx, jobBound)
	defer cancel()
	child := exec.CommandContext(ctx, "unshare", "--net", "--pid", "--mount-proc", "--kill-child", self)
	// The JVMs of different jobs have the same process ids, by which they would name files.
	child.Env = append(os.Environ(), jobVariable+"="+string(text), "JAVA_TOOL_OPTIONS=-XX:-UsePerfData")
	input, err := child.StdinPipe()
	if err != nil {
		return nil, err
	}
	child.Stderr, child.Cancel, child.WaitDelay = steps, input.Close, time.Minute // it must thaw its disks
	return child.Output()
}

// serveJob is the child's main function. It prints the outcome, and gives up when its input ends.
func serveJob(ctx context.Context, text string) error {
	var j job
	if err := json.Unmarshal([]byte(text), &j); err != nil {
		return err
	}
	log.SetFlags(log.Lmicroseconds)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		cancel()
	}()
	stalls := rig.WatchStalls(ctx)
	o, err := j.play(ctx, stalls)
	if err != nil {
		o = &outcome{Error: err.Error()}
	}
	o.Stalled = stalls.Since(time.Time{})
	return json.NewEncoder(os.Stdout).Encode(o)
}

func (j job) play(ctx context.Context, stalls *rig.Stalls) (_ *outcome, err error) {
	p := &play{ours: j.Program != "", access: access{runtimes: j.runtimes}, stalls: stalls}
	if p.schedule, err = find(j.Schedule); err != nil {
		return nil, err
	}
	memory := filepath.Join(j.Dir, "memory") // on a shared disk, the fsyncs of one job would delay the others
	for _, line := range []string{"ip link set lo up", "mount --mkdir -t tmpfs none /run/netns", "mount --mkdir -t tmpfs none " + memory} {
		if err := rig.Command(ctx, line); err != nil {
			return nil, err
		}
	}
	program := fleet.Understudy(j.Program, "")
	if j.Program == "" {
		program = foreign.ApacheFrom(j.Kafka, j.ZooKeeper, filepath.Join(j.Kafka, "log4j.properties"))
	}
	if p.Rig, err = rig.Open(ctx, p.options(memory, *program)); err != nil {
		return nil, err
	}
	defer p.Close()
	for _, node := range p.Nodes() {
		kept := filepath.Join(j.Dir, filepath.Base(node.Dir())+".log")
		if err := errors.Join(os.WriteFile(kept, nil, 0o644), os.Symlink(kept, node.LogFile())); err != nil {
			return nil, err
		}
	}
	log.Println("set up")
	if err := p.setUp(ctx, memory); err != nil {
		return nil, fmt.Errorf("set up: %w", err)
	}
	return p.run(ctx)
}
