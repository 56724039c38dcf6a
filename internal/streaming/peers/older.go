package peers

import (
	"context"
	"fmt"
	"reflect"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/platform/kafkaversion"
	"understudy/internal/streaming/interbroker"
	"understudy/internal/streaming/wire"
)

// errAncient fails the requests to a broker that would misread them.
var errAncient = fmt.Errorf("the broker runs Apache Kafka before %s: %s", kafkaversion.OldestPeer, interbroker.StopAll)

// adapted is a connection that lowers requests to the versions of the other broker's release. The answer to
// wire.Client.Expect shows that release. Dial does not wait for it, because its callers tell a broker that cannot be
// reached from one that is silent. So the first requests wait here, and must not change until they are answered.
type adapted struct {
	*wire.Client

	mu      sync.Mutex
	greeted bool
	release kafkaversion.Version // does not change once greeted is set; 0: ancient
	held    []func()             // in the order of the calls of Start
}

// unadapted returns a connection that sends requests as they are.
func unadapted(client *wire.Client) *adapted {
	return &adapted{Client: client, greeted: true, release: kafkaversion.Newest}
}

// greet takes the result of Expect, and sends the requests that have waited for it.
func (a *adapted) greet(apaches *kmsg.ApiVersionsResponse) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.release = kafkaversion.Newest
	if apaches != nil && interbroker.InZooKeeperMode(apaches) {
		a.release = interbroker.ReleaseOf(apaches)
	}
	for len(a.held) > 0 {
		send := a.held[0]
		a.held = a.held[1:]
		a.mu.Unlock() // a failure calls back
		send()
		a.mu.Lock()
	}
	a.greeted, a.held = true, nil
}

func (a *adapted) Start(request kmsg.Request, done func(kmsg.Response, error)) {
	if request.Key() == kmsg.ApiVersions.Int16() { // a ping must not take two round trips
		a.Client.Start(request, done)
		return
	}
	a.mu.Lock()
	greeted := a.greeted
	if !greeted {
		a.held = append(a.held, func() { a.send(request, done) })
	}
	a.mu.Unlock()
	if greeted {
		a.send(request, done)
	}
}

func (a *adapted) Do(ctx context.Context, request kmsg.Request) (kmsg.Response, error) {
	return a.Await(ctx, request, a.Start)
}

func (a *adapted) send(request kmsg.Request, done func(kmsg.Response, error)) {
	switch a.release {
	case kafkaversion.Newest:
		a.Client.Start(request, done)
	case 0:
		done(nil, errAncient)
	default:
		a.Client.Start(InVersion(request, interbroker.Limit(a.release, request)), done)
	}
}

// fetchWithReplicaState is the first version of Fetch that has the follower's broker epoch (KIP-903).
const fetchWithReplicaState = 15

// InVersion returns a shallow copy, because the caller may repeat the request on a connection to another release.
func InVersion(request kmsg.Request, version int16) kmsg.Request {
	original := reflect.ValueOf(request).Elem()
	clone := reflect.New(original.Type())
	clone.Elem().Set(original)
	request = clone.Interface().(kmsg.Request)
	request.SetVersion(version)
	if fetch, ok := request.(*kmsg.FetchRequest); ok && version < fetchWithReplicaState {
		fetch.ReplicaState = kmsg.NewFetchRequestReplicaState() // kmsg would write this tag in any version
	}
	return request
}
