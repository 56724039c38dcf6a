package kafka

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"sync"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/foreign"
	"understudy/internal/tools/fleet"
	"understudy/interop/gozk"
)

// side is one of the two clusters that are compared.
type side struct {
	name  string
	fleet *fleet.Fleet
	zk    *zk.Conn
	// conns are the client connections by broker and session; a closed one is nil.
	conns map[connKey]*conn
}

type connKey struct{ broker, session int }

// pair is Apache's cluster and ours: the reference and the candidate.
type pair struct {
	reference, candidate *side
	controllers          int // how many connections have been a controller's
}

// properties are both sides' server.properties beyond those that fleet writes.
var properties = map[string]string{
	"inter.broker.protocol.version":             "3.9",
	"transaction.state.log.replication.factor":  "1",
	"transaction.state.log.min.isr":             "1",
	"transaction.state.log.num.partitions":      "3",
	"log.cleaner.dedupe.buffer.size":            "4194304",
	"group.min.session.timeout.ms":              "6000",
	"group.max.size":                            "4",
	"group.coordinator.rebalance.protocols":     "classic", // the default of Apache's brokers
	"max.incremental.fetch.session.cache.slots": "200",
	"zookeeper.connection.timeout.ms":           "18000",
	"auto.leader.rebalance.enable":              "false", // it would run at a different time on each side
	"log.retention.ms":                          "-1",    // produced records have fixed times
	"log.initial.task.delay.ms":                 "3600000",
	"log.retention.check.interval.ms":           "600000",
	"controlled.shutdown.enable":                "false",
}

// startPair starts both clusters, each with an ensemble of one member. The brokers start one after the
// other, so that the first is the controller on both sides.
func startPair(t *testing.T, brokers int, more map[string]string) *pair {
	t.Helper()
	apache := foreign.Apache(t)
	start := func(name string, kind *fleet.Program) (*side, error) {
		settings := maps.Clone(properties)
		maps.Copy(settings, more)
		f, err := fleet.New(fleet.Options{
			Binary: program, Dir: path.Join(t.TempDir(), name), Members: 1, Brokers: brokers, StartTimeout: maxWait,
			Program: kind, BrokerProperties: settings,
		})
		if err != nil {
			return nil, err
		}
		s := &side{name: name, fleet: f, conns: map[connKey]*conn{}}
		if brokers > 1 {
			for i, node := range f.Brokers {
				if err := node.Set("broker.rack", racks[i]); err != nil {
					return nil, err
				}
			}
		}
		t.Cleanup(func() { s.end(t) })
		return s, s.start()
	}
	p := &pair{}
	var errs [2]error
	var wait sync.WaitGroup
	wait.Go(func() { p.reference, errs[0] = start("Apache", apache) })
	wait.Go(func() { p.candidate, errs[1] = start("understudy", nil) })
	wait.Wait()
	if err := errors.Join(errs[:]...); err != nil {
		t.Fatal(err)
	}
	p.await(t, "the brokers in the metadata", func(s *side) bool {
		for id := 1; id <= brokers; id++ {
			response, err := s.ask(id, metadataOf("no-such-topic"))
			if err != nil || len(response.(*kmsg.MetadataResponse).Brokers) != brokers {
				return false
			}
		}
		return true
	})
	return p
}

func (p *pair) sides() []*side { return []*side{p.reference, p.candidate} }

// await waits until something has happened on both sides.
func (p *pair) await(t *testing.T, what string, happened func(*side) bool) {
	t.Helper()
	for _, s := range p.sides() {
		if err := s.await(what, func() bool { return happened(s) }); err != nil {
			t.Fatal(err)
		}
	}
}

func (s *side) start() error {
	ctx, cancel := context.WithTimeout(context.Background(), maxWait)
	defer cancel()
	if err := s.fleet.Members.Start(ctx); err != nil {
		return err
	}
	connection, _, err := zk.Connect(s.fleet.Members.Addrs(), 30*time.Second, gozk.Quiet)
	if err != nil {
		return err
	}
	s.zk = connection
	for i, node := range s.fleet.Brokers {
		if err := node.Start(ctx); err != nil {
			return err
		}
		if err := s.await("broker's registration", func() bool { return s.exists(fmt.Sprintf("/brokers/ids/%d", i+1)) }); err != nil {
			return err
		}
	}
	return s.await("a controller", func() bool { return s.controller() == 1 })
}

func (s *side) exists(path string) bool {
	found, _, err := s.zk.Exists(path)
	return err == nil && found
}

// await polls until something has happened that the servers do not report.
func (s *side) await(what string, happened func() bool) error {
	for began := time.Now(); !happened(); time.Sleep(5 * time.Millisecond) {
		if time.Since(began) > maxWait {
			return fmt.Errorf("%s: gave up waiting for %s", s.name, what)
		}
	}
	return nil
}

func (s *side) end(t *testing.T) {
	for _, c := range s.conns {
		if c != nil {
			c.close()
		}
	}
	if s.zk != nil {
		s.zk.Close()
	}
	s.fleet.KillAll()
	if !t.Failed() {
		return
	}
	for _, node := range s.fleet.Brokers {
		if text, err := os.ReadFile(node.LogFile()); err == nil {
			t.Logf("the end of the log of %s's %s:\n%s", s.name, node.Name, text[max(0, len(text)-4000):])
			if keep := os.Getenv("UNDERSTUDY_CROSSCHECK_KEEP"); keep != "" {
				_ = os.WriteFile(path.Join(keep, fmt.Sprintf("%s-%d.log", s.name, node.ID)), text, 0o644)
			}
		}
	}
}
