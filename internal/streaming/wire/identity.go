package wire

import (
	"encoding/binary"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
)

// A name can lead to another broker for a moment, as when pods exchange their addresses. A connection from that moment
// would stay with the wrong broker, which refuses the requests, but never closes it.

// brokerIDTag is a tagged field of ApiVersions. In a request it has no value. The response then has nothing but the id of
// the broker, as an int32. Apache's brokers ignore it.
const brokerIDTag = 10011

// Expect ends the connection if another broker than this one answers, and then calls wrong, which must not block. It
// does not wait: later requests are sent at once, and fail before their responses are delivered.
func (c *Client) Expect(broker int32, wrong func()) {
	request := versionsRequest()
	request.UnknownTags.Set(brokerIDTag, nil)
	c.Start(request, func(response kmsg.Response, err error) {
		if err != nil {
			return
		}
		value, _ := cluster.Tagged(&response.(*kmsg.ApiVersionsResponse).UnknownTags, brokerIDTag)
		if len(value) == 4 && int32(binary.BigEndian.Uint32(value)) != broker {
			c.fail(fmt.Errorf("broker %d answers at %s, not broker %d", int32(binary.BigEndian.Uint32(value)), c.conn.RemoteAddr(), broker))
			wrong()
		}
	})
}

// TellID completes the response if the request is from Expect, and reports whether it is.
func TellID(request *kmsg.ApiVersionsRequest, response *kmsg.ApiVersionsResponse, broker int32) (asked bool) {
	if asked = hasTag(&request.UnknownTags, brokerIDTag); asked {
		response.UnknownTags.Set(brokerIDTag, binary.BigEndian.AppendUint32(nil, uint32(broker)))
	}
	return asked
}

func hasTag(tags *kmsg.Tags, wanted uint32) bool {
	_, has := cluster.Tagged(tags, wanted)
	return has
}
