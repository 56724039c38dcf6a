package health

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"understudy/internal/streaming/cluster"
)

// found is the number of ticks from a failure to its verdict.
const found = 1 + ticksPerTimeout

func TestAnyMinorityIsFoundInHalfASecond(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	for _, brokers := range []int{3, 4, 5, 6, 7, 8, 9, 10, 12, 15, 30, 60} {
		for variant := range 4 {
			f := newFleet(t, brokers)
			ring := f.view.Ring(1)
			if variant/2 == 1 { // otherwise they are each other's witnesses
				random.Shuffle(len(ring), func(i, j int) { ring[i], ring[j] = ring[j], ring[i] })
			}
			var zone []cluster.BrokerID
			for _, b := range ring[:(brokers-1)/2] {
				zone, f.at(b.ID).frozen = append(zone, b.ID), variant%2 == 0 // otherwise they still reach the ensemble
			}
			slices.Sort(zone)
			f.cut, f.controller = around(zone...), zone[0]
			f.expect(found+1, zone...)
			if f.expect(found, zone...); slices.Contains(zone, f.controller) || len(f.view.Reports) > (2*WitnessesMax+1)*len(zone) {
				t.Fatalf("without %v, the controller is %d, and there are %d reports", zone, f.controller, len(f.view.Reports))
			}
		}
	}
}

func TestALargeClusterPingsLittle(t *testing.T) {
	f := newFleet(t, 60)
	f.pings = 0
	if f.run(longest); f.pings > 60*longest*(WitnessesMax+2) {
		t.Errorf("%d pings", f.pings)
	}
}

func TestHalvesDeposeNoBroker(t *testing.T) {
	f := newFleet(t, 8)
	f.cut = around(1, 2, 3, 4)
	for range longest {
		f.expect(1)
	}
}

// Kafka sits out such a stall. An excluded broker would close its clients' connections, and their retries be stored twice.
func TestAStallOfSharedStorageExcludesNoBroker(t *testing.T) {
	for _, stalled := range [][]cluster.BrokerID{{1, 2}, {1, 2, 3}} {
		f := newFleet(t, 3)
		for _, id := range stalled {
			f.at(id).disk = Disk{Directory: "/logs"}
		}
		for range longest {
			f.run(1)
			for _, id := range stalled {
				f.expectStanding(0, id, cluster.Trusted)
			}
		}
		if len(f.view.Reports) != len(stalled) || f.controller != 1 {
			t.Errorf("the disks of %v: %d reports, and the controller is %d", stalled, len(f.view.Reports), f.controller)
		}
	}
}

func TestFollowersAloneShowOnlyBrokenLinks(t *testing.T) {
	f := newFleet(t, 9)
	f.stalled = func(follower, leader cluster.BrokerID) bool { return leader == f.at(follower).peers[WitnessesMax].ID }
	if f.expect(2); f.view.Links.Len() != 9 || f.at(1).reconnects != 1 {
		t.Errorf("%d broken links, and %d new connections of a follower", f.view.Links.Len(), f.at(1).reconnects)
	}
	f.stalled = func(follower, leader cluster.BrokerID) bool {
		return leader == 1 && slices.IndexFunc(f.at(follower).peers, func(p *Peer) bool { return p.ID == 1 }) >= WitnessesMax
	}
	f.expect(settled)
}

func TestNoFailoverWithoutNewConnections(t *testing.T) {
	for _, fail := range []func(*fleet, bool){
		func(f *fleet, on bool) { f.at(2).frozen = on },
		func(f *fleet, on bool) {
			f.cut = map[bool]func(a, b cluster.BrokerID) bool{true: around(2), false: around()}[on]
		},
		func(f *fleet, on bool) { f.at(2).disk = map[bool]Disk{true: {Directory: "/logs"}}[on] },
	} {
		f := newFleet(t, 3)
		f.lockedOut = true
		fail(f, true)
		f.expect(minute)
		fail(f, false)
		if f.expect(settled); len(f.view.Reports)+len(f.at(1).status.Silent) > 0 {
			t.Errorf("the open connections were given up: %v", f.view.Reports)
		}
		fail(f, true)
		f.expect(longest)
		f.lockedOut = false
		f.expect(settled+1, 2)
	}
}

func TestLeadersKnowWhomTheControllerCannotTell(t *testing.T) {
	f := newFleet(t, 5)
	f.cut = pairs("12 21 13 31 45 54") // no controller would reach all
	if f.run(minute); f.controller != 2 || !slices.Equal(f.at(4).status.Untold, []cluster.BrokerID{1}) {
		t.Errorf("controller %d cannot tell %v, want 2 and [1]", f.controller, f.at(4).status.Untold)
	}
	f.cut = pairs("")
	if f.run(2); len(f.at(4).status.Untold) > 0 {
		t.Errorf("with whole links, it cannot tell %v", f.at(4).status.Untold)
	}
}

func TestTheBestLinkedBrokerIsTheController(t *testing.T) {
	for _, test := range []struct {
		brokers     int
		links       string
		soon, later cluster.BrokerID
	}{
		{3, "12 21", 3, 3}, {3, "12", 3, 3}, {3, "21", 1, 3}, {3, "23 32", 1, 1}, {2, "12 21", 1, 1},
		{5, "12 21 13 31 45 54", 2, 2}, // every broker has a broken link
	} {
		f := newFleet(t, test.brokers)
		f.cut = pairs(test.links)
		var got []cluster.BrokerID
		for _, ticks := range []int{settled, settled, minute} {
			f.run(ticks)
			got = append(got, f.controller)
		}
		told := &f.at(f.controller).told
		if !slices.Equal(got, []cluster.BrokerID{1, test.soon, test.later}) || told.Links.Len() != len(strings.Fields(test.links)) {
			t.Errorf("without %s: the controllers are %v, and the last knows %v", test.links, got, told.Links)
		}
		f.cut = pairs("")
		if f.run(2); told.Links.Len() > 0 {
			t.Errorf("it still knows %v", told.Links)
		}
	}
}

func TestALinkIsSuspectFromItsReportUntilFollowersHaveCaughtUp(t *testing.T) {
	f := newFleet(t, 3)
	told := &f.at(f.controller).told
	for i, step := range []struct {
		cut                    string
		ticks, broken, suspect int
	}{
		{"23", found, 0, 1}, {"", 2, 0, 0}, // it never settles
		{"23", longest, 1, 1}, {"", settled, 0, 1}, {"", longest, 0, 0},
	} {
		f.cut = pairs(step.cut)
		if f.run(step.ticks); told.Links.Len() != step.broken || told.RecentLinks.Len() != step.suspect {
			t.Errorf("after step %d: %+v", i, told)
		}
	}
}

func TestEachNewBrokenLinkDelaysTheOthersForAWhile(t *testing.T) {
	f := newFleet(t, 5)
	broken := ""
	for _, link := range []string{"23", "32", "45", "54", "25", "52", "34", "43"} {
		broken += " " + link
		f.cut = pairs(broken)
		f.run(settled - 2)
		if m := f.at(1); m.brokenFor < longest && m.links.Len() > 0 || m.brokenFor > longest+settled && m.links.Len() == 0 {
			t.Fatalf("after %d ticks, these have settled: %v", m.brokenFor, m.links)
		}
	}
	if m := f.at(1); m.brokenFor <= longest+settled {
		t.Errorf("links were broken for only %d ticks", m.brokenFor)
	}
}

// Witnesses report a silent broker one after the other. Before the verdict, their reports look like broken links, for which
// the controller could move a partition to a broker that is about to be found.
func TestTheFirstReportsOfASilenceMoveNothing(t *testing.T) {
	f := newFleet(t, 5)
	for _, cut := range []string{"15", "15 25", "15 25 35 45"} {
		f.cut = pairs(cut)
		for range ticksPerTimeout {
			f.run(1)
			if links := f.at(f.controller).told.Links; f.controller != 1 || links.Len() > 0 {
				t.Fatalf("without %s, the controller is %d, and acts on %v", cut, f.controller, links)
			}
		}
	}
	f.expect(found, 5)
}

func TestOnlyABrokerThatConnectsTakesOverForABrokenLink(t *testing.T) {
	f := newFleet(t, 3)
	f.cut = pairs("12")
	f.run(found)
	f.lockedOut = true
	if f.run(longest); f.controller != 1 {
		t.Errorf("broker %d has taken the role", f.controller)
	}
	f.expectStanding(0, 2, cluster.Doubtful) // the controller could replace it, and not say so
}

func TestUnresponsivePeersKeepNoBrokerFromTheControllersRole(t *testing.T) {
	f := newFleet(t, 4)
	f.cut = pairs("21 31 41 12 32 42")
	if f.expect(found+1, 1, 2); f.controller < 3 {
		t.Errorf("broker %d is the controller", f.controller)
	}
}

func TestAnUnresponsiveControllerLeavesTheElectionsToItsSuccessor(t *testing.T) {
	f := newFleet(t, 3)
	f.cut = around(1)
	if f.expect(found, 1); len(f.at(1).told.Verdict) > 0 || len(f.at(2).told.Verdict) == 0 {
		t.Error("the wrong controller is told")
	}
	if f.run(ticksPerTimeout); len(f.at(1).told.Verdict) == 0 {
		t.Error("it is not told at all")
	}
}

func TestAClosedPortOutlastsTheRestartOfTheWitnesses(t *testing.T) {
	f := newFleet(t, 3)
	f.cut = pairs("21 31")
	f.expect(settled, 1)
	f.stop(2)
	f.expect(longest, 1)
	f.stop(3)
	if f.expectStanding(2*longest, 1, cluster.Trusted); len(f.at(1).told.Verdict) > 0 {
		t.Error("it may not lead although it is alone")
	}
	f.start(2)
	if f.run(1); len(f.at(1).told.Verdict) == 0 {
		t.Error("it may lead before the new witness can report it")
	}
	f.expect(1, 1)
	f.cut = pairs("")
	f.expect(2)
	f.expectStanding(0, 1, cluster.Excluded) // until the controller has told it its roles
	f.expectStanding(ticksPerTimeout, 1, cluster.Trusted)
}

func TestAnExclusionLastsLongerWhileAWitnessReports(t *testing.T) {
	f := newFleet(t, 3)
	f.cut = pairs("13 23")
	f.expect(settled, 3)
	f.cut = pairs("23")
	f.expectStanding(longest-1, 3, cluster.Excluded)
	f.expectStanding(found, 3, cluster.Trusted)
}

func TestABrokerThatReachesNobodyAsksToBeReported(t *testing.T) {
	f := newFleet(t, 3)
	f.cut = pairs("12 13")
	f.expect(found + 1) // its peers may just have woken
	f.expect(settled, 1)
	f.expectStanding(0, 2, cluster.Trusted)
	f.cut = pairs("")
	f.expect(found)
}

func TestAVerdictOutlastsACutUntilTheBrokerHearsAPeer(t *testing.T) {
	f := newFleet(t, 3)
	f.cut = around(1)
	f.expect(longest, 1)
	f.cut = pairs("12 13")
	for range settled {
		f.expect(1, 1)
	}
}

func TestStandingWithoutTheEnsemble(t *testing.T) {
	for _, test := range []struct {
		brokers           int
		side              []cluster.BrokerID
		first, last       cluster.Standing
		supported, listed bool
	}{
		{1, nil, cluster.Doubtful, cluster.Doubtful, false, true},
		{2, []cluster.BrokerID{1}, cluster.Doubtful, cluster.Doubtful, false, false},
		{3, nil, cluster.Doubtful, cluster.Doubtful, true, true},
		{7, []cluster.BrokerID{1}, cluster.Isolated, cluster.Isolated, false, false},
		{5, []cluster.BrokerID{1, 4}, cluster.Doubtful, cluster.Isolated, false, false},
		{5, []cluster.BrokerID{1, 4, 5}, cluster.Doubtful, cluster.Doubtful, true, true},
	} {
		f := newFleet(t, test.brokers)
		f.cut, f.at(1).noEnsemble = around(test.side...), true
		f.expectStanding(found+1, 1, test.first)
		f.expectStanding(settled, 1, test.last)
		status := f.at(1).status
		if status.Supported != test.supported || f.now.Sub(status.ListedAt) <= interval != test.listed ||
			test.side != nil && len(status.Silent) != test.brokers-len(test.side) {
			t.Errorf("%+v: %+v", test, status)
		}
	}
}

func TestABrokerThatNoPeerReportsIsUnopposed(t *testing.T) {
	for name, frozen := range map[string]bool{"its peers are frozen": true, "it is cut off from them": false} {
		f := newFleet(t, 3)
		if f.at(2).frozen, f.at(3).frozen = frozen, frozen; !frozen {
			f.cut = around(1)
		}
		if f.run(longest); f.at(1).status.Unopposed {
			t.Errorf("%s: before a slow witness could report it", name)
		}
		if f.run(settled); f.at(1).status.Unopposed != frozen {
			t.Errorf("%s: %+v", name, f.at(1).status)
		}
	}
}

func TestPeersTellOfTheEndOfASession(t *testing.T) {
	f := newFleet(t, 3)
	f.at(1).noEnsemble, f.at(1).unregistered = true, true
	f.expectStanding(2, 1, cluster.Excluded)
}

func TestAnEnsembleThatStoresNoReportCountsAsLost(t *testing.T) {
	f := newFleet(t, 3)
	f.cut, f.at(1).blind = around(1), true
	f.expectStanding(found+settled-1, 1, cluster.Doubtful)
	f.expectStanding(1, 1, cluster.Isolated)
}

// One peer cannot replace it early, and closed connections would double records.
func TestABrokerThatLosesItsOnlyPeerKeepsItsClients(t *testing.T) {
	f := newFleet(t, 3)
	f.stop(3)
	f.run(1)
	f.cut, f.at(1).noEnsemble = around(1), true
	f.expectStanding(2*longest, 1, cluster.Doubtful)
}

func TestABrokerResignsIfItsCoordinatorHangsWithItsDisk(t *testing.T) {
	for peersDirectory, want := range map[string]cluster.Standing{"": cluster.Excluded, "/hangs, too": cluster.Doubtful} {
		f := newFleet(t, 3)
		f.at(1).blind, f.at(1).disk.Directory, f.at(2).disk.Directory = true, "/logs", peersDirectory
		f.expectStanding(2*settled, 1, want)
	}
}

func TestAHungDiskExcludesTheLastBrokerThatRuns(t *testing.T) {
	f := newFleet(t, 2)
	f.at(1).disk.Directory = "/logs"
	f.expect(settled, 1)
	f.stop(2)
	f.expectStanding(2*longest, 1, cluster.Excluded)
	if f.at(1).disk = (Disk{}); len(f.at(1).freedReadersAt) > 0 {
		t.Error("it has freed readers")
	}
	f.expectStanding(found, 1, cluster.Trusted)
}

func TestClientsAreFreedOnceAndNotEverywhereTogether(t *testing.T) {
	f := newFleet(t, 3)
	f.cut = around(2)
	f.expect(found, 2)
	after := func(ticks int) []time.Time { return []time.Time{f.now.Add(time.Duration(ticks) * interval)} }
	want := [][]time.Time{after(9), after(9), after(15), nil}
	f.run(minute)
	if got := [][]time.Time{f.at(1).freedReadersAt, f.at(2).freedClientsAt, f.at(3).freedReadersAt, f.at(2).freedReadersAt}; !reflect.DeepEqual(got, want) {
		t.Errorf("at %v, want %v", got, want)
	}
}

// The link of broker 1 has been flapping, so its limits are as high as they can be.
func TestTheReportOfAnotherWitnessShortensARaisedLimit(t *testing.T) {
	f := newFleet(t, 3)
	for _, p := range f.at(1).peers {
		p.peak = time.Hour
	}
	f.at(2).frozen = true
	f.expect(growthConfirmed * ticksPerTimeout)
	f.expect(1, 2)
}

func TestSlowHandshakes(t *testing.T) {
	f := newFleet(t, 2)
	p := f.at(1).peers[0]
	f.handshake = 2500 * time.Millisecond
	p.Failed(false)
	if f.run(settled); !p.silent {
		t.Error("a handshake hides a failure")
	}
	if f.run(3 * longest); p.silent {
		t.Fatal("the peer cannot return")
	}
	p.Failed(false)
	for range longest {
		if f.run(1); p.silent {
			t.Fatal("a handshake as long as the last one is a silence")
		}
	}
	f.cut = around(1)
	if f.run(found); !p.silent {
		t.Error("the handshakes have raised the limit for pings")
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

func TestASilentPeerCausesOneFlush(t *testing.T) {
	f := newFleet(t, 3)
	f.at(3).frozen = true
	if f.run(longest); f.at(1).flushes != 1 || f.at(2).flushes != 1 {
		t.Errorf("%d and %d flushes", f.at(1).flushes, f.at(2).flushes)
	}
}

func TestLateAnswersContestALeaderBeforeAnyReport(t *testing.T) {
	f := newFleet(t, 5)
	f.cut = pairs("23 32 24 42")
	for range longest {
		if f.run(1); f.at(2).status.Contested {
			break
		}
	}
	if status := f.at(2).status; !status.Contested || len(status.Silent) > 0 || f.at(3).status.Contested {
		t.Errorf("%+v, and at the other end %+v", status, f.at(3).status)
	}
}

func TestAnOutageDelaysNoReportOfFarWitnesses(t *testing.T) {
	for phase := range longest { // of the pings to far peers
		f := newFleet(t, 9)
		f.run(phase)
		f.at(3).frozen = true
		f.expect(settled+1, 3)
		f.at(3).frozen = false
		f.expect(longest)
		for _, n := range f.nodes {
			for _, p := range n.peers {
				if p.ID == 3 && p.limit() != floor {
					t.Fatalf("phase %d: broker %d would wait %v", phase, n.self, p.limit())
				}
			}
		}
	}
}

func TestAVerdictFromBeforeTheSessionDeposesNoController(t *testing.T) {
	f := newFleet(t, 3)
	f.at(2).frozen = true
	f.run(settled)
	n := f.at(3)
	local := Local{Epoch: n.registration.Epoch, Controller: 2, Connected: true}
	if d := n.Step(f.now, f.view, local, nil); len(d.Useless) != 1 {
		t.Fatalf("in its own session, it deposes %v", d.Useless)
	}
	local.Epoch += 100
	if d := n.Step(f.now, f.view, local, nil); len(d.Useless) > 0 {
		t.Errorf("in the next one, it deposes %v", d.Useless)
	}
}

// After a cut, each connection waits for its own retransmission, so the links return one by one.
func TestTheEndOfAShortOutageDeposesNoBroker(t *testing.T) {
	for _, last := range []string{"21 23 31 32", "21 31", "13 23 31 32"} {
		for _, ticks := range []int{ticksPerTimeout, ticksPerTimeout + 1, settled} {
			f := newFleet(t, 3)
			for _, phase := range []struct {
				cut   string
				ticks int
			}{{"12 13 21 23 31 32", ticks + 1}, {last, ticksPerTimeout - 1}, {"", settled}} {
				f.cut = pairs(phase.cut)
				for range phase.ticks {
					f.expect(1)
				}
			}
		}
	}
}

func TestABrokerThatStaysSilentAfterAnOutageIsFound(t *testing.T) {
	f := newFleet(t, 3)
	f.cut = pairs("12 13 21 23 31 32")
	f.expect(settled)
	f.cut = around(3)
	f.expect(ticksPerTimeout+2, 3)
	f.cut = pairs("12 13 21 23 31 32")
	f.expect(settled, 3) // a vote that was cast stays
}
