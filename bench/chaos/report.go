package main

import (
	"fmt"
	"time"
)

func seconds(d time.Duration) string {
	if d < 100*time.Millisecond {
		return fmt.Sprintf("%.3f", d.Seconds())
	}
	return fmt.Sprintf("%.2f", d.Seconds())
}

// line sums a cell up for the terminal.
func (r *result) line() string {
	name := fmt.Sprintf("%-22s %-18s", r.fault.name, r.role.name)
	switch {
	case r.fault.senseless(r.role) != "":
		return name + " makes no sense: " + r.fault.senseless(r.role)
	case r.skipped != "":
		return name + " SKIPPED: " + r.skipped
	}
	return fmt.Sprintf("%s %5.1f s, %s; without an answer: produce %s, commit %s, znode %s; %d records, %d commits, %d znodes; %v %v %s %v", name, r.took.Seconds(), r.evidence,
		seconds(r.produce), seconds(r.commit), seconds(r.write), r.account.Acknowledged, r.commits, r.writes, r.refused, r.said, r.excused, r.notes)
}
