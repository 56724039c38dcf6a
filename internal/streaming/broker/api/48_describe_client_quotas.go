package api

import (
	"context"
	"errors"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/quota"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/wire"
)

// DescribeClientQuotas (key 48), versions 0 and 1 (KIP-546): the quotas of users, client ids and
// addresses that match a filter, as ZooKeeper has them.

// quotaHandlers read and change the quotas of clients.
type quotaHandlers struct {
	*node
}

func (h *quotaHandlers) describeQuotasAPI() api {
	return api{key: 48, max: 1, administer: h.handleDescribeQuotas, needs: onCluster(access.DescribeConfigs), refuse: refuseDescribeQuotas}
}

func refuseDescribeQuotas(request *wire.Request, err error) {
	response := respond[*kmsg.DescribeClientQuotasResponse](request)
	response.ErrorCode, response.ErrorMessage = refusal.Code(err), refusal.Message(err)
	request.Reply(response)
}

func (h *quotaHandlers) handleDescribeQuotas(request *wire.Request, store Store) {
	filter, err := quotaFilterOf(request.Body.(*kmsg.DescribeClientQuotasRequest))
	if err != nil {
		refuseDescribeQuotas(request, err)
		return
	}
	response := respond[*kmsg.DescribeClientQuotasResponse](request)
	entries, err := h.describeQuotas(store, filter)
	response.ErrorCode, response.ErrorMessage, response.Entries = h.code(err), refusal.Message(err), entries
	if err == nil {
		response.ErrorMessage = new(string) // Kafka's default is not null
	}
	request.Reply(response)
}

// quotaFilter has the wanted names by type. With strict, an entity must not have other types.
type quotaFilter struct {
	wanted map[string]wantedName
	strict bool
}

// wantedName is one name, the default if it is nil, or any name.
type wantedName struct {
	name *string
	any  bool
}

// errMatchType becomes UNKNOWN_SERVER_ERROR, as in Apache's broker.
var errMatchType = errors.New("unknown match type, or no name to match")

// quotaFilterOf checks a filter in the order of Kafka's checks (ZkAdminManager.describeClientQuotas).
func quotaFilterOf(body *kmsg.DescribeClientQuotasRequest) (quotaFilter, error) {
	filter := quotaFilter{wanted: map[string]wantedName{}, strict: body.Strict}
	for _, component := range body.Components {
		if component.MatchType < kmsg.QuotasMatchTypeExact || component.MatchType > kmsg.QuotasMatchTypeAny ||
			component.MatchType == kmsg.QuotasMatchTypeExact && component.Match == nil {
			return filter, errMatchType
		}
	}
	for _, component := range body.Components {
		kind := component.EntityType
		_, twice := filter.wanted[kind]
		switch {
		case kind == "":
			return filter, refusal.New(kerr.InvalidRequest, "Unexpected empty filter component entity type")
		case kind != quota.UserType && kind != quota.ClientType && kind != quota.AddressType:
			return filter, refusal.New(kerr.UnsupportedVersion, "Custom entity type '%s' not supported", kind)
		case twice:
			return filter, refusal.New(kerr.InvalidRequest, "Duplicate %s filter component entity type", kind)
		}
		wanted := wantedName{any: component.MatchType == kmsg.QuotasMatchTypeAny}
		if component.MatchType == kmsg.QuotasMatchTypeExact {
			wanted.name = component.Match
		}
		filter.wanted[kind] = wanted
	}
	if _, address := filter.wanted[quota.AddressType]; address && len(filter.wanted) > 1 {
		return filter, refusal.New(kerr.InvalidRequest,
			"Invalid entity filter component combination, IP filter component should not be used with user or clientId filter component.")
	}
	return filter, nil
}

func (f *quotaFilter) matches(entity quota.Names) bool {
	for kind, wanted := range f.wanted {
		name, named := entity[kind]
		switch {
		case !named:
			return false
		case wanted.any:
		case (name == nil) != (wanted.name == nil), name != nil && *name != *wanted.name:
			return false
		}
	}
	return !f.strict || len(entity) == len(f.wanted)
}

// each visits at least the entities that match. A client id can be below any user, so a filter that names no user needs
// all entities, unless it is strict.
func (f *quotaFilter) each(ctx context.Context, store Store, visit func(quota.Names, map[string]string)) error {
	named := quota.Names{}
	for kind, wanted := range f.wanted {
		if !wanted.any {
			named[kind] = wanted.name
		}
	}
	_, ofUser := named[quota.UserType]
	_, ofClient := named[quota.ClientType]
	if len(named) == 0 || ofClient && !ofUser && !(f.strict && len(f.wanted) == 1) {
		return store.EachClientConfig(ctx, visit)
	}
	return store.EachClientConfigOf(ctx, named, ofUser && !ofClient, visit)
}

func (h *quotaHandlers) describeQuotas(store Store, filter quotaFilter) ([]kmsg.DescribeClientQuotasResponseEntry, error) {
	ctx, cancel := h.storeContext()
	defer cancel()
	entries := []kmsg.DescribeClientQuotasResponseEntry{} // null only with an error
	err := filter.each(ctx, store, func(entity quota.Names, settings map[string]string) {
		entry := kmsg.NewDescribeClientQuotasResponseEntry()
		for key := range quotasOf(entity) {
			if value, err := strconv.ParseFloat(settings[key], 64); err == nil {
				entry.Values = append(entry.Values, kmsg.DescribeClientQuotasResponseEntryValue{Key: key, Value: value})
			}
		}
		if len(entry.Values) == 0 || !filter.matches(entity) {
			return
		}
		for kind, name := range entity {
			entry.Entity = append(entry.Entity, kmsg.DescribeClientQuotasResponseEntryEntity{Type: kind, Name: name})
		}
		entries = append(entries, entry)
	})
	if err != nil {
		return nil, err
	}
	return entries, nil
}
