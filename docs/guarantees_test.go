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
	"a disk is lost":                         {"committed-lost", "waits-for-disk"},
	"the ensemble is down":                   {"writes-pause", "TestStandingWithoutTheEnsemble"},
	"all brokers restart":                    {"committed-lost", "no-convergence", "TestARestartNeedsOnlyClusterAction"},
	"all lose power, and one does not boot":  {"TestRestarts", "TestEveryShortStory", "TestSurvivorsLeadWithoutTheLastInSyncReplica"},
	"every replica with all records is lost": {"committed-lost", "TestRestarts", "TestEligibleReplicaLeads"},
}

func TestEveryGuaranteeIsChecked(t *testing.T) {
	source := strings.Join(slices.Collect(maps.Values(files(t, ".go"))), "")
	_, table, _ := strings.Cut(files(t, ".md")[filepath.Join("..", "docs", "guarantees.md")], "--- |\n")
	table, _, _ = strings.Cut(table, "\n\n")
	for row := range strings.SplitSeq(table, "\n") {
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
