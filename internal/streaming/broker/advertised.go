package broker

import (
	"context"
	"fmt"
	"net"
	"os"
	"slices"
	"sync/atomic"

	"understudy/internal/process/config"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/registry"
)

// advertisement has the addresses that the broker registers. kafka-configs can change them while it runs.
type advertisement struct {
	static  []cluster.Endpoint // of server.properties
	current atomic.Pointer[[]cluster.Endpoint]
	// unwritten: the registration may have older ones. It belongs to the task that follows the configuration.
	unwritten bool
}

func (a *advertisement) begin(static []cluster.Endpoint) {
	a.static = static
	a.current.Store(&static)
}

// Endpoints returns the advertised addresses, with the ports that the broker has bound.
func (b *Broker) Endpoints() []cluster.Endpoint {
	if current := b.advertised.current.Load(); current != nil {
		return *current
	}
	return nil
}

// Ports returns the port that each of the configured listeners has bound, also after the broker's end.
func (b *Broker) Ports() []int32 {
	ports := make([]int32, len(b.listeners))
	for i, listener := range b.listeners {
		if address, ok := listener.Addr().(*net.TCPAddr); ok {
			ports[i] = int32(address.Port)
		}
	}
	return ports
}

// endpointsWith returns the addresses that a configuration gives this broker.
func (b *Broker) endpointsWith(layers config.BrokerLayers) ([]cluster.Endpoint, error) {
	dynamic, err := layers.Advertised()
	if dynamic == nil {
		return b.advertised.static, err
	}
	return advertise(b.config.Listeners, dynamic, b.listeners)
}

// wouldAdvertise is endpointsWith for a proposed configuration. With the address of another broker, the next
// registration would fail.
func (b *Broker) wouldAdvertise(layers config.BrokerLayers) ([]cluster.Endpoint, error) {
	endpoints, err := b.endpointsWith(layers)
	if err != nil {
		return nil, err
	}
	return endpoints, registry.CheckEndpoints(&cluster.Broker{ID: b.id, Endpoints: endpoints}, b.metadata.Image().Brokers())
}

// chooseEndpoints makes Endpoints follow the dynamic configuration.
func (b *Broker) chooseEndpoints() (changed bool) {
	endpoints, err := b.endpointsWith(b.dynamic.Layers())
	if err != nil {
		b.logger.Warn("ignoring the advertised.listeners that kafka-configs has set; correct or delete them", "error", err)
		return false
	}
	return !slices.Equal(*b.advertised.current.Swap(&endpoints), endpoints)
}

// readvertise writes changed addresses into the registration, which the controller watches. Between two sessions it
// fails, and the caller repeats it: a registration that is under way may have read the old addresses.
func (b *Broker) readvertise() error {
	if b.advertised.unwritten = b.chooseEndpoints() || b.advertised.unwritten; !b.advertised.unwritten {
		return nil
	}
	if err := b.registry.SetEndpoints(b.running, b.id, b.Endpoints()); err != nil {
		return err
	}
	b.advertised.unwritten = false
	b.logger.Info("advertised listeners changed", "endpoints", fmt.Sprint(b.Endpoints()))
	b.background.Go(b.checkAdvertised)
	return nil
}

// advertise fills in the values that are known only after binding: the port if 0 was configured,
// and the name of this machine if no host was configured.
func advertise(listeners, advertised []cluster.Endpoint, bound []net.Listener) ([]cluster.Endpoint, error) {
	out := make([]cluster.Endpoint, 0, len(advertised))
	for _, endpoint := range advertised {
		if endpoint.Port == 0 {
			for i := range bound {
				if address, ok := bound[i].Addr().(*net.TCPAddr); ok && listeners[i].Listener == endpoint.Listener {
					endpoint.Port = int32(address.Port)
				}
			}
		}
		if endpoint.Host == "" {
			host, err := os.Hostname() // as Kafka does
			if err != nil {
				return nil, fmt.Errorf("advertised.listeners: cannot find this machine's name (%w): set advertised.listeners", err)
			}
			endpoint.Host = host
		}
		if ip := net.ParseIP(endpoint.Host); ip != nil && ip.IsUnspecified() {
			return nil, fmt.Errorf("advertised.listeners: clients cannot connect to %s: set "+
				"advertised.listeners to an address that clients and brokers can reach", endpoint.Host)
		}
		out = append(out, endpoint)
	}
	return out, nil
}

// checkAdvertised tells the operator if clients or other brokers may not find this broker. It cannot
// be sure: they may resolve names that this machine does not know. So the broker runs anyway.
func (b *Broker) checkAdvertised(ctx context.Context) {
	for _, endpoint := range b.Endpoints() {
		if found, err := net.DefaultResolver.LookupHost(ctx, endpoint.Host); err == nil {
			b.checkServiceAddress(endpoint, found)
		} else if ctx.Err() == nil {
			b.logger.Warn("this machine cannot resolve the advertised name; no client or broker that cannot either will reach this broker: "+
				"set advertised.listeners, or add the name to DNS or /etc/hosts", "name", endpoint.Host, "listener", endpoint.Listener, "error", err)
		}
	}
	if b.peers.Identify(ctx, &cluster.Broker{ID: b.id, Endpoints: b.Endpoints()}) == peers.Another {
		b.logger.Error("another broker answers at the address that this broker advertises: correct DNS, /etc/hosts or advertised.listeners",
			"endpoints", fmt.Sprint(b.Endpoints()))
	}
}
