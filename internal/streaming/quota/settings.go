package quota

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"time"
)

// The settings of users, client ids and addresses in /config/users, /config/clients and /config/ips.
const (
	ProducerByteRate = "producer_byte_rate"       // bytes of Produce requests per second
	ConsumerByteRate = "consumer_byte_rate"       // bytes of Fetch responses per second
	RequestTime      = "request_percentage"       // of one goroutine's time, for handling requests
	MutationRate     = "controller_mutation_rate" // partitions created or deleted per second
	ConnectionRate   = "connection_creation_rate" // connections from an address per second
)

// Limits are whole numbers per second. So request time is counted in
// nanoseconds, and partitions in thousandths.
const (
	NanosecondsPerPercent = float64(time.Second / 100)
	PartsPerPartition     = 1000
)

// Names says whom a quota is for, by Kafka's types "user", "client-id" and "ip". A nil
// name is the default for all without their own.
type Names map[string]*string

// The types of Names.
const (
	UserType    = "user"
	ClientType  = "client-id"
	AddressType = "ip"
)

// Client returns the user and the client id that are named.
func (e Names) Client() (entity Entity) {
	if name, named := e[UserType]; named && name != nil {
		entity.User = *name
	} else {
		entity.DefaultUser = named
	}
	if name, named := e[ClientType]; named && name != nil {
		entity.Client = *name
	} else {
		entity.DefaultClient = named
	}
	return entity
}

// Resolve returns the address of a host: the first one of IPv4 if there are several, as Java does.
func Resolve(ctx context.Context, host string) (netip.Addr, error) {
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

// Meters limit what clients may use of a broker: bytes (KIP-13), request time (KIP-124), and changes of
// topics (KIP-599). A client that exceeds a quota has to pause.
type Meters struct {
	Produced, Fetched, Handled *Clients[*Rate]
	Mutations                  *Clients[*Bucket]
}
