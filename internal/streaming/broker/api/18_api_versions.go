package api

import (
	"regexp"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/wire"
	"understudy/internal/streaming/witness"
)

// ApiVersions (key 18), versions 0 to 4: the APIs that this broker serves. v3 the client's name and
// version (KIP-511); v4 features whose lowest level is 0. Package wire responds to newer versions.
//
// Other brokers of understudy also use it to ask whether this one answers, who it is, and whether their user has its right.

func (h *clusterHandlers) apiVersionsAPI() api {
	return api{key: 18, max: 4, handle: h.handleApiVersions, open: true}
}

// The feature by which producers know that each transaction has its own epoch (KIP-890 part 2).
const (
	transactionFeature = "transaction.version"
	transactionVersion = 2
)

// kafka39Versions has Kafka 3.9's newest version of the APIs of which this broker serves a later one.
var kafka39Versions = map[int16]int16{0: 11, 26: 4, 28: 4, 68: 0, 69: 0}

// softwareName is the rule for a client's name and version (ApiVersionsRequest.java).
var softwareName = regexp.MustCompile(`^[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?$`)

func (h *clusterHandlers) handleApiVersions(request *wire.Request) {
	body := request.Body.(*kmsg.ApiVersionsRequest)
	response := respond[*kmsg.ApiVersionsResponse](request)
	response.FinalizedFeaturesEpoch = -1
	if isLoggingIn(request) {
		response.ErrorCode = kerr.IllegalSaslState.Code
		request.Reply(response)
		return
	}
	if request.Version == 0 && h.isPing(request) {
		request.Reply(h.witness.Pong(response))
		return
	}
	if h.isPing(request) && h.witness.AnswerProbe(body, response) {
		request.Reply(response)
		return
	}
	if request.ClientID == witness.ClientID && body.ClientSoftwareName == witness.TrialName {
		response.ErrorCode = refusal.Code(h.may(request, access.ClusterAction, access.Cluster))
		request.Reply(response)
		return
	}
	if wire.TellID(body, response, int32(h.id)) {
		request.Reply(response)
		return
	}
	if request.Version >= 3 && !(softwareName.MatchString(body.ClientSoftwareName) && softwareName.MatchString(body.ClientSoftwareVersion)) {
		response.ErrorCode = kerr.InvalidRequest.Code
		request.Reply(response)
		return
	}
	epoch, ours := h.mixed.Features()
	if h.config.HideKafka4 && ours {
		epoch, ours = epoch+1, false // this answer wins over that of a broker without the key
	}
	response.FinalizedFeaturesEpoch = epoch
	if ours {
		if request.Version >= 4 { // Java's clients 2.7 to 3.7 fail at a lowest level of 0 (KAFKA-17011)
			response.SupportedFeatures = []kmsg.ApiVersionsResponseSupportedFeature{{Name: transactionFeature, MaxVersion: transactionVersion}}
		}
		response.FinalizedFeatures = []kmsg.ApiVersionsResponseFinalizedFeature{
			{Name: transactionFeature, MinVersionLevel: transactionVersion, MaxVersionLevel: transactionVersion},
		}
	}
	for _, api := range h.served {
		key := kmsg.ApiVersionsResponseApiKey{ApiKey: api.key, MinVersion: api.min, MaxVersion: api.max}
		if newest, differs := kafka39Versions[api.key]; differs && h.config.HideKafka4 {
			key.MaxVersion = newest
		}
		response.ApiKeys = append(response.ApiKeys, key)
	}
	request.Reply(response)
}
