package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"understudy/internal/platform/port"
	"understudy/internal/process/config"
	"understudy/internal/process/container"
	"understudy/internal/process/server"
	registry "understudy/internal/schemas/service"
)

// checkContainerRegistry finds the likely mistakes before a server starts. The address is empty without a registry.
func checkContainerRegistry(address string, settings *config.Broker) error {
	if address == "" {
		return nil
	}
	if err := server.CheckOpenToAll(settings); err != nil {
		return fmt.Errorf("%s: %w", container.RegistryVariable, err)
	}
	return port.Check(container.RegistryVariable, address)
}

// withRegistry is a broker that stops after its schema registry.
type withRegistry struct {
	service
	registry *registry.Service
}

// addRegistry starts a schema registry next to a broker, and returns its URL. It does nothing if the address is empty.
// If it fails, it stops the running servers.
func addRegistry(running service, address string, settings *config.Broker, broker *server.Broker, logger *slog.Logger) (service, string, error) {
	if address == "" {
		return running, "", nil
	}
	started, err := registry.Start(registry.Config{Address: address, Client: server.RegistryClient(settings, broker.Broker), Logger: logger})
	if err != nil {
		return nil, "", errors.Join(err, stopWithin(logger, shutdownBound, running))
	}
	return withRegistry{running, started}, started.URL(), nil
}

func (s withRegistry) Stop(ctx context.Context) error {
	return errors.Join(s.registry.Close(), s.service.Stop(ctx))
}
