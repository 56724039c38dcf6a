package api

import (
	"cmp"
	"errors"
	"reflect"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/wire"
)

// A request needs permission for the resources that it names. If the whole request depends on one
// permission, its API declares it, and the broker checks it before it calls the handler. Otherwise
// the handler calls may for each resource.

// may returns nil if a request's client may perform an operation on a resource. Otherwise it
// returns Kafka's error for that kind of resource. Before its login, a client may do nothing.
func (n *node) may(request *wire.Request, operation access.Operation, resource access.Resource) error {
	if request.Principal != (access.Principal{}) && n.authorizer.Allows(request.Origin, operation, resource) {
		return nil
	}
	return denied(resource.Kind)
}

func denied(kind access.Kind) error {
	switch kind {
	case access.TopicKind:
		return kerr.TopicAuthorizationFailed
	case access.GroupKind:
		return kerr.GroupAuthorizationFailed
	case access.TransactionalIDKind:
		return kerr.TransactionalIDAuthorizationFailed
	}
	return kerr.ClusterAuthorizationFailed
}

// mayCreate checks the permission to create a topic: any topic in the cluster, or this one.
func (n *node) mayCreate(request *wire.Request, topic string) error {
	if n.may(request, access.Create, access.Cluster) == nil {
		return n.mayChange(topic)
	}
	return cmp.Or(n.may(request, access.Create, access.Topic(topic)), n.mayChange(topic))
}

// authorizedOperations returns the operations that the client may perform on a resource, as
// responses encode them: one bit for each.
func (n *node) authorizedOperations(request *wire.Request, resource access.Resource) (bits int32) {
	for _, operation := range access.Supported[resource.Kind] {
		if n.may(request, operation, resource) == nil {
			bits |= 1 << operation
		}
	}
	return bits
}

// clusterOperations is authorizedOperations of the cluster, for clients that may describe it.
func (n *node) clusterOperations(request *wire.Request) int32 {
	if n.may(request, access.Describe, access.Cluster) != nil {
		return 0
	}
	return n.authorizedOperations(request, access.Cluster)
}

// permission returns the error with which a request is refused, or nil.
type permission func(*node, *wire.Request) error

func onCluster(operation access.Operation) permission {
	return func(n *node, request *wire.Request) error { return n.may(request, operation, access.Cluster) }
}

func onGroup[T kmsg.Request](operation access.Operation, id func(T) string) permission {
	return func(n *node, request *wire.Request) error {
		return n.may(request, operation, access.Group(id(request.Body.(T))))
	}
}

func onTransactionalID[T kmsg.Request](operation access.Operation, id func(T) string) permission {
	return func(n *node, request *wire.Request) error {
		return n.may(request, operation, access.TransactionalID(id(request.Body.(T))))
	}
}

// admit returns the API's handler with its checks in front. Before a client has authenticated, and
// after its session has ended, it can only use the open APIs: those for authentication, and
// ApiVersions. While the broker does not know the cluster's topics, it serves only other brokers.
func (n *node) admit(api api) func(*wire.Request) {
	coordinated := isForCoordinator(kmsg.Key(api.key))
	if api.administer != nil {
		api.handle = n.withStore(&api)
	}
	serve := func(request *wire.Request) {
		if api.needs != nil {
			if err := api.needs(n, request); err != nil {
				api.refuseWith(request, err)
				return
			}
		}
		api.handle(request)
	}
	return func(request *wire.Request) {
		if !api.open && (request.Principal == (access.Principal{}) || !request.SessionEnd.IsZero() && time.Now().After(request.SessionEnd)) {
			request.CloseConnection()
			return
		}
		if request.Exempt = api.exempt; n.isPing(request) {
			request.Exempt = true
			request.Urgent()
		}
		early := !api.open && !api.exempt && !fromBroker(request) && !n.metadata.Image().Complete()
		if !early && !api.waits && (!coordinated || n.sizes.Known()) {
			serve(request)
			return
		}
		request.Hold(func() {
			if early && !n.knowsTopics() {
				request.ResetConnection()
				return
			}
			if coordinated {
				n.sizes.Await()
			}
			serve(request)
		})
	}
}

// withStore returns the handler of an API that uses the ensemble. As in Apache's broker, the next request of the
// connection waits, so that changes take effect in their order.
func (n *node) withStore(api *api) func(*wire.Request) {
	return func(request *wire.Request) {
		newStore := n.newStore
		if api.controller {
			newStore = n.newControllerStore
		}
		store := newStore()
		request.Alone()
		n.runner.Do(func() { api.administer(request, store) })
	}
}

// refuseWith responds to a whole request with an error. If its sender is unverified, it closes the
// connection instead: the controller repeats a request without a response, and no other.
func (a *api) refuseWith(request *wire.Request, err error) {
	if errors.Is(err, refusal.ErrUnverifiedSender) {
		request.CloseConnection()
		return
	}
	if a.refuse != nil {
		a.refuse(request, err)
		return
	}
	response := request.Body.ResponseKind()
	reflect.ValueOf(response).Elem().FieldByName("ErrorCode").SetInt(int64(refusal.Code(err)))
	request.Reply(response)
}

// isForCoordinator reports whether a request is for the coordinator of a group or of a transaction, or
// asks for it.
func isForCoordinator(key kmsg.Key) bool {
	switch key {
	case kmsg.OffsetCommit, kmsg.OffsetFetch, kmsg.FindCoordinator, kmsg.JoinGroup, kmsg.Heartbeat, kmsg.LeaveGroup, kmsg.SyncGroup,
		kmsg.DescribeGroups, kmsg.DeleteGroups, kmsg.OffsetDelete, kmsg.ConsumerGroupHeartbeat, kmsg.ConsumerGroupDescribe,
		kmsg.InitProducerID, kmsg.AddPartitionsToTxn, kmsg.AddOffsetsToTxn, kmsg.EndTxn, kmsg.TxnOffsetCommit, kmsg.DescribeTransactions:
		return true
	}
	return false
}
