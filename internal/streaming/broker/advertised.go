package broker

import (
	"context"
	"fmt"
	"net"
	"os"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/peers"
)

// advertise fills in the values that are known only after binding: the port if 0 was configured,
// and the name of this machine if no host was configured.
func advertise(listeners, advertised []cluster.Endpoint, bound []net.Listener) ([]cluster.Endpoint, error) {
	out := make([]cluster.Endpoint, 0, len(advertised))
	for _, endpoint := range advertised {
		if endpoint.Port == 0 {
			for i := range listeners {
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
	for _, endpoint := range b.advertised {
		if found, err := net.DefaultResolver.LookupHost(ctx, endpoint.Host); err == nil {
			b.checkServiceAddress(endpoint, found)
		} else if ctx.Err() == nil {
			b.logger.Warn("this machine cannot resolve the advertised name; no client or broker that cannot either will reach this broker: "+
				"set advertised.listeners, or add the name to DNS or /etc/hosts", "name", endpoint.Host, "listener", endpoint.Listener, "error", err)
		}
	}
	if b.peers.Identify(ctx, &cluster.Broker{ID: b.id, Endpoints: b.advertised}) == peers.Another {
		b.logger.Error("another broker answers at the address that this broker advertises: correct DNS, /etc/hosts or advertised.listeners",
			"endpoints", fmt.Sprint(b.advertised))
	}
}
