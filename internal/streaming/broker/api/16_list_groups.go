package api

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/wire"
)

// ListGroups (key 16), versions 0 to 5: the groups that this broker coordinates. v4 filter
// by state (KIP-518); v5 filter by type: classic or consumer.

func (h *groupHandlers) listGroupsAPI() api { return api{key: 16, max: 5, handle: h.handleListGroups} }

func (h *groupHandlers) handleListGroups(request *wire.Request) {
	body := request.Body.(*kmsg.ListGroupsRequest)
	response := respond[*kmsg.ListGroupsResponse](request)
	all := h.may(request, access.Describe, access.Cluster) == nil
	groups, err := h.groups.List()
	response.ErrorCode = refusal.Code(err)
	for i := range groups {
		if !passes(body.StatesFilter, groups[i].State) || !passes(body.TypesFilter, groups[i].Type) {
			continue
		}
		if !all && h.may(request, access.Describe, access.Group(groups[i].Group)) != nil {
			continue
		}
		listed := kmsg.NewListGroupsResponseGroup()
		listed.Group, listed.ProtocolType, listed.GroupState, listed.GroupType = groups[i].Group, groups[i].ProtocolType, groups[i].State, groups[i].Type
		response.Groups = append(response.Groups, listed)
	}
	request.Reply(response)
}

// passes reports whether a filter has a value. An empty filter accepts all values.
func passes(filter []string, value string) bool {
	return len(filter) == 0 || slices.ContainsFunc(filter, func(allowed string) bool { return strings.EqualFold(allowed, value) })
}
