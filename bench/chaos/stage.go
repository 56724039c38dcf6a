package main

import (
	"context"
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/bench/rig"
	"understudy/internal/tools/fleet"
	"understudy/internal/tools/trial"
)

const (
	loadTopic      = "load"
	loadPartitions = 4
	loadEvery      = 10 * time.Millisecond // one record to each partition at this pace
	valueBytes     = 300
	probeTopic     = "probe"
	probed         = 2 // partitions
	requestTimeout = time.Second

	stageBound  = 60 * time.Second // to set a cell up
	cellBound   = 10 * time.Minute // for all the rest, so that a client without answers ends the cell
	settleBound = 45 * time.Second // until the cluster has settled after the fault
)

// stage is the rig of one cell.
type stage struct {
	*rig.Rig
	cell
	random *rand.Rand
	dir    string
	binary string // the program as shipped
	// victims are the servers that the fault strikes. logAt has the length of each server's log at
	// that moment.
	victims fleet.Nodes
	logAt   map[string]int64
	// damaged lists the changes to files, for the report.
	damaged []damage
	// cuts has the offsets that each victim has lost by cutLog.
	cuts []trial.Hole
	// endStrain ends the strain that lasts, and epochs are the leader epochs from before it.
	endStrain func()
	epochs    map[string]int32
	notes     []string
}

func (s *stage) note(format string, args ...any) {
	s.notes = append(s.notes, fmt.Sprintf(format, args...))
}

// open starts a cluster and everything that runs against it, and casts the brokers so that the
// partition leader, the follower, the controller and the group coordinator differ.
func (s *stage) open(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, stageBound)
	defer cancel()
	if err := s.Play(ctx, rig.Call("start", s.Start), rig.On(rig.Settle)); err != nil {
		return err
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(s.Bootstrap()...), kgo.ClientID("chaos-stage"))
	if err != nil {
		return err
	}
	defer client.Close()
	leader, follower, controller, err := s.cast(ctx, client)
	if err != nil {
		return err
	}
	// If the group coordinator is the victim, the follower coordinates the groups, so that the
	// victim leads no partition. Otherwise the leader coordinates them, so that the follower only
	// follows.
	coordinator := leader
	if s.role.name == "group-coordinator" {
		coordinator = follower
	}
	groups, err := s.GroupsAt(ctx, coordinator, "group", 2)
	if err != nil {
		return err
	}
	err = s.StartLoad(ctx, trial.LoadConfig{
		Topic: loadTopic, Partitions: loadPartitions, Replicas: 3,
		Every: loadEvery, Group: groups[0], RequestTimeout: requestTimeout, BatchBytes: 16 << 10, Next: s.values(),
	})
	if err != nil {
		return err
	}
	if s.Probe, err = trial.StartProbe(ctx, s.Bootstrap(), probeTopic, probed); err != nil {
		return err
	}
	if s.Commits, err = trial.StartCommits(s.Bootstrap(), []int32{leader, follower, controller}, loadTopic, groups[1], coordinator); err != nil {
		return err
	}
	s.Writers, err = trial.StartWriters(ctx, s.Members, loadEvery)
	return err
}

// values returns a source of records that do not compress, so that file sizes are predictable.
func (s *stage) values() func() ([]byte, error) {
	random := rand.New(rand.NewPCG(s.random.Uint64(), 0)) // used only by the producer's goroutine
	return func() ([]byte, error) {
		raw := make([]byte, valueBytes*3/4)
		for i := range raw {
			raw[i] = byte(random.Uint32())
		}
		return []byte(base64.StdEncoding.EncodeToString(raw)), nil
	}
}

// cast creates the topics. One broker leads the load's partitions, except the last, which the
// controller leads. The third broker only follows.
func (s *stage) cast(ctx context.Context, client *kgo.Client) (leader, follower, controller int32, err error) {
	view, err := trial.View(ctx, s.Brokers[0])
	if err != nil {
		return 0, 0, 0, err
	}
	controller = view.ControllerID
	var others []int32
	for _, node := range s.Brokers {
		if int32(node.ID) != controller {
			others = append(others, int32(node.ID))
		}
	}
	leader, follower = others[0], others[1]
	byLeader, byController := []int32{leader, follower, controller}, []int32{controller, leader, follower}
	load := slices.Repeat([][]int32{byLeader}, loadPartitions-1)
	err = trial.CreateTopic(ctx, client, loadTopic, append(load, byController), map[string]string{
		"min.insync.replicas": "2", "segment.bytes": "32768", "index.interval.bytes": "1024",
	})
	if err == nil {
		err = trial.CreateTopic(ctx, client, probeTopic, [][]int32{byLeader, byController}, map[string]string{"min.insync.replicas": "2"})
	}
	return leader, follower, controller, err
}

// markLogs notes the length of the servers' logs, to find later lines.
func (s *stage) markLogs() {
	s.logAt = map[string]int64{}
	for _, node := range s.Nodes() {
		if info, err := os.Stat(node.LogFile()); err == nil {
			s.logAt[node.LogFile()] = info.Size()
		}
	}
}

// said returns the lines that a server logged since markLogs.
func (s *stage) said(node *fleet.Node) []string {
	text, err := os.ReadFile(node.LogFile())
	if err != nil {
		return nil
	}
	return strings.Split(string(text[min(s.logAt[node.LogFile()], int64(len(text))):]), "\n")
}
