package health

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/sim/mutant"
)

const root = "../../../"

func TestEachMechanismIsNeeded(t *testing.T) {
	longtest.Require(t)
	mutant.NewTrial(t, root, mechanisms(t)).Run(t)
}

func TestTheDesignNamesWhatExists(t *testing.T) { mutant.NewTrial(t, root, mechanisms(t)) }

var (
	// describedRow has a mechanism's name and its file.
	describedRow = regexp.MustCompile("(?m)^\\| \\*\\*([^|]+)\\*\\*, `([^|]+)` \\|")
	// neededRow has its name, a quote from the manual, and its check.
	neededRow = regexp.MustCompile("(?m)^\\| ([^|]+) \\| [^|]+ \\| \"([^|]+)\" \\| `([^|]+)` \\|$")
	mdLink    = regexp.MustCompile(`\[([^]]*)\]\([^)]*\)`)
)

// mechanisms returns those of DESIGN.md, each as a bug that switches it off. It fails unless their files and quotes exist.
func mechanisms(t *testing.T) (bugs []mutant.Bug) {
	read := func(path string) string {
		text, err := os.ReadFile(path)
		must.NoError(t, err)
		return string(text)
	}
	design := read("DESIGN.md")
	manual := read(root+"docs/guarantees.md") + read(root+"docs/performance.md") + read(root+"docs/silent-failures.md")
	manual = strings.Join(strings.Fields(mdLink.ReplaceAllString(manual, "$1")), " ")
	described := map[string]bool{}
	for _, row := range describedRow.FindAllStringSubmatch(design, -1) {
		name, file := row[1], row[2]
		described[name] = true
		if !exists(root+inStreaming+file) && !exists(root+"internal/"+file) && !exists(root+file) {
			t.Errorf("%s: there is no file %s", name, file)
		}
	}
	for _, row := range neededRow.FindAllStringSubmatch(design, -1) {
		name, quote, check := row[1], row[2], row[3]
		if !described[name] || switches[name] == nil {
			t.Errorf("%s needs one row with its trigger, one with its check, and a switch in this file", name)
		}
		delete(described, name)
		if !strings.Contains(manual, quote) {
			t.Errorf("%s: the manual does not say %q", name, quote)
		}
		bugs = append(bugs, mutant.Bug{Name: name, Edits: switches[name], Proves: []string{check}})
	}
	if len(described) > 0 || len(bugs) != len(switches) {
		t.Errorf("DESIGN.md has checks for %d of %d switches, and none for %v", len(bugs), len(switches), described)
	}
	return bugs
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

const (
	inStreaming   = "internal/streaming/"
	inHealth      = inStreaming + "health/"
	inController  = inStreaming + "controller/"
	inReplication = inStreaming + "replication/"
)

// switches has the edits that turn off each mechanism of DESIGN.md. Each quotes a text that occurs once in its file.
var switches = map[string][]mutant.Edit{
	"session timeout": {skip("internal/coordination/session/session.go", "out = append(out, Expiry{e.ID, e.Generation})")},
	"refusal":         {never(inController+"channel.go", "refusals >= refusalsNeeded && ch.hasEnded(presence)")},
	"fast expiry":     {skip(inController+"brokers.go", "m.effects.Dead = append(m.effects.Dead, id)")},
	"next process": {
		always(inStreaming+"broker/registration/previous_session.go", "!k.hasEnded(&saved)"),
		never(inStreaming+"registry/broker.go", "absence.Observe(presence, r.Runner.Now()) >= reconnectMax"),
	},
	"votes":             {never(inHealth+"view.go", "2*votes > group")},
	"stalled fetch":     {never(inStreaming+"fetcher/stall.go", "s.quiet >= stallAfter+held")},
	"hung disk":         {never(inHealth+"reports.go", "hangs && mayFailOver")},
	"confirmation":      {skip(inHealth+"reports.go", "m.confirms = found")},
	"broken links":      {skip(inHealth+"monitor.go", "m.links = m.view.Links")},
	"silent follower":   {never(inStreaming+"partition/isr.go", "r.silent(follower, env)")},
	"order of failures": {never(inHealth+"order.go", "w.lasted >= settled")},
	"watchdog":          {never("cmd/understudy/systemd.go", "interval > 0")},

	"right to vote":   {always(inHealth+"reports.go", "m.evidence.mayVote()")},
	"new connection":  {always(inHealth+"monitor.go", "m.canConnect()"), always(inHealth+"reports.go", "m.canConnect()")},
	"at most half":    {always(inHealth+"view.go", "2*len(verdict) <= len(brokers)")},
	"settling":        {always(inHealth+"monitor.go", "m.steadyFor%settled == 0")},
	"reprieve":        {never(inController+"ahead.go", "!over")},
	"Apache's leader": {never(inController+"apache.go", "b.unresponsive.KeepsLeaders")},
	"vouching":        {always(inController+"shrink.go", "m.vouches(p, id) && !m.mayHaveFailedFirst(p, next, id)")},
	"lingering":       {skip(inController+"outside_isr.go", "m.lingering[id] = until")},
	"drain lease":     {never(inStreaming+"partition/ahead.go", "now < r.lead.drainsUntil")},
	"takeover pause":  {always(inController+"incumbent.go", "!c.runner.Now().Before(c.takeoverAt)")},

	"comparison":   {never(inHealth+"sickness.go", "m.standsOut(p, compared)")},
	"probe":        {never(inHealth+"sickness.go", "!p.probing && m.probeIsDue(p, i, tick)")},
	"contrast":     {always(inHealth+"sickness.go", "contrast*other.slowSeconds(similar) <= marks")},
	"busiest":      {never(inHealth+"sickness.go", "traffic >= busyRate")},
	"relief":       {never(inController+"sick.go", `write && r.sick(p.state.Leader)`)},
	"kept member":  {never(inController+"alter.go", "c.expelsTheHealthy(r.p, r.next.ISR)")},
	"sparing":      {never(inController+"sick.go", "!onlySlow")},
	"growing hold": {skip(inHealth+"sickness.go", "p.relapses++")},
	"clogging":     {skip(inHealth+"sickness.go", "p.clogged = p.clogged || (timedOut && p.probeWaited > 0)")},
	"shedding":     {never(inStreaming+"broker/shedding.go", "served < s.served || learnsLate")},

	"right to lead": {always(inReplication+"right.go", "!r.unconfirmed() && !r.lost(h)")},
	"standing":      {{File: inHealth + "standing.go", Old: "m.out.Status = status", New: "m.out.Status.Lease = status.Lease", Kind: mutant.Statement}},
	"doubt":         {{File: inReplication + "standing.go", Old: "doubt{lasts, m.standing.doubts.Load()}", New: "doubt{}", Kind: mutant.Value}},
	"untold": {
		never(inHealth+"standing.go", "e.peers > 1 && m.missesController()"),
		never(inHealth+"standing.go", "!m.links.Hears(m.local.Controller, p.ID)"),
		never(inStreaming+"broker/untold.go", "b.hasEnsemble()"),
	},
}

func never(file, condition string) mutant.Edit {
	return mutant.Edit{File: file, Old: condition, New: "false", Kind: mutant.Condition}
}

func always(file, condition string) mutant.Edit {
	return mutant.Edit{File: file, Old: condition, New: "true", Kind: mutant.Condition}
}

func skip(file, statement string) mutant.Edit {
	return mutant.Edit{File: file, Old: statement, Kind: mutant.Statement}
}
