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
	// Without enough replicas nothing is committed, so no commit could end a long wait early.
	untilKnown := f.SilenceMax
	if !f.EnoughReplicas {
		untilKnown = recheck
	}
	// No controller has acted on a past doubt about a leader that is ahead, and its followers would take seconds.
	mayBeReplaced := f.InDoubt || (f.AfterDoubt && !f.Ahead)
	unconfirmed := f.Followers.unconfirmed
	alone := unconfirmed > ConfirmationLimit(f.Status) // no follower has fetched again in time
	// The leader cannot tell yet whether its followers have failed, or its own network. Broken links take longer to judge.
	causeUnknown := unconfirmed < f.SilenceMax || (f.Contested && unconfirmed < contestedWaits*f.SilenceMax)
	switch {
	case f.HasEligible:
		// A replica outside the ISR could be elected, and would lack the record. The leader asks to end its eligibility.
		return EligibleReplica.delays(UnconfirmedMax)
	case f.Unopposed:
		// The ensemble shows that no broker has reported this one. So the others have failed, and it stays the leader.
		return Verdict{}
	case mayBeReplaced && f.EnoughReplicas:
		// The leader was paused or cut off, and another one may lead by now. Only a commit shows that none does.
		return InDoubt.delays(untilKnown)
	case f.Lease == 0, f.Followers.count == 0:
		// No witness can report this broker, or no replica can replace it.
		return Verdict{}
	case f.Supported && f.Followers.mayHaveSession:
		// The leader hears most brokers, but neither the ensemble nor one follower. That follower may have the ensemble, and
		// is then elected when the leader's session ends.
		return UnheardFollower.delays(untilKnown)
	case alone && f.Standing != cluster.Trusted:
		// The leader has lost its followers, and also the ensemble, the controller or most brokers. It is probably cut off.
		return Unconfirmed.delays(untilKnown)
	case f.Ahead && f.Followers.heard == 0 && f.Contested:
		// The leader is ahead and hears no follower. The controller replaces it when its reprieve ends, so records that it
		// acknowledges now would be lost.
		return Unconfirmed.delays(recheck)
	case f.Ahead:
		// The controller knows of the lag, and keeps this leader for as long as Kafka's would.
		return Verdict{}
	case alone && causeUnknown:
		return Unconfirmed.delays(recheck)
	case f.Outruns && f.Followers.fetching > 0 && !f.Supported:
		// All followers fetch, and lag. The wait lasts until the controller knows that this leader is ahead. A leader without
		// the ensemble could not tell it, but is not replaced either.
		return FollowersLag.delays(UnconfirmedMax)
	}
	return Verdict{}
}
