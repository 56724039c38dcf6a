package faults

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/wire"
)

const fetchKey = int16(kmsg.Fetch)

// endSession keeps a consumer from using a fetch session while a fault needs to know its partitions, because the
// requests of a session do not name them. It reports whether it has answered the request: the consumer then repeats
// it with all partitions, as after a restart of the broker.
func (b *Broker) endSession(r *wire.Request, fetch *kmsg.FetchRequest) bool {
	const noSession = -1
	b.list.mu.Lock()
	needed := slices.ContainsFunc(b.list.all, func(fault *Fault) bool {
		rule := &fault.rule
		if fault.done == rule.Count && time.Now().After(fault.heldUntil) {
			return false
		}
		return rule.isFor(b.id) && rule.concerns(fetchKey, r.ClientID) && rule.Group+rule.TransactionalID == "" &&
			(rule.Topic != "" || rule.Action == Refuse && !isAboutSession(rule.Error))
	})
	b.list.mu.Unlock()
	switch {
	case !needed || r.Version < 7:
		return false
	case fetch.SessionEpoch <= 0:
		fetch.SessionEpoch = noSession
		return false
	}
	response := &kmsg.FetchResponse{ErrorCode: kerr.FetchSessionIDNotFound.Code}
	r.Reply(response)
	return true
}

// isAboutSession reports whether an error is for a whole Fetch, and not for its partitions.
func isAboutSession(code int16) bool {
	return code == kerr.FetchSessionIDNotFound.Code || code == kerr.InvalidFetchSessionEpoch.Code || code == kerr.FetchSessionTopicIDError.Code
}

// noteFetch remembers a Fetch that its handler has got.
func (l *List) noteFetch(r *wire.Request) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.fetches) == cap(l.fetches) {
		l.fetches = slices.DeleteFunc(l.fetches, func(r *wire.Request) bool { return !r.Waits() })
	}
	l.fetches = append(l.fetches, r)
}
