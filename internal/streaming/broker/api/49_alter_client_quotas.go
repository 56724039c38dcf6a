package api

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/quota"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/wire"
)

// AlterClientQuotas (key 49), versions 0 and 1 (KIP-546): sets and removes quotas of users, client
// ids and addresses. Any broker writes them to ZooKeeper, from where all brokers read them.

func (h *quotaHandlers) alterQuotasAPI() api {
	return api{key: 49, max: 1, administer: h.handleAlterQuotas, needs: onCluster(access.AlterConfigs), refuse: refuseAlterQuotas}
}

// refuseAlterQuotas returns the same error for each entity of the request.
func refuseAlterQuotas(request *wire.Request, err error) {
	body := request.Body.(*kmsg.AlterClientQuotasRequest)
	response := respond[*kmsg.AlterClientQuotasResponse](request)
	for i := range body.Entries {
		response.Entries = append(response.Entries, alteredQuota(askedEntity(&body.Entries[i]), err))
	}
	request.Reply(response)
}

func alteredQuota(entity quota.Names, err error) kmsg.AlterClientQuotasResponseEntry {
	answer := kmsg.AlterClientQuotasResponseEntry{ErrorCode: refusal.Code(err), ErrorMessage: refusal.Message(err)}
	for kind, name := range entity {
		answer.Entity = append(answer.Entity, kmsg.AlterClientQuotasResponseEntryEntity{Type: kind, Name: name})
	}
	return answer
}

func askedEntity(asked *kmsg.AlterClientQuotasRequestEntry) quota.Names {
	entity := quota.Names{}
	for _, part := range asked.Entity {
		entity[part.Type] = part.Name
	}
	return entity
}

func (h *quotaHandlers) handleAlterQuotas(request *wire.Request, store Store) {
	body := request.Body.(*kmsg.AlterClientQuotasRequest)
	response := respond[*kmsg.AlterClientQuotasResponse](request)
	answered := map[string]int{} // an entity gets one answer, about its last entry
	for i := range body.Entries {
		entity := askedEntity(&body.Entries[i])
		err := h.alterQuota(store, entity, body.Entries[i].Ops, body.ValidateOnly)
		if !body.ValidateOnly {
			h.auditQuota(request, err, &body.Entries[i])
		}
		h.code(err) // logs it if it is unexpected
		answer := alteredQuota(entity, err)
		if at, again := answered[entityKey(entity)]; again {
			response.Entries[at] = answer
			continue
		}
		answered[entityKey(entity)] = len(response.Entries)
		response.Entries = append(response.Entries, answer)
	}
	request.Reply(response)
}

func (h *quotaHandlers) auditQuota(request *wire.Request, err error, entry *kmsg.AlterClientQuotasRequestEntry) {
	var names, changes []string
	for _, part := range entry.Entity {
		names = append(names, part.Type+"="+cmp.Or(textOrEmpty(part.Name), "<default>"))
	}
	for _, op := range entry.Ops {
		if op.Remove {
			changes = append(changes, "-"+clipped(op.Key))
		} else {
			changes = append(changes, op.Key+"="+strconv.FormatFloat(op.Value, 'f', -1, 64))
		}
	}
	h.audit(request, err, "change quotas", "entity", strings.Join(names, " "), "settings", strings.Join(changes, " "))
}

// entityKey is different for different entities.
func entityKey(e quota.Names) string {
	var key strings.Builder
	for _, kind := range slices.Sorted(maps.Keys(e)) {
		key.WriteString(strconv.Quote(kind))
		if name := e[kind]; name != nil {
			key.WriteString(strconv.Quote(*name))
		}
		key.WriteByte(',')
	}
	return key.String()
}

// alterQuota carries out all operations on an entity's quotas, or none.
func (h *quotaHandlers) alterQuota(store Store, entity quota.Names, ops []kmsg.AlterClientQuotasRequestEntryOp, validateOnly bool) error {
	if err := checkEntity(entity); err != nil {
		return err
	}
	ctx, cancel := h.storeContext()
	defer cancel()
	if address := entity[quota.AddressType]; address != nil {
		if _, err := quota.Resolve(ctx, *address); err != nil {
			return refusal.Wrap(kerr.InvalidRequest, err)
		}
	}
	return store.AlterClientConfig(ctx, entity, validateOnly, func(settings map[string]string) (_ map[string]string, err error) {
		for _, op := range ops {
			if op.Remove {
				delete(settings, op.Key)
			} else if settings[op.Key], err = quotaText(entity, op.Key, op.Value); err != nil {
				return nil, err
			}
		}
		return settings, nil
	})
}

// checkEntity returns what is wrong with an entity, or nil.
func checkEntity(e quota.Names) error {
	for part, name := range e {
		switch {
		case part != quota.UserType && part != quota.ClientType && part != quota.AddressType:
			return refusal.New(kerr.InvalidRequest, "Unhandled client quota entity type: %s", part)
		case name != nil && *name == "":
			return refusal.New(kerr.InvalidRequest, "Empty %s not supported", part)
		}
	}
	if _, ofAddress := e[quota.AddressType]; ofAddress && len(e) > 1 {
		return refusal.New(kerr.InvalidRequest, "Invalid quota entity combination, IP entity should not be used with user/client ID entity.")
	}
	if len(e) == 0 {
		return refusal.New(kerr.InvalidRequest, "Invalid empty client quota entity")
	}
	return nil
}

// quotasOf returns the quotas that an entity can have. Those that are whole numbers have
// their largest value, and others 0.
func quotasOf(entity quota.Names) map[string]float64 {
	if _, ofAddress := entity[quota.AddressType]; ofAddress {
		return map[string]float64{quota.ConnectionRate: math.MaxInt32}
	}
	return map[string]float64{quota.ProducerByteRate: math.MaxInt64, quota.ConsumerByteRate: math.MaxInt64, quota.RequestTime: 0, quota.MutationRate: 0}
}

// quotaText returns a quota as its znode has it.
func quotaText(entity quota.Names, key string, value float64) (string, error) {
	largest, found := quotasOf(entity)[key]
	whole := math.Round(value)
	const tolerance = 1e-6 // Kafka's
	switch {
	case !found:
		return "", refusal.New(kerr.InvalidRequest, "Invalid configuration key %s", key)
	case math.IsNaN(value) || math.IsInf(value, 0) || key == quota.ConnectionRate && value < 0:
		return "", refusal.New(kerr.InvalidRequest, "Invalid value %v for configuration %s", value, key)
	case largest == 0:
		return strconv.FormatFloat(value, 'f', -1, 64), nil
	case math.Abs(whole-value) > tolerance || math.Abs(whole) > largest:
		return "", refusal.New(kerr.InvalidRequest, "Configuration %s must be a whole number of at most %.0f", key, largest)
	case whole == math.MaxInt64:
		return strconv.Itoa(math.MaxInt64), nil
	}
	return strconv.FormatInt(int64(whole), 10), nil
}
