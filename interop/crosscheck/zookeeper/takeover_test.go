package zookeeper

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/tools/fleet"
)

// TestTakeover replaces an ensemble of Apache's servers while a client writes. The commands only print
// their names, and the test acts on them.
func TestTakeover(t *testing.T) {
	theirs := foreign.Apache(t)
	ctx := harness.Limited(t)
	f := harness.StartFleet(t, coordinators(theirs, 2, map[string]string{"syncLimit": "60"}))
	client := connectTo(ctx, t, f.Members[0])
	if err := client.Do(ctx, zkclient.CreateEphemeral("/mine", nil)).Err; err != nil {
		t.Fatal(err)
	}
	takeover := func(servers, stop string) *exec.Cmd {
		return exec.CommandContext(ctx, program, "coordinator", "takeover", servers, "--config", filepath.Join(f.Members[0].Dir(), "zoo.cfg"),
			"--stop", stop, "--start", "echo START", "--undo", "echo UNDO")
	}
	for _, c := range []struct{ servers, stop, want string }{
		{f.Members[0].Addr, "false", "name each once"},
		{f.ZooKeeperConnect(), "false", "UNDO"},
		{f.ZooKeeperConnect(), "kill -HUP $PPID", "UNDO"}, // the operator's SSH connection is lost
	} {
		if output, err := takeover(c.servers, c.stop).CombinedOutput(); err == nil || !bytes.Contains(output, []byte(c.want)) || bytes.Contains(output, []byte("START")) {
			t.Fatalf("%v, want %s:\n%s", err, c.want, output)
		}
	}

	command := takeover(f.ZooKeeperConnect(), "echo STOP")
	command.Stdout = t.Output()
	orders, err := command.StderrPipe()
	if err := errors.Join(err, command.Start()); err != nil {
		t.Fatal(err)
	}
	var acknowledged int32
	steps := map[string]func(){
		"STOP": sync.OnceFunc(func() {
			acknowledged = client.Do(ctx, zkclient.SetData("/mine", nil, -1)).Stat.Version
			writing, stop := context.WithCancel(ctx)
			go func() { f.KillAll(); stop() }()
			for writing.Err() == nil {
				acknowledged = max(acknowledged, client.Do(writing, zkclient.SetData("/mine", nil, -1)).Stat.Version)
			}
		}),
		"START": sync.OnceFunc(func() {
			for _, node := range f.Members {
				node.Use(fleet.Understudy(program, ""))
			}
			err = f.Start(ctx)
		}),
	}
	for lines := bufio.NewScanner(orders); lines.Scan(); {
		t.Log(lines.Text())
		if step := steps[lines.Text()]; step != nil {
			step()
		}
	}
	if err := errors.Join(err, command.Wait()); err != nil {
		t.Fatal(err)
	}
	if got := client.Do(ctx, zkclient.Exists("/mine", false)); got.Err != nil || got.Stat.Version < acknowledged {
		t.Errorf("after %d acknowledged writes: %+v", acknowledged, got)
	}
}
