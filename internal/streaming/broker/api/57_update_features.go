package api

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/wire"
)

// UpdateFeatures (key 57), versions 0 and 1: the controller refuses every update, as Kafka's does in ZooKeeper mode,
// where there are no features. v1 kinds of downgrade, and ValidateOnly.

func (h *controlHandlers) updateFeaturesAPI() api {
	return api{key: 57, max: 1, handle: h.handleUpdateFeatures, needs: onCluster(access.Alter)}
}

func (h *controlHandlers) handleUpdateFeatures(request *wire.Request) {
	response := respond[*kmsg.UpdateFeaturesResponse](request)
	if !h.controller.Active() {
		response.ErrorCode = kerr.NotController.Code
		request.Reply(response)
		return
	}
	answered := map[string]bool{}
	for _, update := range request.Body.(*kmsg.UpdateFeaturesRequest).FeatureUpdates {
		if answered[update.Feature] {
			continue
		}
		answered[update.Feature] = true
		message := "The feature is not supported: a cluster in ZooKeeper mode has none to update."
		if update.Feature == transactionFeature {
			message = "The feature cannot be updated: it is on while all brokers run understudy, unless understudy.hide.kafka4 is set."
		}
		response.Results = append(response.Results, kmsg.UpdateFeaturesResponseResult{
			Feature: update.Feature, ErrorCode: kerr.InvalidRequest.Code, ErrorMessage: &message,
		})
	}
	request.Reply(response)
}
