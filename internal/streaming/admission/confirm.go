package admission

import (
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/health"
)

// A replaced leader cannot commit a record, because its followers have left. So acks=all needs no rule here. acks=1 waits
// whenever a replica that lacks the record may be elected sooner than in Kafka. Every such wait also ends with the commit.

const (
	// UnconfirmedMax is for how long, besides some round trips, acks=1 continues without any follower. A leader that is cut
	// off loses the records of that time.
	UnconfirmedMax = 25 * time.Millisecond
	// recheck is about how often a broker's standing is decided.
	recheck = 100 * time.Millisecond
	// contestedWaits is after how many times SilenceMax the controller has acted on broken links, if it ever does.
	contestedWaits = 6
)

// ConfirmationLimit returns the time within which a follower should have fetched again after a response.
func ConfirmationLimit(status *health.Status) time.Duration {
	return UnconfirmedMax + 3*status.RoundTrip
}

// Confirming has the facts of a leader that has stored records with acks=1.
type Confirming struct {
	*health.Status
	SilenceMax time.Duration // after which the standing tells whether the followers have failed, or this broker

	InDoubt    bool // the broker may be reported as silent
	AfterDoubt bool // it was, and the partition has committed nothing since: the controller may be late to say so

	EnoughReplicas bool // otherwise nothing is committed, which would end a wait or settle a doubt
	HasEligible    bool // the controller may elect a replica outside the ISR
	Outruns        bool // all followers lack records that they should have by now
	Ahead          bool // the controller knows of such a lag, and replaces this leader no sooner than Kafka's would
	Followers      Followers
}

// Followers sums up those in the maximal ISR: the controller may elect one that is being added.
type Followers struct {
	count, fetching, heard int
	unconfirmed            time.Duration // the shortest
	mayHaveSession         bool          // one is unheard and late, and Kafka would still count it as alive
}

// Add takes a follower: for how long a response has had no fetch after it, whether fetches are still expected, and
// whether it answers pings.
func (f *Followers) Add(unconfirmed time.Duration, fetching, heard bool) {
	if f.count == 0 || unconfirmed < f.unconfirmed {
		f.unconfirmed = unconfirmed
	}
	f.count++
	if fetching {
		f.fetching++
	}
	if heard {
		f.heard++
	} else if UnconfirmedMax < unconfirmed && unconfirmed < health.ApacheSession {
		f.mayHaveSession = true
	}
}

// Confirm decides whether the acknowledgement waits for the followers. It never refuses.
func Confirm(f Confirming) Verdict {
	long := f.SilenceMax
	if !f.EnoughReplicas {
		long = recheck
	}
	// No controller has acted on a past doubt about a leader that is ahead, and its followers would take seconds.
	doubted := f.InDoubt || (f.AfterDoubt && !f.Ahead)
	unconfirmed := f.Followers.unconfirmed
	alone := unconfirmed > ConfirmationLimit(f.Status)
	switch {
	case f.HasEligible:
		return EligibleReplica.delays(UnconfirmedMax)
	case f.Unopposed: // the ensemble shows that the others have failed
		return Verdict{}
	case doubted && f.EnoughReplicas:
		return InDoubt.delays(long)
	case f.Lease == 0, f.Followers.count == 0: // no witness can report this broker, or no replica can replace it
		return Verdict{}
	case f.Supported && f.Followers.mayHaveSession: // that one may have the ensemble, which this broker lacks
		return UnheardFollower.delays(long)
	case alone && f.Standing != cluster.Trusted:
		return Unconfirmed.delays(long)
	case f.Ahead && f.Followers.heard == 0 && f.Contested: // it stays only for a session's time
		return Unconfirmed.delays(recheck)
	case f.Ahead:
		return Verdict{}
	case alone && unconfirmed < f.SilenceMax, alone && f.Contested && unconfirmed < contestedWaits*f.SilenceMax:
		return Unconfirmed.delays(recheck)
	case f.Outruns && f.Followers.fetching > 0 && !f.Supported: // until it is ahead; without an ensemble, no leader moves
		return FollowersLag.delays(UnconfirmedMax)
	}
	return Verdict{}
}
