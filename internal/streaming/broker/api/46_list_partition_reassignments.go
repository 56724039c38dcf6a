package api

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/wire"
)

// ListPartitionReassignments (key 46), version 0, served by the active controller.

func (h *controlHandlers) listReassignmentsAPI() api {
	return api{key: 46, max: 0, handle: h.handleListPartitionReassignments, needs: onCluster(access.Describe)}
}

func (h *controlHandlers) handleListPartitionReassignments(request *wire.Request) {
	h.controller.ListPartitionReassignments(request.Body.(*kmsg.ListPartitionReassignmentsRequest),
		func(response *kmsg.ListPartitionReassignmentsResponse) {
			response.ErrorMessage = saidOfReassignments(response.ErrorCode, response.ErrorMessage)
			request.Reply(response)
		})
}

// saidOfReassignments returns the message of the whole response. Apache's broker has an empty one
// for success.
func saidOfReassignments(code int16, message *string) *string {
	switch {
	case message != nil:
		return message
	case code == 0:
		return kmsg.StringPtr("")
	case code == kerr.NotController.Code:
		return refusal.Message(errNotController)
	}
	return nil
}
