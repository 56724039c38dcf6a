package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"understudy/bench/rig"
	"understudy/internal/tools/fleet"
)

// orders are read by the program with hooks (vfs.Orders, which exists only with the build tag).
type orders struct {
	WriteDelayMs int   `json:"write_delay_ms,omitempty"`
	SyncDelayMs  int   `json:"sync_delay_ms,omitempty"`
	SyncFails    bool  `json:"sync_fails,omitempty"`
	ClockSeconds int64 `json:"clock_seconds,omitempty"`
}

func (s *stage) ordersFile(role string, id int) string {
	return filepath.Join(s.dir, fmt.Sprintf("%s-%d.orders", role, id))
}

func nodeOrders(node *fleet.Node) string {
	role, _, _ := strings.Cut(node.Name, " ")
	return filepath.Join(filepath.Dir(node.Dir()), fmt.Sprintf("%s-%d.orders", role, node.ID))
}

// order makes the victims' disks and clocks behave as ordered, and waits until they do.
func order(what orders) func(context.Context, *stage) error {
	return func(ctx context.Context, s *stage) error {
		return s.victims.Each(func(node *fleet.Node) error {
			if err := giveOrders(node, what); err != nil {
				return err
			}
			return awaitObeyed(ctx, node, what)
		})
	}
}

// awaitObeyed waits until a server has taken its orders, and its clock shows the ordered time.
func awaitObeyed(ctx context.Context, node *fleet.Node, what orders) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	for {
		var obeyed struct {
			Orders orders `json:"orders"`
			Now    int64  `json:"now"`
		}
		text, err := os.ReadFile(nodeOrders(node) + ".obeyed")
		if err == nil && json.Unmarshal(text, &obeyed) == nil && obeyed.Orders == what {
			if off := obeyed.Now - time.Now().Unix() - what.ClockSeconds; off < -2 || off > 2 {
				return fmt.Errorf("%s: its clock is %d s off the ordered time", node.Name, off)
			}
			return nil
		}
		select {
		case <-node.Process().Exited():
			return nil // the orders made it exit
		case <-ctx.Done():
			return fmt.Errorf("%s does not take its orders: %w", node.Name, ctx.Err())
		case <-time.After(5 * time.Millisecond):
		}
	}
}

func giveOrders(node *fleet.Node, what orders) error {
	text, err := json.Marshal(what)
	if err != nil {
		return err
	}
	path := nodeOrders(node)
	if err := os.WriteFile(path+".new", text, 0o644); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}

// environment is the environment of a server's command for a fault.
func (s *stage) environment(role string, id int, f *fault) []string {
	var set []string
	if f.needs&(hook|clockHook) != 0 {
		set = append(set, "UNDERSTUDY_CHAOS="+s.ordersFile(role, id))
	}
	if f.needs&unsyncedHook != 0 {
		data := filepath.Join(s.dir, fmt.Sprintf("%s-%d", role, id), "data")
		set = append(set, "UNDERSTUDY_CHAOS_UNSYNCED="+data, fmt.Sprintf("UNDERSTUDY_CHAOS_SEED=%d", s.random.Int64()))
	}
	return set
}

const smallDiskBytes = 64 << 20

// dataDirs makes the servers' data directories before there is anything in them, on file systems
// of their own if the fault needs that.
func (s *stage) dataDirs(ctx context.Context, f *fault) error {
	for _, role := range []string{"coordinator", "broker"} {
		for id := 1; id <= 3; id++ {
			dir := filepath.Join(s.dir, fmt.Sprintf("%s-%d", role, id), "data")
			if err := os.MkdirAll(dir, 0o755); err != nil {
				return err
			}
			if f.needs&ownDisk != 0 {
				disk, err := rig.MountDisk(ctx, dir)
				if err != nil {
					return err
				}
				s.disks = append(s.disks, disk)
			}
			if f.needs&smallDisk == 0 {
				continue
			}
			if err := rig.Command(ctx, fmt.Sprintf("mount -t tmpfs -o size=%d tmpfs %s", smallDiskBytes, dir)); err != nil {
				return err
			}
			s.mounted = append(s.mounted, dir)
		}
	}
	return nil
}

func (s *stage) unmount() {
	for _, dir := range s.mounted {
		_ = rig.Command(context.Background(), "umount -l "+dir) // best effort at the end
	}
}

func filler(node *fleet.Node) string { return filepath.Join(node.DataDir(), "filler") }

// fill fills up the victims' disks.
func fill(_ context.Context, s *stage) error {
	return s.victims.Each(func(node *fleet.Node) error {
		file, err := os.Create(filler(node))
		if err != nil {
			return err
		}
		defer file.Close()
		chunk := make([]byte, 1<<20)
		for {
			_, err := file.Write(chunk)
			switch {
			case errors.Is(err, syscall.ENOSPC) && len(chunk) > 1:
				chunk = chunk[:len(chunk)/2]
			case errors.Is(err, syscall.ENOSPC):
				return nil
			case err != nil:
				return err
			}
		}
	})
}

// empty frees the space. Servers that exited are started again by settled.
func empty(_ context.Context, s *stage) error {
	return s.victims.Each(func(node *fleet.Node) error { return os.Remove(filler(node)) })
}

// healAndRestart withdraws the orders and restarts the victims. After a failed fsync, no server can
// know the content of its disk, so it must not continue by itself.
func healAndRestart(ctx context.Context, s *stage) error {
	for _, node := range s.victims {
		select {
		case <-node.Process().Exited():
			s.note("%s had exited: %s", node.Name, lastComplaint(s.said(node)))
		default:
			s.note("%s was still running: %s", node.Name, lastComplaint(s.said(node)))
		}
		node.Kill()
		if err := giveOrders(node, orders{}); err != nil {
			return err
		}
	}
	return start(ctx, s)
}

const (
	slowHold  = 4 * time.Second
	clockHold = 3 * time.Second
	fullHold  = 3 * time.Second

	aheadSeconds = 24 * 60 * 60
	backSeconds  = -50 * 60
)

// flushEach makes a broker sync each record before it acknowledges it.
var flushEach = map[string]string{"log.flush.interval.messages": "1"}

var diskFaults = []*fault{
	{
		name: "disk-full", title: "full disk for 3 s", scope: both, needs: smallDisk, hold: fullHold, strike: fill, repair: empty, mayEnd: true,
		expected: "The disk is a file system of its own, filled to the last byte. The server must not acknowledge. It exits, or continues when there is room again. The others take over. When all disks are full, no server acknowledges.",
	},
	{
		name: "disk-slow", title: "slow disk for 4 s: 3 ms more per write, 100 ms per fsync", scope: both, needs: hook, hold: slowHold,
		strike: order(orders{WriteDelayMs: 3, SyncDelayMs: 100}), repair: order(orders{}),
		expected: "Slower, but no server counts as dead.",
	},
	{
		name: "fsync-fails", title: "every fsync fails for 1.5 s, then restart", scope: both, needs: hook, hold: killHold, brokers: flushEach,
		strike: order(orders{SyncFails: true}), repair: healAndRestart, mayEnd: true,
		expected: "The error is EIO. A failed fsync is final: the server acknowledges nothing more and exits. Brokers run with log.flush.interval.messages=1, because otherwise they hardly ever fsync.",
	},
	{
		name: "power-flushed", title: "power loss, with log.flush.interval.messages=1", scope: both, needs: unsyncedHook, hold: killHold, brokers: flushEach, strike: kill, repair: start,
		expected: "Nothing acknowledged is lost, even when all brokers lose power at the same time.",
	},
}

var clockFaults = []*fault{
	{
		name: "clock-ahead", title: "clock a day ahead for 3 s", scope: both, needs: clockHook, hold: clockHold,
		strike: order(orders{ClockSeconds: aheadSeconds}), repair: order(orders{}),
		expected: "No effect: sessions, elections and timeouts use the monotonic clock.",
	},
	{
		name: "clock-back", title: "clock 50 minutes back for 3 s", scope: both, needs: clockHook, hold: clockHold,
		strike: order(orders{ClockSeconds: backSeconds}), repair: order(orders{}),
		expected: "No effect.",
	},
}
