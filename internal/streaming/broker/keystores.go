package broker

import (
	"errors"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/process/config"
	"understudy/internal/security/keystore"
	"understudy/internal/streaming/refusal"
)

// applyKeystores reads the key stores and trust stores that the dynamic configuration names. As in Kafka, any change of
// the broker's configuration has them read again.
func (b *Broker) applyKeystores() {
	stores, err := b.dynamic.layers().Stores()
	for _, listener := range slices.Sorted(maps.Keys(stores)) {
		if endpoint := b.authenticator.Keystore(listener); endpoint != nil {
			err = errors.Join(err, endpoint.Use(stores[listener]))
		}
	}
	if err != nil {
		b.logger.Error("cannot read new certificates; the old ones stay in use", "error", err)
	}
}

// checkKeystores returns the new settings of this broker as they are stored, if the files that they name can be used.
// The client does not learn what is in a file, nor whether there is one.
func (h *configHandlers) checkKeystores(layers config.BrokerLayers, next map[string]string) (map[string]string, error) {
	stored, err := layers.Encrypted(next)
	if err != nil {
		return nil, refuseDynamic(err)
	}
	before, _ := layers.Stores() // what cannot be decrypted may be about to be corrected
	layers.Dynamic = stored
	after, _ := layers.Stores() // the same, so that other settings can still be changed
	for _, listener := range slices.Sorted(maps.Keys(after)) {
		endpoint := h.authenticator.Keystore(listener)
		if endpoint == nil || after[listener] == before[listener] {
			continue
		}
		err := endpoint.Check(after[listener], layers.StoreChanges())
		if change := keystore.ChangeError(""); errors.As(err, &change) {
			return nil, refusal.New(kerr.InvalidRequest, "listener %s: %s", listener, change)
		}
		if err != nil {
			h.logger.Warn("refusing a change of key stores", "listener", listener, "error", err)
			return nil, refusal.New(kerr.InvalidRequest, "listener %s: its key store or trust store cannot be used; the broker's log says why", listener)
		}
	}
	return stored, nil
}
