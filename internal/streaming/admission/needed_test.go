package admission

import (
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
)

// witnesses has a test of package replication for each rule. It shows what happens to records without the rule.
var witnesses = map[*Rule]string{
	SlowDisk:        "TestProducersPauseWhileTheDiskIsBehind",
	AfterPause:      "TestAPauseOnlyDelaysProducers",
	DiskFailed:      "TestAFailedDiskAcknowledgesNothing",
	Replaced:        "TestAnIsolatedLeaderStoresOnlyWhatNoProducerRepeats",
	SessionLost:     "TestLostSessionSuspendsLeadership",
	Stopping:        "TestALeaderThatIsAboutToCloseStoresOnlyWhatNoProducerRepeats",
	OutOfOrder:      "TestRefusedBatchIsNotOvertaken",
	NotLeader:       "TestAFollowerStoresNothingOfProducers",
	Handover:        "TestAHandoverDoublesNothingWithAcksAll",
	Restoring:       "TestALeaderStoresNothingBeforeItContinuesAfterItsCopies",
	StaleCopy:       "TestOnlyTheCopyWritesWhileClosed",
	Standby:         "TestOnlyTheCopyWritesWhileClosed",
	FollowersFull:   "TestLeaderRefusesProducersIfMostReplicasAreFull",
	TooFewReplicas:  "TestMinISR",
	EligibleReplica: "TestAcks1WaitsUntilAControllerHasEndedTheList",
	InDoubt:         "TestLeaderInDoubtAcknowledgesOnlyWhatIsReplicated",
	UnheardFollower: "TestAcks1WaitsOnlyWhileTheLeaderMayBeCutOff",
	Unconfirmed:     "TestAcks1WaitsOnlyWhileTheLeaderMayBeCutOff",
	FollowersLag:    "TestAcks1WaitsWhileAllFollowersLag",
}

// A rule that is switched off lets the later ones decide. So one that they make needless has no witness.
func TestEachRuleIsNeeded(t *testing.T) {
	longtest.Require(t)
	binary := filepath.Join(t.TempDir(), "replication.test")
	if output, err := exec.Command("go", "test", "-c", "-overlay", withSwitches(t), "-o", binary, "../replication").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	run := func(test, without string) string {
		command := exec.Command(binary, "-test.v", "-test.run", "^"+test+"$")
		command.Env = append(os.Environ(), "WITHOUT_RULE="+without)
		output, _ := command.CombinedOutput() // it has the outcome
		return string(output)
	}
	for _, rule := range Rules() {
		test := witnesses[rule]
		if output := run(test, ""); !strings.Contains(output, "--- PASS: "+test+" ") {
			t.Errorf("%s: %q does not pass with all rules:\n%s", rule.Name, test, output)
		} else if output := run(test, rule.Name); !strings.Contains(output, "--- FAIL: "+test+" ") {
			t.Errorf("%s: %s does not miss the rule:\n%s", rule.Name, test, output)
		}
	}
}

// withSwitches returns an overlay of this package, in which no rule applies that the environment names.
func withSwitches(t *testing.T) string {
	here, err := os.Getwd()
	must.NoError(t, err)
	dir, replaced := t.TempDir(), map[string]string{}
	write := func(name string, content []byte) string {
		path := filepath.Join(dir, name)
		must.NoError(t, os.WriteFile(path, content, 0o600))
		return path
	}
	for name, source := range map[string]string{
		"append.go":  switched(t, "append.go"),
		"confirm.go": switched(t, "confirm.go"),
		"switch.go":  `package admission; import "os"; var without = os.Getenv("WITHOUT_RULE")`,
	} {
		replaced[filepath.Join(here, name)] = write(name, []byte(source))
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replaced})
	must.NoError(t, err)
	return write("overlay.json", overlay)
}

var verdictOfRule = regexp.MustCompile(`^return (?:(\w+)\.(?:refuses|delays)\(|Verdict\{Rule: (\w+))`)

// switched returns the source of a file, with a switch in each condition under which a rule gives its verdict.
func switched(t *testing.T, name string) string {
	content, err := os.ReadFile(name)
	must.NoError(t, err)
	source := string(content)
	file, err := parser.ParseFile(token.NewFileSet(), name, source, 0)
	must.NoError(t, err)
	offset := func(at token.Pos) int { return int(at - file.FileStart) }
	var result strings.Builder
	copied := 0
	for node := range ast.Preorder(file) {
		var conditions []ast.Expr
		var body []ast.Stmt
		switch node := node.(type) {
		case *ast.CaseClause:
			conditions, body = node.List, node.Body
		case *ast.IfStmt:
			conditions, body = []ast.Expr{node.Cond}, node.Body.List
		}
		if len(body) == 0 {
			continue
		}
		found := verdictOfRule.FindStringSubmatch(source[offset(body[0].Pos()):])
		if found == nil {
			continue
		}
		for _, condition := range conditions {
			from, to := offset(condition.Pos()), offset(condition.End())
			fmt.Fprintf(&result, "%s(%s) && %s.Name != without", source[copied:from], source[from:to], slices.Max(found[1:]))
			copied = to
		}
	}
	return result.String() + source[copied:]
}
