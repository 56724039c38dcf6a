package zookeeper

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"understudy/internal/checks/foreign"
	"understudy/internal/tools/fleet"
)

var (
	seedFlag       = flag.Int64("seed", 0, "the only seed to run, instead of the fixed one")
	operationsFlag = flag.Int("operations", 0, "operations for each seed")
	seedsFlag      = flag.Int("seeds", 0, "fresh seeds to run after the fixed one")
	minimizeFlag   = flag.Duration("minimize", time.Minute, "how long to look for fewer steps that show a difference")
)

const (
	fixedSeed          = 1
	operations         = 10_000
	operationsEnsemble = 1_000
)

// program is the understudy binary under test.
var program string

func TestMain(m *testing.M) { foreign.RunWith(m, &program) }

// TestSameAnswers compares single servers.
func TestSameAnswers(t *testing.T) { compareSeeds(t, 1, operations, false) }

// TestSameAnswersWithQuotas compares single servers that enforce quotas. Apache's server compares a write
// with the usage before earlier ones that are not finished yet, so each request waits for the one before.
func TestSameAnswersWithQuotas(t *testing.T) { compareSeeds(t, 1, operations/4, true) }

// TestSameAnswersOfEnsembles compares ensembles of three, with clients of each member.
func TestSameAnswersOfEnsembles(t *testing.T) { compareSeeds(t, 3, operationsEnsemble, false) }

func compareSeeds(t *testing.T, members, operations int, enforceQuota bool) {
	apache := foreign.Apache(t)
	if *operationsFlag > 0 {
		operations = *operationsFlag
	}
	for _, seed := range seeds() {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			steps := generate(seed, operations, members > 1)
			if enforceQuota {
				steps = oneByOne(steps)
			}
			pair := func() (*pair, error) { return startPair(t, apache, members, enforceQuota) }
			report(t, pair, steps)
		})
	}
}

// seeds are those that the flags choose.
func seeds() []int64 {
	if *seedFlag != 0 {
		return []int64{*seedFlag}
	}
	list := []int64{fixedSeed}
	for i := range *seedsFlag {
		list = append(list, time.Now().UnixNano()%1_000_000_000*10+int64(i%10))
	}
	return list
}

// pair is a new server, or ensemble, of each kind.
type pair struct {
	ours, apache *side
	fleets       []*fleet.Fleet
	dir          string
	enforceQuota bool
}

func startPair(t *testing.T, apache *fleet.Program, members int, enforceQuota bool) (_ *pair, err error) {
	p := &pair{enforceQuota: enforceQuota}
	if p.dir, err = os.MkdirTemp("", "crosscheck-"); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			p.stop()
		}
	}()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if p.ours, err = p.start(ctx, "ours", members, nil); err != nil {
		return nil, err
	}
	p.apache, err = p.start(ctx, "apache", members, apache)
	return p, err
}

func (p *pair) start(ctx context.Context, name string, members int, kind *fleet.Program) (*side, error) {
	properties := map[string]string{
		"maxSessionTimeout": fmt.Sprint(longTimeout),
		// Otherwise each server would delete containers at its own time.
		"znode.container.checkIntervalMs": "3600000",
		"extendedTypesEnabled":            "true",
	}
	if p.enforceQuota {
		properties["enforceQuota"] = "true"
	}
	if kind != nil {
		properties["forceSync"] = "no"
		properties["snapCount"] = "500" // TestImport needs snapshots that were written between changes
	}
	options := coordinators(kind, members, properties)
	options.Dir, options.StartTimeout = filepath.Join(p.dir, name), time.Minute
	f, err := fleet.New(options)
	if err != nil {
		return nil, err
	}
	p.fleets = append(p.fleets, f)
	if err := f.Start(ctx); err != nil {
		return nil, err
	}
	return newSide(f.Members.Addrs())
}

// stop kills the servers: there is nothing in them to keep.
func (p *pair) stop() {
	for _, s := range []*side{p.ours, p.apache} {
		if s != nil {
			s.close()
		}
	}
	for _, f := range p.fleets {
		f.KillAll()
	}
	os.RemoveAll(p.dir)
}
