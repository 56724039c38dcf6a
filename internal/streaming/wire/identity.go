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

// Expect ends the connection if another broker than this one answers, and then calls wrong. It does not wait: later
// requests are sent at once, and fail before their responses are delivered. In the end it calls done, with the answer
// if that is from Apache's broker. Neither function may block.
func (c *Client) Expect(broker int32, wrong func(), done func(apaches *kmsg.ApiVersionsResponse)) {
	c.Start(IDRequest(), func(response kmsg.Response, err error) {
		if err != nil {
			c.fail(err)
			done(nil)
			return
		}
		answer := response.(*kmsg.ApiVersionsResponse)
		id, ours := ToldID(answer)
		if !ours {
			done(answer)
			return
		}
		if id != broker {
			c.fail(fmt.Errorf("broker %d answers at %s, not broker %d", id, c.conn.RemoteAddr(), broker))
			wrong()
		}
		done(nil)
	})
}

// IDRequest returns a request that a broker of understudy answers with its id, and any other with its versions.
func IDRequest() *kmsg.ApiVersionsRequest {
	request := versionsRequest()
	request.UnknownTags.Set(brokerIDTag, nil)
	return request
}

// ToldID returns the id in the answer to IDRequest.
func ToldID(answer *kmsg.ApiVersionsResponse) (broker int32, told bool) {
	value, _ := cluster.Tagged(&answer.UnknownTags, brokerIDTag)
	if len(value) != 4 {
		return 0, false
	}
	return int32(binary.BigEndian.Uint32(value)), true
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
