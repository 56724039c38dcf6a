package witness

import (
	"slices"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
)

// A verdict would end when a witness stops. A broker with a closed port could then take the controller's role, join the
// ISRs because it can still dial out, and be left as their only member. So a broker that was found silent confirms that
// until a ping reaches it.

// unreportedMax is for how many ticks a broker confirms while it has peers, and none reports it. They send no pings then.
const unreportedMax = returnAfterMax

// unreached is what a broker knows of its own port.
type unreached struct {
	found         *journal.UnresponsiveBroker // the entry that it confirms; nil: none
	unpingedFor   int                         // ticks in a row
	unreportedFor int                         // the same
}

// confirmation lets a tick pass, and returns this broker's report that it is still out of reach.
func (w *Witness) confirmation(now time.Time, pinged bool) []journal.Silence {
	u := &w.unreached
	if u.unpingedFor++; pinged {
		u.unpingedFor = 0
	}
	if u.unreportedFor++; len(w.peers) == 0 || w.isReported(cluster.NoBroker) {
		u.unreportedFor = 0
	}
	if found := w.seen.verdict.Of(w.config.Epoch()); found != nil && found.Cause() == journal.Silent {
		u.found = found
	}
	if w.config.Timeout == 0 || u.unpingedFor < ticksPerTimeout || u.unreportedFor >= unreportedMax {
		u.found = nil
	}
	if u.found == nil {
		return nil
	}
	report := journal.Confirmation(w.config.Self, w.config.Epoch())
	report.Since = now
	return []journal.Silence{report}
}

// ownVerdict is the verdict for this broker's controller. If the others have all been away, this broker has that role
// when they return, and would elect itself before they can report it.
func (w *Witness) ownVerdict() journal.Verdict {
	verdict, epoch := w.seen.verdict, w.config.Epoch()
	confirmed := w.unreached.found
	if confirmed == nil || len(w.peers) == 0 || verdict.Of(epoch) != nil {
		return verdict
	}
	own := *confirmed
	own.Epoch = epoch
	return append(slices.Clone(verdict), own)
}
