package wire

import (
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
)

// privateTagsFrom is far above the numbers of Kafka's tagged fields.
const privateTagsFrom = 10000

// AddPrivate adds one of understudy's tagged fields to a part of the response, if the caller has asked for such fields.
// Some clients cannot skip an unknown one.
func (r *Request) AddPrivate(to *kmsg.Tags, tag uint32, value []byte) {
	if r.asksForPrivate() {
		to.Set(tag, value)
	}
}

// asksForPrivate reports whether the caller has given our name, or sent such a field itself. A Carrier has only our callers.
func (r *Request) asksForPrivate() (asks bool) {
	if r.carried != nil || r.FromUnderstudy() {
		return true
	}
	if inquiry, is := r.Body.(*kmsg.ListOffsetsRequest); is && cluster.BrokerID(inquiry.ReplicaID) == cluster.DebugReplica {
		return true // controllers of early versions give no name
	}
	if tags := reflect.ValueOf(r.Body).Elem().FieldByName("UnknownTags"); tags.IsValid() {
		tags.Addr().Interface().(*kmsg.Tags).Each(func(tag uint32, _ []byte) { asks = asks || tag >= privateTagsFrom })
	}
	return asks
}
