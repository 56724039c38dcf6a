package replication

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
)

// Reader is the client of a Fetch request.
type Reader interface {
	// Admit completes a part with its topic's name, or returns why the client may not read it.
	Admit(*FetchPart) error
	// Answer is called once, on any goroutine. It owns the slices of the results.
	Answer(FetchAnswer)
}

// FetchAnswer has the outcome for each partition that a request has fetched.
type FetchAnswer struct {
	SessionID int32         // 0: the client has no session
	News      []FetchResult // for the response
	Refused   []RefusedPart // by Reader.Admit; for the response, too
	Unchanged []FetchResult // the client knows them from earlier responses; without slices
}

// Serve carries out a Fetch request. body has its partitions, each once, and its session; request has
// the rest. cancel ends the wait for records. An error is for the whole request, which then gets no Answer.
func (t *FetchSessions) Serve(m *Manager, body *kmsg.FetchRequest, request FetchRequest, reader Reader) (cancel func(), err error) {
	fetch, err := t.open(body.Version, body, request.Caller == Follower && !request.UnverifiedSender, m.background.Now())
	if err != nil {
		return nil, err
	}
	refused := fetch.request(&request, reader.Admit)
	if len(refused) > 0 {
		request.MaxWait = 0 // an error is answered immediately
	}
	answer := func(results []FetchResult) { reader.Answer(fetch.answer(results, refused)) }
	if len(request.Parts) == 0 && request.Session == nil {
		answer(nil)
		return func() {}, nil
	}
	return m.Fetch(request, answer), nil
}

// RefusedPart is a partition that is not fetched, and the error that the client gets for it.
type RefusedPart struct {
	*SessionPart
	Err error
}

// request fills in the parts and the session of a fetch. admit may complete a part, or return an
// error for it. It returns the parts with an error; they are not in the fetch.
func (f *sessionFetch) request(request *FetchRequest, admit func(*FetchPart) error) (refused []RefusedPart) {
	if f.session != nil {
		f.session.mu.Lock()
		defer f.session.mu.Unlock()
	}
	request.Session = f.session
	request.Parts = make([]FetchPart, 0, len(f.Parts))
	for _, p := range f.Parts {
		last := len(request.Parts)
		request.Parts = append(request.Parts, p.Part)
		request.Parts[last].Session = p
		if err := admit(&request.Parts[last]); err != nil {
			refused = append(refused, RefusedPart{p, err})
			request.Parts = request.Parts[:last]
		}
	}
	return refused
}

// answer moves the results with news to the front, in their order.
func (f *sessionFetch) answer(results []FetchResult, refused []RefusedPart) FetchAnswer {
	news := 0
	for i := range results {
		if result := &results[i]; f.hasNews(result.Session, result) {
			results[news], results[i] = results[i], results[news]
			news++
		} else if result.Slice != nil {
			_ = result.Slice.Close()
			result.Slice = nil
		}
	}
	for _, part := range refused {
		f.hasNews(part.SessionPart, &FetchResult{Err: part.Err}) // always; the session notes the error
	}
	return FetchAnswer{SessionID: f.SessionID(), News: results[:news], Refused: refused, Unchanged: results[news:]}
}

// hasNews reports whether the response must include a partition's result. It remembers the values
// that the client then knows (CachedPartition.maybeUpdateResponseData).
func (f *sessionFetch) hasNews(p *SessionPart, result *FetchResult) bool {
	if f.session == nil {
		return true
	}
	f.session.mu.Lock()
	defer f.session.mu.Unlock()
	if result.Err != nil {
		if result.Awaited && f.incremental && f.follower && f.session.follower {
			return false // the next request fetches it again, probably after a LeaderAndIsr
		}
		p.sentHighWatermark = cluster.NoOffset // the next result without an error must be sent
		return true
	}
	hasData := result.Slice != nil && result.Slice.Size() > 0
	changed := p.sentHighWatermark != result.HighWatermark || p.sentLogStart != result.LogStartOffset
	p.sentHighWatermark, p.sentLogStart = result.HighWatermark, result.LogStartOffset
	if result.Diverging != nil { // a follower only truncates, and ignores the high watermark
		p.sentHighWatermark = cluster.NoOffset
	}
	if hasData && p.place != nil {
		f.session.busy.MoveToBack(p.place)
	}
	return !f.incremental || hasData || changed || result.Diverging != nil || result.NearReader != nil
}
