// Package doctor finds what is wrong with a cluster, an ensemble, a configuration file or a data directory, and says
// what to do about it. Most checks only judge an admin.ClusterState; those with a context also ask the cluster.
package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Severity is how urgent a finding is. The most urgent comes first.
type Severity int

const (
	Critical Severity = iota // clients cannot work, or data is in danger now
	Warning                  // one more failure makes it critical, or records are lost
	Note                     // it could be better
)

var severityNames = []string{"critical", "warning", "note"}

func (s Severity) String() string { return severityNames[s] }

// MarshalText writes the name into JSON.
func (s Severity) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// FindingKind marks the findings that the console and explain treat specially.
type FindingKind int

const (
	BrokerDown      FindingKind = iota + 1
	NoLeader                    // partitions have none
	NoConnection                // between brokers, or to a disk
	BrokenLink                  // two brokers do not hear each other, and both stay in use
	RecordsLost                 // or they may be; a note is only about acks=1
	ReadersHindered             // a group misses records, or a transaction holds them back
	Incomplete                  // the brokers have not told everything, so there may be more
	Closed                      // the cluster is a standby, or fenced
	Sick                        // a broker is much slower than the others
)

// Finding is something that is wrong, and what to do about it. Doctor, the console and explain show the same ones.
type Finding struct {
	Severity Severity `json:"severity"`
	Problem  string   `json:"problem"`
	Remedy   string   `json:"remedy"`            // it loses no record
	Command  string   `json:"command,omitempty"` // that does it
	// LastResort is a remedy that loses records.
	LastResort        string      `json:"lastResort,omitempty"`
	LastResortCommand string      `json:"lastResortCommand,omitempty"`
	Kind              FindingKind `json:"-"`
	Topic             string      `json:"-"` // if a broker has lost records of one
	reason            string      // keeps findings with the same remedy apart: see Grouped
}

// Findings is a list of findings.
type Findings []Finding

// add returns the new finding, which is valid until the next call.
func (f *Findings) add(severity Severity, problem, remedy string, command ...string) *Finding {
	*f = append(*f, Finding{Severity: severity, Problem: problem, Remedy: remedy, Command: strings.Join(command, "")})
	return &(*f)[len(*f)-1]
}

// Sorted puts the most urgent ones first.
func (f Findings) Sorted() Findings {
	slices.SortStableFunc(f, func(a, b Finding) int { return cmp.Compare(a.Severity, b.Severity) })
	return f
}

// ShowLoss reports whether records that were acknowledged with acks=all are lost, or may be.
func (f Findings) ShowLoss() bool {
	return slices.ContainsFunc(f, func(one Finding) bool { return one.Kind == RecordsLost && one.Severity < Note })
}

// limited keeps the most urgent of many similar findings. The last one counts the others.
func (f Findings) limited() Findings {
	const most = 10
	if len(f) <= most {
		return f
	}
	f.Sorted()[most-1].Problem += fmt.Sprintf(" Findings like this one that are not listed: %d.", len(f)-most)
	return f[:most]
}
