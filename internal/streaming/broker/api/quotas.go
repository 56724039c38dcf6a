package api

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/process/config"
	"understudy/internal/streaming/access"
	"understudy/internal/streaming/quota"
	"understudy/internal/streaming/wire"
)

// Quotas counts requests against the quotas of their clients.
type Quotas struct {
	quota.Meters
	handledPauseMax time.Duration
}

// NewQuotas returns quotas without limits.
func NewQuotas(cfg *config.Broker) *Quotas {
	rate := func() *quota.Rate { return quota.NewClientRate(cfg.QuotaSamples, cfg.QuotaSample) }
	bucket := func() *quota.Bucket {
		return quota.NewBucket(cfg.ControllerQuotaSamples, cfg.ControllerQuotaSample)
	}
	return &Quotas{
		Meters: quota.Meters{
			Produced: quota.NewClients(rate), Fetched: quota.NewClients(rate), Handled: quota.NewClients(rate), Mutations: quota.NewClients(bucket),
		},
		handledPauseMax: cfg.QuotaSample,
	}
}

// Throttle implements wire.Quotas. Kafka's rules for each quota are in KafkaApis and
// ClientRequestQuotaManager.
func (q *Quotas) Throttle(request *wire.Request, recordBytes int) (pause time.Duration) {
	if request.Principal == (access.Principal{}) || request.Own {
		return 0 // the client has not authenticated yet, or is this broker
	}
	withoutResponse := false
	switch body := request.Body.(type) {
	case *kmsg.ProduceRequest:
		pause = use(q.Produced, request, request.Size)
		withoutResponse = body.Acks == 0
	case *kmsg.FetchRequest:
		pause = use(q.Fetched, request, recordBytes)
	}
	if q.Handled.Limited() && !withoutResponse {
		pause = max(pause, min(use(q.Handled, request, int(request.HandlerTime())), q.handledPauseMax))
	}
	return pause
}

// use counts what a request has used, and returns for how long its client must pause.
func use(clients *quota.Clients[*quota.Rate], request *wire.Request, amount int) time.Duration {
	if !clients.Limited() {
		return 0
	}
	now := time.Now()
	rate, limited := clients.Meter(request.Principal.Name, request.ClientID, now)
	if !limited {
		return 0
	}
	rate.Record(now, int64(amount))
	return rate.Excess(now)
}

// fetchMax returns the most bytes that a Fetch response may have, at most wanted. A client should
// not get so much at once that it has to pause in any case.
func (q *Quotas) fetchMax(request *wire.Request, wanted int32) int32 {
	if !q.Fetched.Limited() {
		return wanted
	}
	rate, limited := q.Fetched.Meter(request.Principal.Name, request.ClientID, time.Now())
	if !limited {
		return wanted
	}
	return int32(min(float64(wanted), rate.Burst()))
}

// mutations counts the partitions that a request creates or deletes.
type mutations struct {
	request *wire.Request
	bucket  *quota.Bucket // nil: the client has no quota
	strict  bool
}

// mutationsOf begins to count. From the version strictSince on, a request is refused while the
// client's quota is exhausted. Earlier versions have no error for that, and only pause.
func (q *Quotas) mutationsOf(request *wire.Request, strictSince int16) *mutations {
	m := &mutations{request: request, strict: request.Version >= strictSince}
	if q.Mutations.Limited() {
		m.bucket, _ = q.Mutations.Meter(request.Principal.Name, request.ClientID, time.Now())
	}
	return m
}

// spend counts partitions before they are created or deleted. If it returns an error, they must not
// be.
func (m *mutations) spend(partitions int) error {
	if m.bucket == nil {
		return nil
	}
	now := time.Now()
	pause := m.bucket.Spend(now, int64(partitions)*quota.PartsPerPartition, m.strict)
	if pause == 0 {
		return nil
	}
	m.request.PausedUntil = now.Add(pause)
	if m.strict {
		return kerr.ThrottlingQuotaExceeded
	}
	return nil
}
