package witness

import (
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/peers"
)

const (
	floor    = 300 * time.Millisecond
	interval = floor / ticksPerTimeout
)

// line drives a detector as a peer does, with a clock of its own.
type line struct {
	detector
	now, answerAt time.Time
}

func newLine() *line {
	l := &line{detector: detector{floor: floor}, now: time.Unix(1, 0)}
	l.step(0)
	return l
}

// step lets one interval pass. A ping that it sends is answered after delay.
func (l *line) step(delay time.Duration) {
	if l.since.IsZero() {
		l.asked(l.now)
		l.answerAt = l.now.Add(delay)
	}
	if l.now = l.now.Add(interval); l.answerAt.Before(l.now) {
		l.answered(l.since, l.answerAt)
	}
	l.tick(interval, false)
}

func (l *line) untilSilent() (waited time.Duration) {
	for ; !l.silent; waited += interval {
		l.step(time.Hour)
	}
	return waited
}

func TestLimitFollowsTheLink(t *testing.T) {
	l := newLine()
	l.step(2 * time.Millisecond)
	if got := l.untilSilent(); got != floor {
		t.Errorf("on a fast link: silent after %v", got)
	}
	l.answered(l.since, l.now.Add(time.Minute))
	if got := l.untilSilent(); got != floor {
		t.Errorf("after an outage, which says nothing of the link: silent after %v", got)
	}
	l.answered(l.since, l.now.Add(100*time.Millisecond))
	if got := l.limit(); got != floor+2*400*time.Millisecond {
		t.Errorf("after a false alarm of 400 ms: limit %v", got)
	}
	for range 3 * time.Minute / interval {
		l.step(0)
	}
	if got := l.untilSilent(); got != floor {
		t.Errorf("three minutes later: silent after %v", got)
	}
}

func TestSlowWitnessDistrustsItself(t *testing.T) {
	l := newLine()
	l.asked(l.now)
	for i := range 100 {
		if l.tick(interval, i%ticksPerTimeout == 0); l.silent {
			t.Fatalf("silent at tick %d, although no three ticks in a row were on time", i)
		}
	}
}

// Each way takes 50 ms and loses 1 % of the packets. TCP repeats a packet after 300 ms, and doubles that.
func TestWitnessesOnLossyLinksNeverAgree(t *testing.T) {
	for seed := range uint64(20) {
		random := rand.New(rand.NewPCG(seed, 0))
		lines := []*line{newLine(), newLine()}
		for tick := range int(10 * time.Minute / interval) {
			for i, l := range lines {
				l.reportedByOther = lines[1-i].silent
				delay := 100 * time.Millisecond
				for repeat := 300 * time.Millisecond; random.IntN(50) == 0; repeat *= 2 {
					delay += repeat
				}
				l.step(delay)
			}
			if lines[0].silent && lines[1].silent {
				t.Fatalf("seed %d: both report at tick %d", seed, tick)
			}
		}
	}
}

func TestEveryBrokerHasItsWitnesses(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	for range 200 {
		v, ours := &view{}, 0
		for id := range 1 + random.IntN(30) {
			b := cluster.Broker{ID: cluster.BrokerID(id), Ours: random.IntN(4) > 0}
			if v.brokers = append(v.brokers, b); b.Ours {
				ours++
			}
		}
		witnesses := map[cluster.BrokerID]int{}
		for _, witness := range v.brokers {
			for _, b := range v.watchedBy(witness.ID) {
				if witness.Ours {
					witnesses[b.ID]++
				}
			}
		}
		for _, b := range v.brokers {
			others := ours
			if b.Ours {
				others--
			}
			if want := min(others, journal.WitnessesMax); witnesses[b.ID] != want {
				t.Fatalf("broker %d of %v has %d witnesses, want %d", b.ID, v.brokers, witnesses[b.ID], want)
			}
		}
	}
}

func TestStanding(t *testing.T) {
	for _, test := range []struct {
		name string
		evidence
		unresponsive, heeded bool
		want                 cluster.Standing
	}{
		{"one peer is silent", evidence{connected: true, peers: 2, silent: 1}, false, true, cluster.Trusted},
		{"the only peer is silent", evidence{connected: true, peers: 1, silent: 1}, false, true, cluster.Trusted},
		{"all peers are silent", evidence{connected: true, peers: 2, silent: 2}, false, true, cluster.Doubtful},
		{"the ensemble is down", evidence{peers: 2}, false, true, cluster.Doubtful},
		{"and all peers are silent", evidence{peers: 2, silent: 2}, false, true, cluster.Isolated},
		{"the peers know that the session has ended", evidence{peers: 2, unlisted: true}, false, true, cluster.Excluded},
		{"a verdict", evidence{connected: true, peers: 2}, true, true, cluster.Excluded},
		{"a verdict under Apache's controller", evidence{connected: true, peers: 2}, true, false, cluster.Doubtful},
	} {
		if got := test.standing(test.unresponsive, test.heeded); got != test.want {
			t.Errorf("%s: %v, want %v", test.name, got, test.want)
		}
	}
}

func TestControllerThatDoesNotReachAllIsReplaced(t *testing.T) {
	for _, test := range []struct {
		name      string
		reports   string // witness and broker
		brokenFor int
		want      string // the brokers that would take over from broker 1
	}{
		{"one link", "12 21", brokenAfter, "3"},
		{"too early to tell", "12 21", brokenAfter - 1, ""},
		{"one direction", "12", brokenAfter, "3"},
		{"the word of one witness", "21", 2 * brokenAfter, ""},
		{"it can call nobody", "12 13", 2 * brokenAfter, "23"},
		{"the other broker is unresponsive", "12 32 21 23", 2 * brokenAfter, ""},
		{"a link between the others", "23 32", 2 * brokenAfter, ""},
	} {
		v := &view{brokers: []cluster.Broker{{ID: 1, Epoch: 1, Ours: true}, {ID: 2, Epoch: 2, Ours: true}, {ID: 3, Epoch: 3, Ours: true}}}
		for pair := range strings.FieldsSeq(test.reports) {
			witness, broker := cluster.BrokerID(pair[0]-'0'), cluster.BrokerID(pair[1]-'0')
			v.reports = append(v.reports, journal.Silence{Witness: witness, Broker: broker, BrokerEpoch: cluster.BrokerEpoch(broker)})
		}
		v.verdict = journal.Judge(v.brokers, v.reports)
		got := ""
		for _, id := range "123" {
			if slices.Contains(v.worseControllers(cluster.BrokerID(id-'0'), test.brokenFor), 1) {
				got += string(id)
			}
		}
		if got != test.want {
			t.Errorf("%s: %q, want %q", test.name, got, test.want)
		}
	}
}

func TestABrokerWhosePortMayBeClosedDoesNotTakeOver(t *testing.T) {
	v := &view{brokers: []cluster.Broker{{ID: 1, Epoch: 1, Ours: true}, {ID: 2, Epoch: 2, Ours: true}, {ID: 3, Epoch: 3}}}
	v.reports = []journal.Silence{{Witness: 1, Broker: 2, BrokerEpoch: 2}}
	if worse := v.worseControllers(2, 2*brokenAfter); worse != nil {
		t.Errorf("it takes over from %v", worse)
	}
	v.reports = append(v.reports, journal.Silence{Witness: 1, Broker: 3, BrokerEpoch: 3})
	if !slices.Contains(v.worseControllers(2, 2*brokenAfter), 1) {
		t.Error("it does not take over from a controller that reaches no broker")
	}
}

func TestReadersAreFreedOnceAndOnlyAfterALongSilence(t *testing.T) {
	freed, own := 0, 0
	w := New(Config{Self: 1, FreeReaders: func() { freed++ }, FreeClients: func() { own++ }})
	lasts := func(ticks int, verdict ...journal.UnresponsiveBroker) {
		w.seen = &view{verdict: verdict}
		for range ticks {
			w.checkSilences()
		}
	}
	silent := journal.UnresponsiveBroker{Broker: 2, Epoch: 20, Witnesses: []cluster.BrokerID{1, 3}}
	for range 3 {
		lasts(brokenAfter-1, silent)
		lasts(1)
	}
	lasts(100, journal.UnresponsiveBroker{Broker: 3, Epoch: 30, Directory: "/logs"})
	if freed != 0 {
		t.Errorf("freed %d times after short silences, and for a broker that closes its own connections", freed)
	}
	if lasts(100, silent); freed != 1 {
		t.Errorf("freed %d times in one long silence", freed)
	}
	if lasts(100, journal.UnresponsiveBroker{Broker: 1, Epoch: 10, Directory: "/logs"}); freed != 1 || own != 1 {
		t.Errorf("while its own disk hung, it freed readers %d times, and all clients %d times", freed-1, own)
	}
	lasts(100, journal.UnresponsiveBroker{Broker: 1, Epoch: 11, Directory: "/logs", Full: true})
	if lasts(100, journal.UnresponsiveBroker{Broker: 1, Epoch: 12, Witnesses: []cluster.BrokerID{2, 3}}); own != 2 {
		t.Errorf("with a full disk, and while others did not hear it, it freed all clients %d times", own-1)
	}
}

func TestSurvivorsDoNotFreeReadersTogether(t *testing.T) {
	for _, survivors := range [][]cluster.BrokerID{{1, 2}, {1, 3}, {2, 3}} {
		victim := 6 - survivors[0] - survivors[1]
		seen := &view{
			brokers: []cluster.Broker{{ID: 1, Epoch: 1}, {ID: 2, Epoch: 2}, {ID: 3, Epoch: 3}},
			verdict: journal.Verdict{{Broker: victim, Epoch: cluster.BrokerEpoch(victim), Witnesses: survivors}},
		}
		var freedAt []int
		for _, self := range survivors {
			tick := 1
			w := New(Config{Self: self, FreeReaders: func() { freedAt = append(freedAt, tick) }})
			for w.seen = seen; tick < 100; tick++ {
				w.checkSilences()
			}
		}
		if !slices.Equal(freedAt, []int{9, 15}) {
			t.Errorf("brokers %v free their readers at the ticks %v", survivors, freedAt)
		}
	}
}

// answering is a connection to another broker.
type answering struct {
	peers.Connection
	witness Witness
}

func (a *answering) Start(_ kmsg.Request, done func(kmsg.Response, error)) {
	done(a.witness.Pong(kmsg.NewPtrApiVersionsResponse()), nil)
}

func (*answering) Close() {}

// connectedWitness has a session, and a disk that works.
func connectedWitness(t *testing.T) *Witness {
	w := New(Config{
		Controller: func() cluster.BrokerID { return 1 }, OnStanding: func(cluster.Standing, time.Duration, []cluster.BrokerID) {},
		Network: newFirewall(), Self: 1, Timeout: time.Second, Runner: background.New(), Logger: slog.New(slog.DiscardHandler),
		Epoch: func() cluster.BrokerEpoch { return 10 }, Connected: func() bool { return true }, Reconnect: func(cluster.Endpoint) {},
		Stalled: func(cluster.BrokerID) bool { return false }, LongestWrite: func() (string, int) { return "", 0 },
		TakeLongestSync: func() time.Duration { return 0 }, DeviceWork: func(string) vfs.DeviceWork { return vfs.DeviceWork{} },
		OnListed: func(time.Time) {}, Unconnected: func(cluster.BrokerEpoch) bool { return false },
		Lacks: func(cluster.BrokerID) bool { return false }, Controls: func() bool { return false },
	})
	t.Cleanup(w.Stop)
	return w
}

func TestAnExclusionOutlastsTheRestartOfOtherBrokers(t *testing.T) {
	alone, two := []cluster.Broker{{ID: 1, Epoch: 10, Ours: true}}, []cluster.Broker{{ID: 1, Epoch: 10, Ours: true}, {ID: 2, Epoch: 20, Ours: true}}
	three := append(slices.Clone(two), cluster.Broker{ID: 3, Epoch: 30, Ours: true})
	report := []journal.Silence{{Witness: 2, Broker: 1, BrokerEpoch: 10}}
	for name, test := range map[string]struct {
		view
		hung, answered, confirms bool
		before, want             cluster.Standing
	}{
		"still cut off":               {view{brokers: two, reports: report}, false, false, false, cluster.Excluded, cluster.Excluded},
		"its port is still closed":    {view{brokers: two, reports: report}, false, true, true, cluster.Excluded, cluster.Excluded},
		"one of two peers hears it":   {view{brokers: three, reports: report}, false, true, false, cluster.Excluded, cluster.Trusted},
		"no report is left":           {view{brokers: two}, false, false, false, cluster.Excluded, cluster.Trusted},
		"one witness alone":           {view{brokers: two, reports: report}, false, false, false, cluster.Trusted, cluster.Trusted},
		"the disk still hangs":        {view{brokers: alone}, true, false, false, cluster.Excluded, cluster.Excluded},
		"the disk answers":            {view{brokers: alone}, false, false, false, cluster.Excluded, cluster.Trusted},
		"the disk of a single broker": {view{brokers: alone}, true, false, false, cluster.Trusted, cluster.Trusted},
	} {
		w := connectedWitness(t)
		w.seen, w.disk.hung, w.standing = &test.view, test.hung, test.before
		if test.confirms {
			w.unreached.found = &journal.UnresponsiveBroker{}
		}
		w.evidence = evidence{connected: true, answered: test.answered}
		if w.conclude(t.Context()); w.standing != test.want {
			t.Errorf("%s: %v, want %v", name, w.standing, test.want)
		}
	}
}

func TestABrokerConfirmsItsVerdictUntilAPingReachesIt(t *testing.T) {
	confirmsAfter := func(w *Witness, ticks int) bool {
		for range ticks {
			w.tick(t.Context(), time.Now(), false)
		}
		return journal.Confirmed(*w.wanted.Load(), 1)
	}
	if confirmsAfter(watching(t, 3, "21"), ticksPerTimeout) {
		t.Error("it confirms the word of one witness")
	}
	if confirmsAfter(watching(t, 3, "11"), ticksPerTimeout) {
		t.Error("it confirms a report of its disk")
	}
	w := watching(t, 3, "21 31")
	if confirmsAfter(w, ticksPerTimeout-1) || !confirmsAfter(w, 1) {
		t.Error("it does not confirm after one timeout without a ping")
	}
	if w.seen = (&view{brokers: w.seen.brokers[:1]}); !confirmsAfter(w, 1) {
		t.Error("it forgets the verdict when its witnesses stop")
	}
	if w.Pong(kmsg.NewPtrApiVersionsResponse()); confirmsAfter(w, 1) || confirmsAfter(w, 2*ticksPerTimeout) {
		t.Error("it still confirms after a ping")
	}
}

func TestABrokerThatConfirmsIsUnresponsiveForItsOwnController(t *testing.T) {
	w, now := watching(t, 3, "21 31"), time.Now()
	var told journal.Verdict
	w.config.OnVerdict = func(verdict journal.Verdict) { told = verdict }
	namedAfter := func(ticks int) bool {
		for range ticks {
			now = now.Add(w.interval)
			w.tick(t.Context(), now, false)
			w.tellVerdict(now)
		}
		w.tellVerdict(now)
		return told.Of(1) != nil
	}
	if !namedAfter(2 * ticksPerTimeout) {
		t.Fatal("there is no verdict")
	}
	brokers, others := w.seen.brokers, w.peers
	if w.seen, w.peers = (&view{brokers: brokers[:1]}), nil; namedAfter(2 * unreportedMax) {
		t.Error("it may not lead although it is alone")
	}
	if w.seen, w.peers = (&view{brokers: brokers}), others; !namedAfter(0) {
		t.Error("it may lead before the brokers that have returned can report it")
	}
	if namedAfter(unreportedMax) {
		t.Error("it waits for ever for brokers that send no pings")
	}
}

func TestANewWitnessBelievesAConfirmation(t *testing.T) {
	w := watching(t, 2, "")
	w.seen.reports = []journal.Silence{journal.Confirmation(2, 2)}
	for _, heard := range []bool{false, true} {
		w.peers[0].mu.heard, w.peers[0].mu.busy = heard, true
		if w.tick(t.Context(), time.Now(), false); (len(*w.wanted.Load()) == 0) != heard {
			t.Errorf("it has heard the broker: %v; reports %v", heard, *w.wanted.Load())
		}
	}
}

func TestBrokerThatWasCutOffReturnsWhenItHearsAPeer(t *testing.T) {
	w := connectedWitness(t)
	w.seen = &view{verdict: journal.Verdict{{Broker: 1, Epoch: 10, Witnesses: []cluster.BrokerID{2, 3}}}}
	for silent, want := range []bool{false, false, true} {
		w.evidence = evidence{connected: true, peers: 2, silent: silent}
		w.conclude(t.Context())
		if asks := w.Pong(kmsg.NewPtrApiVersionsResponse()).ErrorCode != 0; asks != want {
			t.Errorf("with %d silent peers, it asks to be reported: %v", silent, asks)
		}
	}
}

// A firewall can let connections in, and none out.
func TestBrokerThatIsReachedAndReachesNobodySaysSo(t *testing.T) {
	w := connectedWitness(t)
	for id := range cluster.BrokerID(2) {
		p := &peer{w: w, broker: cluster.Broker{ID: 2 + id}}
		p.mu.busy, p.mu.silent, p.mu.since = true, true, time.Now()
		w.peers = append(w.peers, p)
	}
	tick := func() { w.tick(t.Context(), time.Now(), false); w.conclude(t.Context()) }
	says := func() bool { return w.Pong(kmsg.NewPtrApiVersionsResponse()).ErrorCode != 0 }
	for range 100 { // the others may be frozen
		tick()
	}
	for range ticksPerTimeout {
		if says() {
			t.Fatal("it has not waited for the answers of peers that wake")
		}
		tick()
	}
	if !says() {
		t.Fatal("it does not say so")
	}
	w.peers[0].mu.answered(time.Now(), time.Now())
	if tick(); says() {
		t.Error("it says so although it hears a peer")
	}
}

func TestIsolatedBrokerIsReportedAndStillCountsAsHeard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := connectedWitness(t)
		other, p := &answering{}, &peer{w: w, broker: cluster.Broker{ID: 2, Epoch: 20}}
		p.mu.connection, p.mu.floor, w.peers = other, time.Second, []*peer{p}
		for _, isolated := range []bool{false, true, false} {
			other.witness.isolated.Store(isolated)
			for range 3 {
				w.tick(t.Context(), time.Now(), false)
				synctest.Wait()
			}
			if reports := *w.wanted.Load(); len(reports) > 0 != isolated || w.evidence.silent > 0 {
				t.Errorf("isolated: %v; reports %v, with %d silent", isolated, reports, w.evidence.silent)
			}
		}
	})
}

// watching returns the witness of broker 1, which has judged the reports (witness and broker). The silent brokers do not
// answer it, and all others do.
func watching(t *testing.T, brokers cluster.BrokerID, reports string, silent ...cluster.BrokerID) *Witness {
	w, v := connectedWitness(t), &view{}
	w.config.Epoch, w.config.FreeReaders = func() cluster.BrokerEpoch { return 1 }, func() {}
	for id := cluster.BrokerID(1); id <= brokers; id++ {
		v.brokers = append(v.brokers, cluster.Broker{ID: id, Epoch: cluster.BrokerEpoch(id), Ours: true})
	}
	for pair := range strings.FieldsSeq(reports) {
		witness, broker := cluster.BrokerID(pair[0]-'0'), cluster.BrokerID(pair[1]-'0')
		v.reports = append(v.reports, journal.Silence{Witness: witness, Broker: broker, BrokerEpoch: cluster.BrokerEpoch(broker)})
	}
	w.seen, v.verdict = v, journal.Judge(v.brokers, v.reports)
	for _, b := range v.watchedBy(1) {
		p := &peer{w: w, broker: b}
		p.mu.floor, p.mu.heard, p.mu.connection = time.Second, true, &answering{}
		if slices.Contains(silent, b.ID) {
			p.mu.busy, p.mu.silent, p.mu.since, p.mu.connection = true, true, time.Now(), nil
		}
		w.peers = append(w.peers, p)
	}
	return w
}

func TestUnresponsivePeersKeepNoBrokerFromTheControllersRole(t *testing.T) {
	for _, test := range []struct {
		name    string
		brokers cluster.BrokerID
		reports string
		silent  []cluster.BrokerID
		want    bool
	}{
		{"two of four", 4, "12 32 42 14 24 34", []cluster.BrokerID{2, 4}, true},
		{"this broker does not hear the fourth either", 4, "12 32 42 14 24 34", []cluster.BrokerID{2, 3, 4}, false},
		{"it does not hear most of the responsive ones", 5, "12 32 42", []cluster.BrokerID{2, 3, 4}, false},
		{"it is unresponsive itself", 4, "12 32 42 21 31 41", []cluster.BrokerID{2}, false},
	} {
		w, replaces := watching(t, test.brokers, test.reports, test.silent...), false
		w.config.ReplaceController = func(epoch cluster.BrokerEpoch, _ bool) { replaces = replaces || epoch == 2 }
		w.tick(t.Context(), time.Now(), false)
		if w.conclude(t.Context()); replaces != test.want {
			t.Errorf("%s: it replaces broker 2: %v", test.name, replaces)
		}
	}
}

func TestBrokerOfARackThatIsCutOffIsIsolated(t *testing.T) {
	for _, test := range []struct {
		name        string
		connected   bool
		silent      []cluster.BrokerID
		first, last cluster.Standing
	}{
		{"it hears one of four peers", false, []cluster.BrokerID{2, 3, 5}, cluster.Doubtful, cluster.Isolated},
		{"it has the ensemble", true, []cluster.BrokerID{2, 3, 5}, cluster.Doubtful, cluster.Doubtful},
		{"it hears half of its peers", false, []cluster.BrokerID{2, 3}, cluster.Doubtful, cluster.Doubtful},
	} {
		w := watching(t, 5, "", test.silent...)
		w.config.Connected = func() bool { return test.connected }
		var standings []cluster.Standing
		var silent []cluster.BrokerID
		w.config.OnStanding = func(standing cluster.Standing, _ time.Duration, ids []cluster.BrokerID) {
			standings, silent = append(standings, standing), slices.Sorted(slices.Values(ids))
		}
		for range cutOffAfter {
			w.tick(t.Context(), time.Now(), false)
			w.conclude(t.Context())
		}
		if standings[cutOffAfter-2] != test.first || standings[cutOffAfter-1] != test.last || !slices.Equal(silent, test.silent) {
			t.Errorf("%s: %v, cut off from %v", test.name, standings, silent)
		}
		if w.Pong(&kmsg.ApiVersionsResponse{}).ErrorCode != 0 {
			t.Errorf("%s: it asks to be reported", test.name)
		}
	}
}

func TestWithoutEnsembleTheOldestAnswerOfAPeerCounts(t *testing.T) {
	for name, c := range map[string]struct {
		brokers   cluster.BrokerID
		silent    []cluster.BrokerID
		connected bool
		unlisted  bool
		wantAge   time.Duration // -1: OnListed is not called
	}{
		"all answer":            {brokers: 3, wantAge: 3 * time.Second},
		"one of two is silent":  {brokers: 3, silent: []cluster.BrokerID{3}, wantAge: 2 * time.Second},
		"there are no peers":    {brokers: 1},
		"all are silent":        {brokers: 3, silent: []cluster.BrokerID{2, 3}, wantAge: -1},
		"the only is silent":    {brokers: 2, silent: []cluster.BrokerID{2}, wantAge: -1},
		"the ensemble is there": {brokers: 3, connected: true, wantAge: -1},
		"its session has ended": {brokers: 3, unlisted: true, wantAge: -1},
	} {
		w, now, age := watching(t, c.brokers, "", c.silent...), time.Now(), time.Duration(-1)
		w.config.Connected = func() bool { return c.connected }
		w.config.OnListed = func(asked time.Time) { age = now.Sub(asked) }
		for _, p := range w.peers {
			p.mu.listedAt, p.mu.unlisted = now.Add(-time.Duration(p.broker.ID)*time.Second), c.unlisted
		}
		w.tick(t.Context(), now, false)
		if w.conclude(t.Context()); age != c.wantAge {
			t.Errorf("%s: the answers are %v old", name, age)
		}
	}
}

func TestBrokerThatHearsNoPeerIsCutOffFromAll(t *testing.T) {
	others := []cluster.BrokerID{2, 3, 4, 5, 6, 7}
	w := watching(t, 7, "", others...)
	w.config.Connected = func() bool { return false }
	w.config.OnStanding = func(standing cluster.Standing, _ time.Duration, silent []cluster.BrokerID) {
		if standing != cluster.Isolated || !slices.Equal(silent, others) {
			t.Errorf("%v, cut off from %v", standing, silent)
		}
	}
	w.tick(t.Context(), time.Now(), false)
	w.conclude(t.Context())
}

// The link of this witness has been flapping, so its limits are as high as they can be.
func TestReportOfAnotherWitnessShortensARaisedLimit(t *testing.T) {
	for _, test := range []struct {
		name, reports string
		brokenFor     int
		latestDelay   time.Duration
		want          int // the limit, in timeouts
	}{
		{"no report", "", 0, 0, growthMax},
		{"a report", "32", 0, 0, growthConfirmed},
		{"the link is still slow", "32", 0, time.Second, growthConfirmed + 2},
		{"a report of another broker", "23", 0, 0, growthMax},
		{"an old report", "32", 2 * brokenAfter, 0, growthMax},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := watching(t, 3, test.reports, 2)
			w.brokenFor, w.config.OnBrokenLinks = test.brokenFor, func([]journal.Silence) {}
			p := w.peers[slices.IndexFunc(w.peers, func(p *peer) bool { return p.broker.ID == 2 })]
			p.mu.silent, p.mu.peak, p.mu.delay = false, time.Hour, test.latestDelay
			ticks := 0
			for ; len(*w.wanted.Load()) == 0; ticks++ {
				w.tick(t.Context(), time.Now(), false)
				synctest.Wait()
			}
			if ticks != test.want*ticksPerTimeout {
				t.Errorf("%s: reported after %d ticks, want %d", test.name, ticks, test.want*ticksPerTimeout)
			}
		})
	}
}

func TestEnsembleThatStoresNoReportCountsAsLost(t *testing.T) {
	for stored, want := range map[string]cluster.Standing{"": cluster.Isolated, "12 13": cluster.Doubtful} {
		w := watching(t, 3, stored, 2, 3)
		w.config.OnBrokenLinks = func([]journal.Silence) {}
		for tick := range cutOffAfter + 1 {
			if w.standing > cluster.Doubtful {
				t.Errorf("stored %q: %v after %d ticks", stored, w.standing, tick)
			}
			w.tick(t.Context(), time.Now(), false)
			w.conclude(t.Context())
		}
		if w.standing != want {
			t.Errorf("stored %q: %v, want %v", stored, w.standing, want)
		}
	}
}

// One broker returns just when another is cut off, which never sees the new registration.
func TestBrokerThatLosesItsLastPeerIsIsolated(t *testing.T) {
	for brokers, want := range map[cluster.BrokerID]cluster.Standing{2: cluster.Doubtful, 3: cluster.Isolated} {
		w := watching(t, brokers, "", 2)
		w.tick(t.Context(), time.Now(), false)
		w.follow(t.Context(), &view{brokers: w.seen.brokers[:2]})
		w.config.Connected = func() bool { return false }
		w.tick(t.Context(), time.Now(), false)
		if w.conclude(t.Context()); w.standing != want {
			t.Errorf("one of %d brokers: %v, want %v", brokers, w.standing, want)
		}
	}
}

func TestUnresponsiveControllerLeavesTheElectionsToItsSuccessor(t *testing.T) {
	for reports, wait := range map[string]time.Duration{"21 31": time.Second, "12 32": 0} {
		w, told, now := watching(t, 3, reports), 0, time.Now()
		w.config.OnVerdict = func(journal.Verdict) { told++ }
		for after := time.Duration(0); after < 2*time.Second; after += w.interval {
			if w.tellVerdict(now.Add(after)); told > 1 || told == 1 != (after >= wait) {
				t.Fatalf("reports %q: told %d times after %v", reports, told, after)
			}
		}
	}
}

func TestDiskThatStallsAgainAndAgainIsReportedOnce(t *testing.T) {
	w, now, stuck := connectedWitness(t), time.Now(), 0
	w.config.LongestWrite = func() (string, int) { return "/data", stuck }
	var reports []journal.Silence
	// stall returns after how many ticks the disk was reported, or 0.
	stall := func(ticks int) (reportedAt int) {
		for tick := 1; tick <= ticks+1; tick++ {
			now, stuck = now.Add(w.interval), tick%(ticks+1)
			if reports = w.checkDisks(now, reports); len(reports) > 0 && reportedAt == 0 {
				reportedAt = tick
			}
		}
		return reportedAt
	}
	got := []int{stall(2 * slowHungAfter), stall(2 * hungAfter), stall(2 * hungAfter), stall(2 * slowHungAfter)}
	for range slowDiskTicks {
		stall(0)
	}
	if got = append(got, stall(2*hungAfter)); !slices.Equal(got, []int{hungAfter, hungAfter, 0, slowHungAfter, hungAfter}) {
		t.Errorf("reported after %v ticks", got)
	}
	for earlier, want := range map[int]int{slowAfter - 1: hungAfter, slowAfter: 0} {
		w.disk.slowFor = 0
		if first, second := stall(earlier), stall(2*hungAfter); first != 0 || second != want {
			t.Errorf("a write of %d ticks is reported after %d, and a long one then after %d", earlier, first, second)
		}
		w.disk.slowFor, w.config.TakeLongestSync = 0, func() time.Duration { return time.Duration(earlier) * w.interval }
		if got := stall(2 * hungAfter); got != want {
			t.Errorf("with fsyncs of %d ticks, a long write is reported after %d", earlier, got)
		}
		w.config.TakeLongestSync = func() time.Duration { return 0 }
	}
}

func TestAWriteMayWaitWhileItsDeviceWorks(t *testing.T) {
	for name, c := range map[string]struct {
		eachTick    vfs.DeviceWork
		until, want int
	}{
		"overloaded":             {vfs.DeviceWork{Bytes: 10 << 20, Busy: interval}, 1000, workingHungAfter},
		"overloaded, then hangs": {vfs.DeviceWork{Bytes: 10 << 20, Busy: interval}, 20, 20 + hungAfter/2},
		"frozen after a flush":   {vfs.DeviceWork{Bytes: 10 << 20, Busy: interval}, 3, hungAfter},
		"failing":                {vfs.DeviceWork{Bytes: 4096, Busy: interval}, 1000, hungAfter},
		"serves others easily":   {vfs.DeviceWork{Bytes: 10 << 20, Busy: interval / 10}, 1000, hungAfter},
	} {
		w, stuck := connectedWitness(t), 0
		w.interval = interval
		w.config.LongestWrite = func() (string, int) { return "/data", stuck }
		w.config.DeviceWork = func(string) vfs.DeviceWork {
			ticks := int64(1000 + min(stuck, c.until))
			return vfs.DeviceWork{Bytes: ticks * c.eachTick.Bytes, Busy: time.Duration(ticks) * c.eachTick.Busy}
		}
		for hung := false; !hung && stuck < 1000; {
			stuck++
			_, hung = w.hungDirectory()
		}
		if stuck != c.want {
			t.Errorf("%s: reported after %d ticks, want %d", name, stuck, c.want)
		}
		stuck, w.config.TakeLongestSync = stuck+1, func() time.Duration { return slowAfter * interval }
		if _, hung := w.hungDirectory(); !hung {
			t.Errorf("%s: a slow fsync on another disk ends the report", name)
		}
	}
}

func TestASlowDiskGetsMoreTimeOnlyWhileItIsInUse(t *testing.T) {
	for busyUntil, want := range map[int]int{1: 1 + hungAfter, 5: 5 + hungAfter, 1000: slowHungAfter} {
		w, stuck := connectedWitness(t), 0
		w.interval, w.disk.slowFor = interval, slowDiskTicks
		w.config.LongestWrite = func() (string, int) { return "/data", stuck }
		w.config.DeviceWork = func(string) vfs.DeviceWork {
			return vfs.DeviceWork{Bytes: 1 << 30, Busy: time.Duration(min(stuck, busyUntil)) * interval}
		}
		for hung := false; !hung && stuck < 1000; {
			stuck++
			_, hung = w.hungDirectory()
		}
		if stuck != want {
			t.Errorf("busy for %d ticks: reported after %d, want %d", busyUntil, stuck, want)
		}
	}
}

func TestAnOverloadedDeviceMayPause(t *testing.T) {
	w, stuck, work := connectedWitness(t), 0, vfs.DeviceWork{Bytes: 1}
	w.interval = interval
	w.config.LongestWrite = func() (string, int) { return "/data", stuck }
	w.config.DeviceWork = func(string) vfs.DeviceWork { return work }
	reportedAfter := func(writing int) int { // the device stays busy
		for stuck = 0; ; stuck++ {
			if work.Busy += interval; stuck <= writing {
				work.Bytes += 10 << 20
			}
			if _, hung := w.hungDirectory(); hung {
				return stuck
			}
		}
	}
	got := []int{reportedAfter(20), reportedAfter(0)}
	stuck = 0
	for range slowDiskTicks {
		w.hungDirectory()
	}
	if got = append(got, reportedAfter(0)); !slices.Equal(got, []int{20 + pauseMax + hungAfter/2, pauseMax + hungAfter/2, hungAfter}) {
		t.Errorf("reported after %v ticks", got)
	}
}

func TestANewWitnessSoonConfirmsAReport(t *testing.T) {
	l := &line{detector: detector{floor: floor, reportedByOther: true}, now: time.Unix(1, 0)}
	if waited := l.untilSilent(); waited != growthConfirmed*floor {
		t.Errorf("after %v", waited)
	}
}

func TestFollowerReportsALeaderThatItDoesNotWatch(t *testing.T) {
	w := watching(t, 9, "")
	w.config.Stalled = func(id cluster.BrokerID) bool { return id != 1 }
	w.tick(t.Context(), time.Now(), false)
	reports := *w.wanted.Load()
	for _, report := range reports {
		if watched := slices.ContainsFunc(w.peers, func(p *peer) bool { return p.broker.ID == report.Broker }); watched == report.Follower {
			t.Errorf("broker %d is watched: %v, and the report is %+v", report.Broker, watched, report)
		}
	}
	if len(reports) != 8 {
		t.Errorf("%d reports of 8 leaders", len(reports))
	}
	var ofFollowers []journal.Silence
	for id := cluster.BrokerID(2); id <= 9; id++ {
		ofFollowers = append(ofFollowers, journal.Silence{Witness: id, Broker: 1, BrokerEpoch: 1, Follower: true})
	}
	if verdict := journal.Judge(w.seen.brokers, ofFollowers); len(verdict) > 0 {
		t.Errorf("followers alone make the verdict %+v", verdict)
	}
}

func TestControllerLearnsOfTheEndOfABrokenLink(t *testing.T) {
	w := watching(t, 3, "23")
	var told []int
	w.config.OnBrokenLinks = func(links []journal.Silence) { told = append(told, len(links)) }
	for tick := range 4 * brokenAfter {
		if tick == 2*brokenAfter {
			w.seen.reports = nil
		}
		w.tick(t.Context(), time.Now(), false)
	}
	if want := []int{1, 1, 0}; !slices.Equal(told, want) {
		t.Errorf("it is told of %v links, want %v", told, want)
	}
}

// The fetcher's connection was open during the cut, so TCP may wait for minutes before it sends again.
func TestStalledFetcherReconnectsWhenPingsAreAnsweredAgain(t *testing.T) {
	w := watching(t, 3, "", 2)
	reconnects := 0
	w.config.Stalled = func(id cluster.BrokerID) bool { return id == 2 }
	w.config.Reconnect = func(cluster.Endpoint) { reconnects++ }
	w.tick(t.Context(), time.Now(), false)
	p := w.peers[slices.IndexFunc(w.peers, func(p *peer) bool { return p.broker.ID == 2 })]
	p.mu.answered(time.Now(), time.Now())
	p.mu.busy, p.mu.connection = false, &answering{}
	for range 3 {
		w.tick(t.Context(), time.Now(), false)
	}
	if reconnects != 1 {
		t.Errorf("%d reconnects, want 1", reconnects)
	}
}

// Until the controller's requests arrive, it would answer as the coordinator that it was before.
func TestExclusionOutlastsTheVerdict(t *testing.T) {
	for reportsLeft, want := range []int{returnAfter, returnAfterMax} {
		w := watching(t, 3, "21 31")
		w.config.OnBrokenLinks, w.config.ReplaceController = func([]journal.Silence) {}, func(cluster.BrokerEpoch, bool) {}
		w.conclude(t.Context())
		w.seen = &view{brokers: w.seen.brokers, reports: w.seen.reports[:reportsLeft]}
		ticks := 0
		for w.conclude(t.Context()); w.standing == cluster.Excluded && ticks < 100; ticks++ {
			w.tick(t.Context(), time.Now(), false)
			w.conclude(t.Context())
		}
		if ticks != want {
			t.Errorf("with %d reports left, it stays excluded for %d ticks, want %d", reportsLeft, ticks, want)
		}
	}
}

func TestABrokerResignsIfItsCoordinatorHangsWithItsDisk(t *testing.T) {
	for hungPeers, want := range []cluster.Standing{cluster.Excluded, cluster.Trusted} {
		w, writeFor := watching(t, 3, ""), 0
		w.config.LongestWrite = func() (string, int) { writeFor++; return "/logs", writeFor }
		w.peers[0].mu.connection.(*answering).witness.diskHung.Store(hungPeers > 0)
		var standings []cluster.Standing
		for range hungAfter + cutOffAfter {
			w.tick(t.Context(), time.Now(), false)
			w.conclude(t.Context())
			standings = append(standings, w.standing)
		}
		if standings[len(standings)-2] != cluster.Trusted || w.standing != want {
			t.Errorf("with %d peers whose disks hang, too: %v", hungPeers, standings)
		}
	}
}

func TestAnExcludedBrokerReturnsBeforeItTakesOver(t *testing.T) {
	w, takes := watching(t, 3, "12 32", 2), false
	w.returning, w.config.ReplaceController = returnAfter, func(cluster.BrokerEpoch, bool) { takes = true }
	for tick := 1; tick <= returnAfter; tick++ {
		w.tick(t.Context(), time.Now(), false)
		if w.conclude(t.Context()); takes != (tick == returnAfter) {
			t.Errorf("at tick %d, as %v: it takes over: %v", tick, w.standing, takes)
		}
	}
}
