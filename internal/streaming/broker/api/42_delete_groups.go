package api

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/wire"
)

// DeleteGroups (key 42), versions 0 to 2.

func (h *groupHandlers) deleteGroupsAPI() api {
	return api{key: 42, max: 2, handle: h.handleDeleteGroups}
}

func (h *groupHandlers) handleDeleteGroups(request *wire.Request) {
	body := request.Body.(*kmsg.DeleteGroupsRequest)
	response := respond[*kmsg.DeleteGroupsResponse](request)
	named := map[string]bool{} // one answer for each name, as in Kafka
	body.Groups = slices.DeleteFunc(body.Groups, func(id string) bool {
		again := named[id]
		named[id] = true
		return again
	})
	response.Groups = make([]kmsg.DeleteGroupsResponseGroup, len(body.Groups))
	left := newCountdown(len(body.Groups), func() { request.Reply(response) })
	for i, id := range body.Groups {
		response.Groups[i].Group = id
		if err := h.may(request, access.Delete, access.Group(id)); err != nil {
			response.Groups[i].ErrorCode = refusal.Code(err)
			left.one()
			continue
		}
		h.groups.Delete(id, func(err *kerr.Error) {
			h.audit(request, kerr.ErrorForCode(refusal.Code(err)), "delete group", "group", clipped(id))
			response.Groups[i].ErrorCode = refusal.Code(err)
			left.one()
		})
	}
	left.one()
}
