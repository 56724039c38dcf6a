package api

import (
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/process/faults"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/wire"
)

// noteRefused makes a provoked refusal count like a real one.
func (h *partitionHandlers) noteRefused(request *kmsg.ProduceRequest, cause error) {
	refusing := produce{h: h}
	for _, topic := range request.Topics {
		for _, p := range topic.Partitions {
			if records, err := cutProduced(p.Records); err == nil {
				part := records.part(cluster.TopicPartition{Topic: topic.Topic, Partition: p.Partition})
				refusing.refuse(&part, cause)
			}
		}
	}
}

// withFaults puts the faults that a test provokes before an API's handler. Requests of other brokers
// are spared: how many there are, and when, depends on the moment, and the test would not repeat.
func (h *Handlers) withFaults(api *api, handle func(*wire.Request)) func(*wire.Request) {
	if h.faults == nil || api.exempt {
		return handle
	}
	h.faults.Serves(api.key)
	view := &faults.View{
		Running: h.running,
		TopicName: func(id [16]byte) string {
			name, _ := h.metadata.Image().TopicName(id)
			return name
		},
		ListBrokers: func(request *wire.Request, response *kmsg.MetadataResponse) {
			listBrokers(request, h.metadata.Image(), response)
		},
		Refused: h.partitions.noteRefused,
	}
	return func(request *wire.Request) {
		// Brokers use their id as client id.
		if id, err := strconv.Atoi(request.ClientID); fromBroker(request) || h.isPing(request) || err == nil && h.metadata.Image().Alive(cluster.BrokerID(id)) {
			handle(request)
			return
		}
		h.faults.Serve(request, view, handle)
	}
}
