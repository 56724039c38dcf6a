package api

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/process/config"
	"understudy/internal/security/keystore"
	"understudy/internal/streaming/access"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/wire"
)

// AlterConfigs (key 33), versions 0 to 2: replaces all overrides of a topic, of this broker,
// or of all brokers (broker ""). Any broker serves it and writes to ZooKeeper itself; every
// broker then reads the change.

func (h *configHandlers) alterConfigsAPI() api {
	return api{key: 33, max: 2, administer: h.handleAlterConfigs}
}

func (h *configHandlers) handleAlterConfigs(request *wire.Request, store Store) {
	body := request.Body.(*kmsg.AlterConfigsRequest)
	response := respond[*kmsg.AlterConfigsResponse](request)
	for i := range body.Resources {
		asked := &body.Resources[i]
		overrides := map[string]string{}
		err := distinctKeys(len(asked.Configs), func(i int) string { return asked.Configs[i].Name })
		for _, entry := range asked.Configs {
			if err == nil && entry.Value == nil {
				err = refusal.New(kerr.InvalidRequest, "Null value not supported for : %s", entry.Name)
			}
			if err != nil {
				break
			}
			overrides[entry.Name] = *entry.Value
		}
		if err == nil {
			err = h.may(request, access.AlterConfigs, configured(asked.ResourceType, asked.ResourceName))
		}
		if err == nil {
			err = h.alterResource(store, request, asked.ResourceType, asked.ResourceName, body.ValidateOnly,
				func(map[string]string) (map[string]string, error) { return overrides, nil })
		}
		answer := kmsg.NewAlterConfigsResponseResource()
		answer.ResourceType, answer.ResourceName = asked.ResourceType, asked.ResourceName
		answer.ErrorCode, answer.ErrorMessage = h.code(err), refusal.Message(err)
		response.Resources = append(response.Resources, answer)
	}
	request.Reply(response)
}

// distinctKeys refuses duplicate keys.
func distinctKeys(count int, name func(int) string) error {
	seen := make(map[string]bool, count)
	for i := range count {
		if seen[name(i)] {
			return refusal.New(kerr.InvalidRequest, "Error due to duplicate config keys")
		}
		seen[name(i)] = true
	}
	return nil
}

// alterResource calls edit with a resource's overrides, checks the result and writes it.
func (h *configHandlers) alterResource(store Store, request *wire.Request, kind kmsg.ConfigResourceType, name string, validateOnly bool, edit ConfigEdit) (err error) {
	ctx, cancel := h.storeContext()
	defer cancel()
	var changes string
	noting := noteChanges(kind, edit, &changes)
	switch kind {
	case kmsg.ConfigResourceTypeTopic:
		err = h.alterTopicConfig(ctx, store, name, validateOnly, noting)
	case kmsg.ConfigResourceTypeBroker:
		named, _ := edit(nil) // if this fails, so does the edit of the present settings
		err = h.alterBrokerConfig(ctx, store, name, validateOnly, noting, named)
	default:
		return refusal.New(kerr.InvalidRequest, "AlterConfigs is only supported for topics and brokers, but resource type is %v", kind)
	}
	if !validateOnly {
		h.audit(request, err, "change settings", "resource", kind, "name", name, "settings", changes)
	}
	return err
}

func (h *configHandlers) alterTopicConfig(ctx context.Context, store Store, topic string, validateOnly bool, edit ConfigEdit) error {
	if topic == "" {
		return refusal.New(kerr.InvalidRequest, "Default topic resources are not allowed.")
	}
	if exists, err := h.hasTopic(ctx, store, topic); err != nil {
		return err
	} else if !exists {
		if _, err := edit(nil); err != nil {
			return err
		}
		return refusal.New(kerr.UnknownTopicOrPartition, "The topic '%s' does not exist.", topic)
	}
	return store.AlterTopicConfig(ctx, topic, validateOnly, func(current map[string]string) (map[string]string, error) {
		stored := maps.Clone(current)
		next, err := edit(current)
		if err != nil {
			return nil, err
		}
		if err := h.layers().CheckTopicChange(stored, next); err != nil {
			return nil, refuseConfig(err, "Invalid config value for resource "+topic+": ")
		}
		return next, h.mayConfigure(topic, stored, next)
	})
}

func (h *configHandlers) alterBrokerConfig(ctx context.Context, store Store, name string, validateOnly bool, edit ConfigEdit, named map[string]string) error {
	id := cluster.NoBroker // the cluster-wide default
	if name != "" {
		number, err := strconv.ParseInt(name, 10, 32)
		switch {
		case err != nil:
			return refusal.New(kerr.InvalidRequest, "Node id must be an integer, but it is: %s", name)
		case cluster.BrokerID(number) != h.id:
			return refusal.New(kerr.InvalidRequest, "Unexpected broker id, expected %d, but received %s", h.id, name)
		}
		id = h.id
	}
	var moved []cluster.Endpoint // nil: the broker keeps its addresses
	err := store.AlterBrokerConfig(ctx, id, validateOnly, func(current map[string]string) (map[string]string, error) {
		next, err := edit(current)
		if err != nil {
			return nil, err
		}
		layers := h.layers()
		if name == "" {
			layers.DynamicDefault = current
		} else {
			layers.Dynamic = current
		}
		if err := layers.CheckDynamic(next, name == ""); err != nil {
			return nil, refuseDynamic(err)
		}
		if name == "" {
			return next, nil
		}
		if moved = nil; next["advertised.listeners"] != current["advertised.listeners"] {
			if moved, err = h.advertises(config.BrokerLayers{Static: layers.Static, Dynamic: next}); err != nil {
				return nil, refuseDynamic(err)
			}
		}
		return h.checkKeystores(layers, next, named)
	})
	if err == nil && moved != nil && !validateOnly {
		h.awaitEndpoints(ctx, moved)
	}
	return err
}

// endpointsWait bounds awaitEndpoints: there may be no controller.
const endpointsWait = 3 * time.Second

// awaitEndpoints waits until this broker tells clients its new addresses. Tests start their clients as soon as
// they have the response, and the old addresses often lead nowhere.
func (h *configHandlers) awaitEndpoints(ctx context.Context, endpoints []cluster.Endpoint) {
	ctx, cancel := h.runner.WithTimeout(ctx, endpointsWait)
	defer cancel()
	_, _ = h.metadata.WaitFor(ctx, func(image *metadata.Image) bool { // the change is stored in any case
		self, found := image.Broker(h.id)
		return found && slices.Equal(self.Endpoints, endpoints)
	})
}

func refuseDynamic(err error) error {
	return refusal.New(kerr.InvalidRequest, "%s", strings.TrimPrefix(err.Error(), "configuration: "))
}

// checkKeystores returns the new settings of this broker as they are stored, if the files that they name can be used.
// named are the settings in the request: one that repeats a path asks for the file's new content.
// The client does not learn what is in a file, nor whether there is one.
func (h *configHandlers) checkKeystores(layers config.BrokerLayers, next, named map[string]string) (map[string]string, error) {
	stored, err := layers.Encrypted(next)
	if err != nil {
		return nil, refuseDynamic(err)
	}
	before, _ := layers.Stores() // what cannot be decrypted may be about to be corrected
	layers.Dynamic = stored
	after, _ := layers.Stores() // the same, so that other settings can still be changed
	for _, listener := range slices.Sorted(maps.Keys(after)) {
		endpoint := h.authenticator.Keystore(listener)
		if endpoint == nil || after[listener] == before[listener] && !config.NamesStore(named, listener) {
			continue
		}
		if err := config.CheckNamedFiles(named, listener, after[listener]); err != nil {
			return nil, refuseDynamic(err)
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
