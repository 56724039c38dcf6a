package broker

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"

	"understudy/internal/platform/metric"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/serviceaddress"
)

// takeServiceAddress follows the recovery of the logs, during which another broker still refuses the clients.
func (b *Broker) takeServiceAddress(ctx context.Context) (err error) {
	if b.config.ServiceAddress == nil {
		return nil
	}
	b.addresses, err = serviceaddress.Start(ctx, b.serviceAddressConfig())
	return b.serviceAddressError(err)
}

func (b *Broker) serviceAddressConfig() serviceaddress.Config {
	own := b.config.ServiceAddress
	inside, _ := (&cluster.Broker{Endpoints: b.config.AdvertisedListeners}).Endpoint(b.config.InterBrokerListener)
	return serviceaddress.Config{
		Self: b.id, Address: own.Address, InterBroker: inside, Command: own.Command, CommandTimeout: own.CommandTimeout,
		Store: b.registry, Clients: b.server.ClientsAt, Logger: b.logger,
	}
}

func (b *Broker) serviceAddressError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("understudy.service.address.listener: cannot take %s: %w", b.config.ServiceAddress.Address.Addr(), err)
}

func (b *Broker) hasServiceAddress(endpoint cluster.Endpoint) bool {
	return b.config.ServiceAddress != nil && b.config.ServiceAddress.Listener == endpoint.Listener
}

func (b *Broker) listenConfig(endpoint cluster.Endpoint) (config net.ListenConfig) {
	if b.hasServiceAddress(endpoint) {
		config.Control = serviceaddress.BindAhead
	}
	return config
}

// checkServiceAddress only warns, because a router may translate the addresses that were found for an endpoint.
func (b *Broker) checkServiceAddress(advertised cluster.Endpoint, found []string) {
	if !b.hasServiceAddress(advertised) {
		return
	}
	own := b.config.ServiceAddress.Address
	isOwn := func(host string) bool { return net.ParseIP(host).Equal(own.Addr().AsSlice()) }
	if !slices.ContainsFunc(found, isOwn) || advertised.Port != int32(own.Port()) {
		b.logger.Warn("advertised.listeners does not lead to the service address: correct it, unless the network forwards clients there",
			"listener", advertised.Listener, "advertised", advertised.Address(), "address", own)
	}
}

func (b *Broker) moveServiceAddresses(standing cluster.Standing) {
	if b.addresses != nil {
		b.addresses.Follow(serviceaddress.Health{View: b.witness.View(), Epoch: b.Epoch(), InTouch: b.hasEnsemble() && standing != cluster.Isolated})
	}
}

func (b *Broker) serviceAddressMetrics() (list []metric.Metric) {
	for _, a := range b.addresses.Held() {
		list = append(list, gauge("understudy_service_address_held", 1,
			metric.Label{Name: "address", Value: a.Address.Addr().String()}, metric.Label{Name: "owner", Value: strconv.Itoa(int(a.Owner))}))
	}
	return list
}

// forgetServiceAddress ends the declarations of a broker that has registered without the key. Other brokers do that, too,
// but only while one of them has it.
func (b *Broker) forgetServiceAddress(ctx context.Context) {
	if b.config.ServiceAddress != nil {
		return
	}
	declared, _, _ := b.registry.ServiceAddresses(ctx, false) // after an error, doctor names the znode
	for _, a := range declared {
		if a.Owner == b.id {
			_ = b.registry.ForgetAddress(ctx, a)
		}
	}
}
