package broker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"understudy/internal/process/config"
	"understudy/internal/security/authentication"
	"understudy/internal/streaming/broker/registration"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/registry"
)

// renewalWait is how long a start whose key stores cannot be used waits for the ensemble. Mostly they are just wrong.
const renewalWait = 3 * time.Second

// renewedTLS returns the listeners' TLS with the stores that kafka-configs has set, or nil if none are known. Those of
// server.properties may have expired since, or be gone.
func (b *Broker) renewedTLS(ctx context.Context) map[string]authentication.TLS {
	if len(b.config.TLS) == 0 || b.id == cluster.NoBroker {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, renewalWait)
	defer cancel()
	layers := config.BrokerLayers{Static: b.config.Values}
	err := registration.Ask(ctx, b.sessionConfig(), func(ensemble *registry.Registry) (err error) {
		layers.Dynamic, err = ensemble.BrokerConfig(ctx, b.id)
		return err
	})
	if err != nil || len(layers.Dynamic) == 0 {
		return nil
	}
	stores, _ := layers.Stores() // applyKeystores logs the error
	renewed := maps.Clone(b.config.TLS)
	for listener, settings := range renewed {
		if files, found := stores[listener]; found {
			settings.Keys = files
			renewed[listener] = settings
		}
	}
	return renewed
}

// startKeystores puts the stores that kafka-configs has set into use, before any client connects. Those of
// server.properties are no substitute: they may have a key or an authority that was withdrawn.
func (b *Broker) startKeystores() error {
	layers := b.dynamic.Layers()
	stores, undecrypted := layers.Stores()
	for _, listener := range slices.Sorted(maps.Keys(stores)) {
		endpoint := b.authenticator.Keystore(listener)
		if endpoint == nil || !config.NamesStore(layers.Dynamic, listener) {
			continue
		}
		if err := endpoint.Use(stores[listener]); err != nil {
			return fmt.Errorf("listener %s cannot use the stores that kafka-configs has set: %w; "+
				"restore the files, or change their keys in the znode /config/brokers/%d with kafka-configs --zookeeper", listener, errors.Join(err, undecrypted), b.id)
		}
	}
	return nil
}

// reencryptPasswords stores the dynamic passwords under a new password.encoder.secret, so that the next start does not
// need the old one (Kafka: DynamicBrokerConfig.maybeReEncodePasswords).
func (b *Broker) reencryptPasswords(ctx context.Context) error {
	layers := b.dynamic.Layers()
	if !layers.Reencrypt(maps.Clone(layers.Dynamic)) {
		return nil
	}
	err := b.registry.UpdateEntityConfig(ctx, "brokers", strconv.Itoa(int(b.id)), func(stored map[string]string) { layers.Reencrypt(stored) })
	if err != nil {
		return fmt.Errorf("store the passwords under the new password.encoder.secret: %w", err)
	}
	b.logger.Info("stored the passwords under the new secret; password.encoder.old.secret can be removed")
	return b.dynamic.Load(ctx)
}
