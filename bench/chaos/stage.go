package main

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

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
	settleBound = 45 * time.Second // until the cluster has settled after the fault
	finishBound = 15 * time.Second // for each step of reading everything back
)

// stage is a cluster under load.
type stage struct {
	*trial.Cluster
	probe   *trial.Probe
	commits *trial.Commits
	writers *trial.Writers
	random  *rand.Rand
	network *rig.Network // nil on loopback
	dir     string
	binary  string // the program as shipped
	// victims are the servers that the fault strikes. logAt has the length of each server's log at
	// that moment.
	victims fleet.Nodes
	logAt   map[string]int64
	// damaged lists the changes to files, for the report.
	damaged []damage
	mounted []string // file systems of this cell's own
	disks   []rig.Disk
	// endStrain ends the strain that lasts, and epochs are the leader epochs from before it.
	endStrain func()
	epochs    map[string]int32
	notes     []string
	revived   int // servers that ended by themselves and were started again
}

func (s *stage) note(format string, args ...any) {
	s.notes = append(s.notes, fmt.Sprintf(format, args...))
}

// open starts a cluster and everything that runs against it, and casts the brokers so that the
// partition leader, the follower, the controller and the group coordinator differ.
func (s *stage) open(ctx context.Context, options fleet.Options, groupCoordinatorLeads bool) (err error) {
	ctx, cancel := context.WithTimeout(ctx, stageBound)
	defer cancel()
	if s.Cluster, err = trial.NewCluster(options); err != nil {
		return err
	}
	if err := s.Start(ctx); err != nil {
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
	if groupCoordinatorLeads {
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
	if s.probe, err = trial.StartProbe(ctx, s.Bootstrap(), probeTopic, probed); err != nil {
		return err
	}
	if s.commits, err = trial.StartCommits(s.Bootstrap(), []int32{leader, follower, controller}, loadTopic, groups[1], coordinator); err != nil {
		return err
	}
	if s.writers, err = trial.StartWriters(ctx, s.Members, loadEvery); err != nil {
		return err
	}
	if err := s.settled(ctx, false); err != nil {
		return fmt.Errorf("before the fault: %w", err)
	}
	return nil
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
	if controller, err = awaitController(ctx, client); err != nil {
		return 0, 0, 0, err
	}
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

func awaitController(ctx context.Context, client *kgo.Client) (int32, error) {
	for {
		answer, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, client)
		if err == nil && answer.ControllerID >= 0 && len(answer.Brokers) == 3 {
			return answer.ControllerID, nil
		}
		if ctx.Err() != nil {
			return -1, fmt.Errorf("no controller: %w", errors.Join(err, ctx.Err()))
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// settled waits until every member serves, every partition of every topic has all its replicas
// in sync, and each client gets its answers. If revive is set, it notes servers that exited by
// themselves and starts them again.
func (s *stage) settled(ctx context.Context, revive bool) error {
	ctx, cancel := context.WithTimeout(ctx, settleBound)
	defer cancel()
	began := time.Now()
	for {
		waiting := cmp.Or(s.Unsettled(ctx), s.unanswered(began))
		if waiting == nil {
			return nil
		}
		if revive {
			if err := s.revive(ctx); err != nil {
				return err
			}
		}
		if fleet.Sleep(ctx, 20*time.Millisecond) != nil {
			return fmt.Errorf("not settled after %v: %w", time.Since(began).Round(time.Second), waiting)
		}
	}
}

// unanswered returns which client has had no answer to a request since a time, or nil.
func (s *stage) unanswered(began time.Time) error {
	switch {
	case !s.probe.Acknowledges(began):
		return errors.New("not every partition acknowledges")
	case !s.commits.Gap.Since(began):
		return errors.New("no offset is committed")
	case !s.writers.Gap.Since(began):
		return errors.New("no znode is written")
	}
	return nil
}

// revive starts all servers that exited by themselves. It starts them together, because a single
// member does not become ready.
func (s *stage) revive(ctx context.Context) error {
	var ended fleet.Nodes
	for _, node := range s.Nodes() {
		process := node.Process()
		if process == nil {
			continue // the fault stopped it and has not restarted it yet
		}
		select {
		case <-process.Exited():
			node.Kill() // forgets the process
			s.note("%s exited (%v): %s", node.Name, process.ExitError(), lastComplaint(s.said(node)))
			ended = append(ended, node)
		default:
		}
	}
	s.revived += len(ended)
	return ended.Each(func(node *fleet.Node) error {
		if err := node.Start(ctx); err != nil {
			return fmt.Errorf("%s ended by itself and does not start: %w", node.Name, err)
		}
		return nil
	})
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

// close ends everything that is still running.
func (s *stage) close() {
	if s.endStrain != nil {
		s.endStrain()
	}
	for _, disk := range s.disks {
		disk.Remove()
	}
	if s.probe != nil {
		s.probe.Close()
	}
	if s.commits != nil {
		s.commits.Stop()
	}
	if s.writers != nil {
		s.writers.Stop()
	}
	if s.Cluster != nil {
		s.KillAll()
	}
	s.unmount()
}
