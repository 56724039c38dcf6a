package docs

import (
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// guaranteeChecks has the checks of each failure in guarantees.md: tests, and invariants of the simulator.
var guaranteeChecks = map[string][]string{
	"a broker stops or is killed":                      {"committed-lost", "writes-pause", "TestEveryShortStory"},
	"a machine dies, freezes or loses its network":     {"committed-lost", "writes-pause", "acks-1-lost", "TestSilentBrokerIsReplacedAndReturns"},
	"a zone with fewer than half of the brokers fails": {"writes-pause", "TestAnyMinorityIsFoundInHalfASecond"},
	"a disk hangs":                           {"writes-pause", "TestAWriteMayWaitWhileItsDeviceWorks", "TestAFrozenDiskKeepsTheClientsOfSingleReplicas"},
	"single links between brokers break":     {"writes-pause", "TestTheBestLinkedBrokerIsTheController"},
	"[one machine is sick](#a-sick-machine)": {"writes-pause", "sick-broker-stays", "slow-follower-expelled", "false-alarm", "committed-lost", "duplicate"},
	"a disk is lost":                         {"committed-lost", "waits-for-disk"},
	"the ensemble is down":                   {"writes-pause", "TestStandingWithoutTheEnsemble"},
	"a rolling restart":                      {"committed-lost", "writes-pause", "TestPlannedHandoversDoubleNothing"},
	"all brokers restart together":           {"committed-lost", "no-convergence", "TestARestartNeedsOnlyClusterAction"},
	"all lose power, and one does not boot":  {"TestRestarts", "TestEveryShortStory", "TestSurvivorsLeadWithoutTheLastInSyncReplica"},
	"every replica with all records is lost": {"committed-lost", "TestRestarts", "TestEligibleReplicaLeads", "TestAReplicaThatLostPowerWaitsForOneThatOutlastedIt"},

	"brokers fail on either side":         {"copy-differs", "lag-understated"},
	"the source loses records or a topic": {"history-mixed", "copy-deleted", "deletion-missed", "TestStandbyKeepsWhatItsSourceLoses"},
	"a switch, also one that is killed":   {"switch-loses", "switch-doubles", "switch-tears", "both-writable"},
	"the source is lost":                  {"failover-misses", "failover-tears", "failover-commits", "cut-wrong", "TestFailoverContinuesLogsAndGroupsAtTheCut"},
}

func TestEveryGuaranteeIsChecked(t *testing.T) {
	source := strings.Join(slices.Collect(maps.Values(files(t, ".go"))), "")
	var rows []string
	for _, rest := range strings.Split(files(t, ".md")[filepath.Join("..", "docs", "guarantees.md")], "\n| failure |")[1:] {
		table, _, _ := strings.Cut(rest, "\n\n")
		rows = append(rows, strings.Split(table, "\n")[2:]...)
	}
	if len(rows) != len(guaranteeChecks) {
		t.Errorf("%d rows have %d lists of checks", len(rows), len(guaranteeChecks))
	}
	for _, row := range rows {
		failure, _, _ := strings.Cut(strings.TrimPrefix(row, "| "), " | ")
		if len(guaranteeChecks[failure]) == 0 {
			t.Errorf("%q has no check", failure)
		}
		for _, check := range guaranteeChecks[failure] {
			if !strings.Contains(source, "func "+check+"(") && !strings.Contains(source, `.Fail("`+check+`"`) {
				t.Errorf("%q: there is no check %s", failure, check)
			}
		}
	}
}

func TestThePromiseForHandoversIsChecked(t *testing.T) {
	page := files(t, ".md")[filepath.Join("..", "docs", "guarantees.md")]
	source := strings.Join(slices.Collect(maps.Values(files(t, ".go"))), "")
	if !strings.Contains(page, "It stores no record twice") {
		t.Error("the page lacks the promise")
	}
	for _, check := range []string{"TestPlannedHandoversDoubleNothing", "TestAHandoverDoublesNothingWithAcksAll", "TestAStopResetsNoConnectionWithAnswers"} {
		if !strings.Contains(source, "func "+check+"(") {
			t.Errorf("there is no check %s", check)
		}
	}
}
