package main

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/platform/port"
	"understudy/internal/process/web"
	"understudy/internal/tools/console"
	"understudy/internal/tools/schemaregistry"
)

// pageAddress is where start and demo show the cluster's page, if the port is free.
const pageAddress = "localhost:9091"

// openPage serves the page of a cluster, and further routes, to this machine: on pageAddress, or on a
// free port. Without an ensemble, there is no page. registryURL is that of a schema registry, or "".
func openPage(ensemble, registryURL string, routes map[string]http.Handler, logger *slog.Logger) (*web.Server, error) {
	schemas, err := schemaregistry.New(registryURL, nil)
	if err != nil {
		return nil, err
	}
	address := pageAddress
	if port.Check("the page", address) != nil {
		address = port.Local(0)
	}
	return console.Start(console.Config{
		Address: address, Ensemble: zkclient.Config{Servers: ensemble}, SchemaRegistry: schemas, Routes: routes, Profiles: profiles(), Logger: logger,
	})
}

// withPage is a server that stops together with its page.
type withPage struct {
	service
	page *web.Server
}

// addPage serves the console of a server's cluster. It does nothing if the address is empty.
// If it fails, it stops the server.
func addPage(running service, config console.Config, logger *slog.Logger) (service, error) {
	if config.Address == "" {
		return running, nil
	}
	config.Profiles, config.Logger = profiles(), logger
	page, err := console.Start(config)
	if err != nil {
		return nil, errors.Join(err, stopWithin(logger, shutdownBound, running))
	}
	return withPage{running, page}, nil
}

func (s withPage) Stop(ctx context.Context) error {
	return errors.Join(s.page.Stop(ctx), s.service.Stop(ctx))
}

// here returns the address at which this machine reaches a server that listens on address.
func here(address string) string {
	host, number, err := net.SplitHostPort(address)
	if ip := net.ParseIP(host); err != nil || ip == nil || !ip.IsUnspecified() {
		return address
	}
	return net.JoinHostPort("localhost", number)
}
