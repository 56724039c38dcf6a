package broker

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/process/config"
	"understudy/internal/streaming/access"
	"understudy/internal/streaming/quota"
	"understudy/internal/streaming/registry"
	"understudy/internal/streaming/wire"
)

// The settings of users, client ids and addresses in /config/users, /config/clients and /config/ips.
const (
	producerByteRate = "producer_byte_rate"       // bytes of Produce requests per second
	consumerByteRate = "consumer_byte_rate"       // bytes of Fetch responses per second
	requestTime      = "request_percentage"       // of one goroutine's time, for handling requests
	mutationRate     = "controller_mutation_rate" // partitions created or deleted per second
	connectionRate   = "connection_creation_rate" // connections from an address per second
)

// The limits of package quota are whole numbers per second. So request time is counted in
// nanoseconds, and partitions in thousandths.
const (
	nanosecondsPerPercent = float64(time.Second / 100)
	partsPerPartition     = 1000
)

// clientQuotas limit what clients may use of this broker: bytes (KIP-13), request time (KIP-124),
// and changes of topics (KIP-599). A client that exceeds a quota has to pause.
type clientQuotas struct {
	produced, fetched, handled *quota.Clients[*quota.Rate]
	mutations                  *quota.Clients[*quota.Bucket]
	handledPauseMax            time.Duration
}

func newClientQuotas(cfg *config.Broker) *clientQuotas {
	rate := func() *quota.Rate { return quota.NewClientRate(cfg.QuotaSamples, cfg.QuotaSample) }
	bucket := func() *quota.Bucket {
		return quota.NewBucket(cfg.ControllerQuotaSamples, cfg.ControllerQuotaSample)
	}
	return &clientQuotas{
		produced: quota.NewClients(rate), fetched: quota.NewClients(rate), handled: quota.NewClients(rate),
		mutations: quota.NewClients(bucket), handledPauseMax: cfg.QuotaSample,
	}
}

// Throttle implements wire.Quotas. Kafka's rules for each quota are in KafkaApis and
// ClientRequestQuotaManager.
func (q *clientQuotas) Throttle(request *wire.Request, recordBytes int) (pause time.Duration) {
	if request.Principal == (access.Principal{}) {
		return 0 // the client has not authenticated yet
	}
	withoutResponse := false
	switch body := request.Body.(type) {
	case *kmsg.ProduceRequest:
		pause = use(q.produced, request, request.Size)
		withoutResponse = body.Acks == 0
	case *kmsg.FetchRequest:
		pause = use(q.fetched, request, recordBytes)
	}
	if q.handled.Limited() && !withoutResponse {
		pause = max(pause, min(use(q.handled, request, int(request.HandlerTime())), q.handledPauseMax))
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
func (q *clientQuotas) fetchMax(request *wire.Request, wanted int32) int32 {
	if !q.fetched.Limited() {
		return wanted
	}
	rate, limited := q.fetched.Meter(request.Principal.Name, request.ClientID, time.Now())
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
func (q *clientQuotas) mutationsOf(request *wire.Request, strictSince int16) *mutations {
	m := &mutations{request: request, strict: request.Version >= strictSince}
	if q.mutations.Limited() {
		m.bucket, _ = q.mutations.Meter(request.Principal.Name, request.ClientID, time.Now())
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
	pause := m.bucket.Spend(now, int64(partitions)*partsPerPartition, m.strict)
	if pause == 0 {
		return nil
	}
	m.request.PausedUntil = now.Add(pause)
	if m.strict {
		return kerr.ThrottlingQuotaExceeded
	}
	return nil
}

// quotaEntity is whom a quota is for: names by Kafka's types "user", "client-id" and "ip". A nil
// name is the default for all without their own.
type quotaEntity map[string]*string

const (
	userType    = "user"
	clientType  = "client-id"
	addressType = "ip"
)

// entityAt returns the entity of a znode below /config, or nil if there is none of this name.
func entityAt(kind, node string) quotaEntity {
	names := strings.Split(node, "/")
	switch {
	case kind == registry.Users && len(names) == 3 && names[1] == registry.Clients:
		return quotaEntity{userType: registry.EntityName(names[0]), clientType: registry.EntityName(names[2])}
	case len(names) > 1:
		return nil
	}
	types := map[string]string{registry.Users: userType, registry.Clients: clientType, registry.Addresses: addressType}
	return quotaEntity{types[kind]: registry.EntityName(node)}
}

// limited returns the entity as package quota names it.
func (e quotaEntity) limited() (entity quota.Entity) {
	if name, named := e[userType]; named && name != nil {
		entity.User = *name
	} else {
		entity.DefaultUser = named
	}
	if name, named := e[clientType]; named && name != nil {
		entity.Client = *name
	} else {
		entity.DefaultClient = named
	}
	return entity
}

// loadQuotas reads the quotas of all clients, and removes those that do not exist any more. If it
// fails, the old quotas hold.
func (b *Broker) loadQuotas(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, configReadTimeout)
	defer cancel()
	for _, kind := range []string{registry.Users, registry.Clients, registry.Addresses} {
		configs, err := b.registry.EntityConfigs(ctx, kind)
		if err != nil {
			return fmt.Errorf("read the quotas of clients: %w", err)
		}
		for node := range b.limited[kind] {
			if _, exists := configs[node]; !exists {
				b.applyQuota(ctx, kind, node, nil)
			}
		}
		for node, settings := range configs {
			b.applyQuota(ctx, kind, node, settings)
		}
	}
	return nil
}

func (b *Broker) loadQuota(ctx context.Context, kind, node string) error {
	ctx, cancel := context.WithTimeout(ctx, configReadTimeout)
	defer cancel()
	settings, err := b.registry.EntityConfig(ctx, kind, node)
	if errors.Is(err, registry.ErrMalformed) { // reading it again would not help
		b.logger.Warn("ignoring an unreadable configuration", "error", err)
		return nil
	}
	if err != nil {
		return err
	}
	b.applyQuota(ctx, kind, node, settings)
	return nil
}

// applyQuota replaces the limits of an entity.
func (b *Broker) applyQuota(ctx context.Context, kind, node string, settings map[string]string) {
	if b.limited[kind] == nil {
		b.limited[kind] = map[string]bool{}
	}
	if b.limited[kind][node] = true; len(settings) == 0 {
		delete(b.limited[kind], node)
	}
	entity := entityAt(kind, node)
	if entity == nil {
		return
	}
	limit := func(key string, units float64) int64 {
		value, found := settings[key]
		if !found {
			return quota.Unlimited
		}
		number, err := strconv.ParseFloat(value, 64)
		if err != nil {
			b.logger.Warn("ignoring a quota that is not a number", "kind", kind, "entity", node, "key", key, "value", value)
		}
		if err != nil || number < 0 || number*units >= math.MaxInt64 {
			return quota.Unlimited
		}
		return int64(number * units)
	}
	if name, named := entity[addressType]; named {
		ip := ""
		if name != nil {
			address, err := resolve(ctx, *name)
			if err != nil {
				b.logger.Warn("ignoring the connection rate of an unknown address", "address", *name, "error", err)
				return
			}
			ip = address.String()
		}
		b.server.SetAddressRate(ip, limit(connectionRate, 1))
		return
	}
	clients := entity.limited()
	b.quotas.produced.SetLimit(clients, limit(producerByteRate, 1))
	b.quotas.fetched.SetLimit(clients, limit(consumerByteRate, 1))
	b.quotas.handled.SetLimit(clients, limit(requestTime, nanosecondsPerPercent))
	b.quotas.mutations.SetLimit(clients, limit(mutationRate, partsPerPartition))
}

// resolve returns the address of a host: the first one of IPv4 if there are several, as Java does.
func resolve(ctx context.Context, host string) (netip.Addr, error) {
	found, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return netip.Addr{}, fmt.Errorf("%s is not a valid IP or resolvable host: %w", host, err)
	}
	for _, address := range found {
		if address.Unmap().Is4() {
			return address.Unmap(), nil
		}
	}
	return found[0], nil
}
