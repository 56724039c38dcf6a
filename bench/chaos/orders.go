package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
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

// ordersFile is in the working directory of a server.
const ordersFile = "orders"

func nodeOrders(node *fleet.Node) string { return filepath.Join(node.Dir(), ordersFile) }

// order makes the victims' disks and clocks behave as ordered, and waits until they do.
func order(what orders) part {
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
	return fleet.Poll(ctx, 5*time.Millisecond, func() error {
		if node.Process() == nil { // the orders made it exit
			return nil
		}
		var obeyed struct {
			Orders orders `json:"orders"`
			Now    int64  `json:"now"`
		}
		text, err := os.ReadFile(nodeOrders(node) + ".obeyed")
		if err != nil || json.Unmarshal(text, &obeyed) != nil || obeyed.Orders != what {
			return fmt.Errorf("%s does not take its orders", node.Name)
		}
		if off := obeyed.Now - time.Now().Unix() - what.ClockSeconds; off < -2 || off > 2 {
			return fmt.Errorf("%s: its clock is %d s off the ordered time", node.Name, off)
		}
		return nil
	})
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

// killAndWithdraw ends the victims and withdraws their orders. After a failed fsync, no server can know the content of
// its disk, so it must not continue by itself.
func killAndWithdraw(ctx context.Context, s *stage) error {
	for _, node := range s.victims {
		s.note("%s: %s", node.Name, lastComplaint(s.said(node)))
	}
	return errors.Join(s.Play(ctx, rig.On(rig.Kill, s.victims...)), order(orders{})(ctx, s))
}

// hookedFaults are caused inside the servers.
var hookedFaults = []*fault{
	{
		name: "clock-ahead", title: "the clock is a day ahead", needs: hook,
		strike: order(orders{ClockSeconds: 24 * 60 * 60}), hold: 3 * time.Second, repair: order(orders{}),
	},
	{
		name: "clock-back", title: "the clock is 50 minutes back", needs: hook,
		strike: order(orders{ClockSeconds: -50 * 60}), hold: 3 * time.Second, repair: order(orders{}),
	},
	{
		name: "disk-slow", title: "3 ms more per write, 100 ms per fsync", needs: hook,
		strike: order(orders{WriteDelayMs: 3, SyncDelayMs: 100}), hold: 4 * time.Second, repair: order(orders{}),
	},
	{
		name: "fsync-fails", title: "every fsync fails, until a restart", needs: hook, brokers: flushEach,
		strike: order(orders{SyncFails: true}), hold: killHold, repair: killAndWithdraw, mayEnd: true,
	},
}
